package overload

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/child"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/transport"
)

// Flag is the only argument of a stage's process. It is for internal use.
const Flag = "-serve-stage"

// startMax limits each step of starting a service.
const startMax = 20 * time.Second

// A request is the argument of every call.
type request struct {
	Worker int           // the index of the worker that serves it
	Stall  time.Duration // is added to its cost
	Body   []byte        // only casts have one
}

// A client calls a service. It is safe for concurrent use.
type client interface {
	call(context.Context, request) error
	close()
}

// An assignment is the first line of input of a stage's process.
type assignment struct {
	Contender string
	Stage     stage
	Cookie    string
	Workers   []string // the addresses of the workers that have started
}

// Serve is the main function of a stage's process. It reads its assignment, and writes its address. It then
// answers each further line with the bytes of its heap and stacks. At EOF it returns without stopping the
// stage, whose backlog nobody needs.
func Serve(in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	if !lines.Scan() {
		return errors.Join(io.ErrUnexpectedEOF, lines.Err())
	}
	var a assignment
	if err := json.Unmarshal(lines.Bytes(), &a); err != nil {
		return err
	}

	serve := serveOurs
	if a.Contender == GRPC {
		serve = serveGRPC
	}
	addr, err := serve(a)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, addr)

	for lines.Scan() {
		fmt.Fprintln(out, measure.Heap()+measure.Stacks())
	}
	return lines.Err()
}

// A deployment is a running service, and its client.
type deployment struct {
	design
	contender string
	client    client
	processes []*child.Child // the workers, and then the front
	network   *delayedNetwork
}

// deploy starts a service, and returns once each worker has answered a call.
func deploy(contender string, d design) (_ *deployment, err error) {
	s := &deployment{design: d, contender: contender, network: &delayedNetwork{path: pair.Path{RTT: d.roundTrip}}}
	defer func() {
		if err != nil {
			s.close()
		}
	}()

	a := assignment{Contender: contender, Cookie: transport.NewCookie()}
	var entry string
	for _, a.Stage = range d.workers {
		if entry, err = s.start(a); err != nil {
			return nil, err
		}
		a.Workers = append(a.Workers, entry)
	}
	if d.front != nil {
		a.Stage = *d.front
		if entry, err = s.start(a); err != nil {
			return nil, err
		}
	}

	dial := dialOurs
	if contender == GRPC {
		dial = dialGRPC
	}
	if s.client, err = dial(entry, a, s.network); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(context.Background(), startMax)
	defer cancel()
	for worker := range d.workers {
		if err := s.client.call(ctx, request{Worker: worker}); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// start starts the process of a stage, and returns its address.
func (s *deployment) start(a assignment) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	line, err := json.Marshal(a)
	if err != nil {
		return "", err
	}
	process, err := child.Start(exec.Command(self, Flag))
	if err != nil {
		return "", err
	}
	s.processes = append(s.processes, process)
	return process.Ask(string(line), startMax)
}

// call makes a call with the design's deadline.
func (s *deployment) call(req request) error {
	ctx, cancel := context.WithTimeout(context.Background(), s.deadline)
	defer cancel()
	return s.client.call(ctx, req)
}

// callFirst is call for the first worker.
func (s *deployment) callFirst() error { return s.call(request{}) }

// memory returns the megabytes of heap and stacks of the first worker.
func (s *deployment) memory() (float64, error) {
	answer, err := s.processes[0].Ask("memory", startMax)
	if err != nil {
		return 0, err
	}
	bytes, err := strconv.ParseFloat(answer, 64)
	return bytes / 1e6, err
}

func (s *deployment) close() {
	for _, process := range s.processes {
		process.Kill()
	}
	if s.client != nil {
		s.client.close()
	}
	s.network.close()
}

// A delayedNetwork is the [transport.Network] of a client. It dials over an emulated path.
type delayedNetwork struct {
	path pair.Path

	mu      sync.Mutex
	proxies []net.Listener
}

func (n *delayedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.path.RTT > 0 {
		proxy, err := n.path.Proxy(addr)
		if err != nil {
			return nil, err
		}
		n.mu.Lock()
		n.proxies = append(n.proxies, proxy)
		n.mu.Unlock()
		addr = proxy.Addr().String()
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func (n *delayedNetwork) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

func (n *delayedNetwork) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, proxy := range n.proxies {
		proxy.Close()
	}
}
