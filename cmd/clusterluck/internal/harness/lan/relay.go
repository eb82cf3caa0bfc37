package lan

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// A relay forwards TCP streams between processes on loopback.
type relay struct {
	weather
	listener net.Listener
	addrs    sync.Map // names of hosts by address
	do       chan func()
	ctx      context.Context
	close    context.CancelFunc
}

// Loopback returns a network on this machine's loopback interface, which needs no
// privileges.
func Loopback() (Net, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &relay{listener: l, do: make(chan func())}
	r.ctx, r.close = context.WithCancel(context.Background())
	r.set(func() {})
	go r.accept()
	alone(r.serve)
	return r, nil
}

// Kind implements [Net].
func (*relay) Kind() string { return "loopback with a TCP relay" }

// Packets implements [Net].
func (*relay) Packets() bool { return false }

// Disturb implements [Net].
func (r *relay) Disturb(t Trouble) (end func()) { return r.add(t) }

// Close implements [Net].
func (r *relay) Close() {
	r.close()
	_ = r.listener.Close()
}

// Add implements [Net]. The host's disk is an ordinary directory.
func (r *relay) Add(name, _ string) (*Host, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	addr := l.Addr().String() // the system is unlikely to reuse this port soon
	r.addrs.Store(addr, name)
	h := &Host{Name: name, Addr: addr, Relay: r.listener.Addr().String(), do: r.do}
	h.dial = Through(h.Relay, name).Dial
	return h, l.Close()
}

// serve runs the functions passed to [Host.Do] on one thread, so that the processes they
// start die with it; see [Bind].
func (r *relay) serve() {
	for {
		select {
		case f := <-r.do:
			f()
		case <-r.ctx.Done():
			return
		}
	}
}

// A wish is the first message to the relay. It names the dialing host and the target
// address.
type wish struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// The relay's replies to a wish.
const (
	connected = iota
	refused
)

func (r *relay) accept() {
	for {
		conn, err := r.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(10 * time.Millisecond) // back off, for example if file descriptors are exhausted
			continue
		}
		go r.connect(conn)
	}
}

// connect reads a wish, dials its target, and forwards the stream.
func (r *relay) connect(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	line, err := in.ReadBytes('\n')
	var w wish
	if err != nil || json.Unmarshal(line, &w) != nil {
		return
	}
	name, _ := r.addrs.Load(w.To)
	to, _ := name.(string)
	if !r.pass(w.From, to) || !r.pass(to, w.From) {
		return
	}
	far, err := new(net.Dialer).DialContext(r.ctx, "tcp", w.To)
	if err != nil {
		_, _ = conn.Write([]byte{refused})
		return
	}
	defer far.Close()
	if _, err := conn.Write([]byte{connected}); err != nil {
		return
	}
	var ways sync.WaitGroup
	ways.Go(func() { r.carry(in, far, w.From, to); _ = far.Close() })
	ways.Go(func() { r.carry(far, conn, to, w.From); _ = conn.Close() })
	ways.Wait()
}

// pass waits while the path from one host to another is cut. It returns false if the
// network is closed meanwhile.
func (r *relay) pass(from, to string) bool {
	for {
		r.mu.RLock()
		changed := r.changed
		r.mu.RUnlock()
		if _, cut := r.draw(from, to); !cut {
			return true
		}
		select {
		case <-changed:
		case <-r.ctx.Done():
			return false
		}
	}
}

// late is the delay that stands in for the retransmission of a lost packet.
const late = 200 * time.Millisecond

// carry copies a stream until it ends, and applies the active faults to it.
func (r *relay) carry(in io.Reader, out io.Writer, from, to string) {
	buf := make([]byte, 16<<10)
	for {
		n, err := in.Read(buf)
		if !r.pass(from, to) {
			return
		}
		f, _ := r.draw(from, to)
		if f.lost {
			f.delay += late
		}
		if f.delay > 0 {
			time.Sleep(f.delay)
		}
		if f.flip && n > 0 {
			buf[rand.IntN(n)] ^= 1 << rand.IntN(8)
		}
		if _, werr := out.Write(buf[:n]); err != nil || werr != nil {
			return
		}
	}
}

// through is a network that dials through a relay.
type through struct{ relay, name string }

// Through returns the network for a process on the named host. If relay is empty it
// returns nil, which selects plain TCP.
func Through(relay, name string) transport.Network {
	if relay == "" {
		return nil
	}
	return through{relay, name}
}

// Listen implements [transport.Network].
func (t through) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// Dial implements [transport.Network]. Like a direct dial, it is refused if nothing
// listens at addr, and hangs while the path is cut.
func (t through) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", t.relay)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	answer := []byte{refused}
	line, err := json.Marshal(wish{t.name, addr})
	if err == nil {
		_, err = conn.Write(append(line, '\n'))
	}
	if err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	if !stop() {
		err = context.Cause(ctx)
	}
	if err == nil && answer[0] == refused {
		err = &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("through the relay: %w", err), conn.Close())
	}
	return conn, nil
}
