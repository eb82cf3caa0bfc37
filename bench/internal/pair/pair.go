// Package pair runs the two processes of a benchmark: this one is the client, and a child process is the server.
//
// The child is the same program, started with [Flag] and the name of a system, so nothing else needs to be built. It answers JSON
// commands, one per line, and exits when its standard input is closed. See [Serve].
package pair

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/child"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// Flag is the first argument of the server process. The second is the name of the system. It is for internal use.
const Flag = "-serve"

// startMax is how long the serving process may take to listen.
const startMax = 20 * time.Second

// A Pair is a client and the process that serves it.
type Pair struct {
	system.Client
	Addr  string // where the server listens
	child *child.Child
	proxy net.Listener // nil on plain loopback
}

// question is a command to the server process.
type question struct {
	Expect int           `json:"expect,omitempty"` // number of casts to expect
	Idle   time.Duration `json:"idle,omitempty"`   // wait for the casts, until none has arrived for this long
	Heap   int           `json:"heap,omitempty"`   // bytes to keep alive from now on
}

// answer is a reply from the server process.
type answer struct {
	Addr string `json:"addr,omitempty"`
	system.Tally
}

// Serve is the main function of the server process. It writes its address to out, and then answers commands from in until EOF.
func Serve(name string, in io.Reader, out io.Writer) error {
	s, err := system.ByName(name)
	if err != nil {
		return err
	}
	if s.Serve == nil {
		return fmt.Errorf("system %q does not serve other processes", name)
	}
	var sink system.Sink
	server, err := s.Serve(&sink)
	if err != nil {
		return fmt.Errorf("system %q: %w", name, err)
	}
	say := json.NewEncoder(out)
	if err := say.Encode(answer{Addr: server.Addr}); err != nil {
		return err
	}
	for lines := bufio.NewScanner(in); lines.Scan(); {
		var q question
		if err := json.Unmarshal(lines.Bytes(), &q); err != nil {
			return err
		}
		var a answer
		switch {
		case q.Heap > 0:
			defer runtime.KeepAlive(LiveHeap(q.Heap))
		case q.Expect > 0:
			sink.Expect(q.Expect)
		default:
			a.Tally = sink.Wait(q.Idle)
		}
		if err := say.Encode(a); err != nil {
			return err
		}
	}
	// The server is not closed, because the process exits next, and some servers would wait for their clients.
	return nil
}

// Start starts the serving process of a system and connects to it.
func Start(s system.System) (*Pair, error) { return StartOver(s, Path{}) }

// hostPort finds the socket address in the address of a server.
var hostPort = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// StartOver is like [Start], but connects over an emulated path.
func StartOver(s system.System, path Path) (*Pair, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c, err := child.Start(exec.Command(self, Flag, s.Name))
	if err != nil {
		return nil, err
	}
	p := &Pair{child: c}
	a, err := p.ask("", startMax)
	if err != nil {
		return nil, err
	}
	p.Addr = a.Addr
	if path != (Path{}) {
		server := hostPort.FindString(a.Addr)
		if p.proxy, err = path.Proxy(server); err != nil {
			return nil, errors.Join(err, c.Stop())
		}
		a.Addr = strings.Replace(a.Addr, server, p.proxy.Addr().String(), 1)
	}
	if p.Client, err = s.Dial(a.Addr); err != nil {
		p.closeProxy()
		return nil, errors.Join(err, c.Stop())
	}
	return p, nil
}

// LiveHeap returns n bytes in objects of 1 KiB, which stand for the data of an application.
func LiveHeap(n int) []*[1 << 10]byte {
	objects := make([]*[1 << 10]byte, n>>10)
	for i := range objects {
		objects[i] = new([1 << 10]byte)
	}
	runtime.GC() // so that the next collection is paced by the new size
	return objects
}

// GrowHeap makes the server keep a [LiveHeap] of n bytes until it exits.
func (p *Pair) GrowHeap(n int) error {
	_, err := p.put(question{Heap: n}, startMax)
	return err
}

// Expect tells the server how many casts will come.
func (p *Pair) Expect(n int) error {
	_, err := p.put(question{Expect: n}, time.Second)
	return err
}

// Wait waits until the expected casts have arrived, or none has arrived for idle, and returns the server's count.
func (p *Pair) Wait(idle, limit time.Duration) (system.Tally, error) {
	a, err := p.put(question{Idle: idle}, limit)
	return a.Tally, err
}

// PID returns the id of the serving process.
func (p *Pair) PID() int { return p.child.PID() }

// Kill kills the server process, so that hung calls fail.
func (p *Pair) Kill() { p.child.Kill() }

// Close ends the client and the serving process.
func (p *Pair) Close() error {
	defer p.closeProxy()
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_ = p.Client.Close() // some clients report that the connection is already closed
	}()
	err := p.child.Stop()
	select {
	case <-closed:
	case <-time.After(time.Second): // abandon a client that hangs waiting for its server
	}
	return err
}

func (p *Pair) closeProxy() {
	if p.proxy != nil {
		p.proxy.Close()
	}
}

func (p *Pair) put(q question, limit time.Duration) (answer, error) {
	line, err := json.Marshal(q)
	if err != nil {
		return answer{}, err
	}
	return p.ask(string(line), limit)
}

func (p *Pair) ask(line string, limit time.Duration) (a answer, err error) {
	text, err := p.child.Ask(line, limit)
	if err == nil {
		err = json.Unmarshal([]byte(text), &a)
	}
	return a, err
}

// Unwrap returns the client itself.
func (p *Pair) Unwrap() system.Client { return p.Client }
