package system

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
)

// The raw TCP systems use frames of a uint32 body length, a uint64 ID, and the body. ID 0 marks a cast, and any other frame is
// echoed.
const (
	rawHeader = 12
	rawChunk  = 64 << 10 // the size of read buffers, and the threshold for flushing writes
)

// pingPong makes one call at a time, with the caller writing and reading the socket itself. It measures the cost of loopback and
// the system calls.
func pingPong() System {
	return System{
		Name: "tcp ping-pong", Kind: Floor, CallsMax: 1,
		Note:  "bytes on a socket, written and read by the caller",
		Serve: serveRaw,
		Dial: func(addr string) (Client, error) {
			c, err := net.Dial("tcp", addr)
			if err != nil {
				return nil, err
			}
			return &pinger{Conn: c, r: bufio.NewReaderSize(c, rawChunk)}, nil
		},
	}
}

// multiplexed makes concurrent calls over one connection. It is the minimum work of any system that shares a connection.
func multiplexed() System {
	return System{
		Name: "tcp multiplexed", Kind: Floor,
		Note:  "request IDs on one socket, a slot per call and a reader goroutine; one caller at a time flushes all pending writes",
		Serve: serveRaw,
		Dial:  func(addr string) (Client, error) { return dialRaw(addr) },
	}
}

func serveRaw(sink *Sink) (*Server, error) {
	l, err := listen()
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				echoRaw(c, sink)
			}()
		}
	}()
	return &Server{Addr: l.Addr().String(), Close: func() { l.Close() }}, nil
}

// echoRaw serves c until it fails. It flushes its replies when no more requests are buffered, or when they reach rawChunk bytes.
func echoRaw(c net.Conn, sink *Sink) {
	r := bufio.NewReaderSize(c, rawChunk)
	var body, out []byte
	for {
		id, size, err := rawHead(r)
		if err != nil {
			return
		}
		body = slices.Grow(body[:0], size)[:size]
		if _, err := io.ReadFull(r, body); err != nil {
			return
		}
		if id == 0 {
			sink.Take(body)
		} else {
			out = appendRaw(out, id, body)
		}
		if r.Buffered() >= rawHeader && len(out) < rawChunk {
			continue
		}
		if _, err := c.Write(out); err != nil {
			return
		}
		out = out[:0]
	}
}

func rawHead(r *bufio.Reader) (id uint64, size int, err error) {
	head, err := r.Peek(rawHeader)
	if err != nil {
		return 0, 0, err
	}
	size, id = int(binary.BigEndian.Uint32(head)), binary.BigEndian.Uint64(head[4:])
	if size > 1<<20 {
		return 0, 0, fmt.Errorf("raw frame of %d bytes", size)
	}
	_, err = r.Discard(rawHeader)
	return id, size, err
}

func appendRaw(dst []byte, id uint64, body []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(body)))
	dst = binary.BigEndian.AppendUint64(dst, id)
	return append(dst, body...)
}

// pinger is the client of pingPong.
type pinger struct {
	net.Conn
	r   *bufio.Reader
	out []byte
}

func (p *pinger) Call(rep, req []byte) ([]byte, error) {
	p.out = appendRaw(p.out[:0], 1, req)
	if _, err := p.Write(p.out); err != nil {
		return nil, err
	}
	_, size, err := rawHead(p.r)
	if err != nil {
		return nil, err
	}
	rep = slices.Grow(rep[:0], size)[:size]
	_, err = io.ReadFull(p.r, rep)
	return rep, err
}

func (p *pinger) Cast([]byte) error { return errors.ErrUnsupported }
func (p *pinger) Flush() error      { return nil }

// rawClient is the client of multiplexed.
type rawClient struct {
	conn net.Conn

	mu      sync.Mutex
	room    sync.Cond // signaled when the writer has taken the pending output
	out     []byte
	spare   []byte
	writing bool
	err     error
	slots   []rawSlot
	free    []int // indexes of unused slots
}

// A rawSlot holds one pending call.
type rawSlot struct {
	rep   []byte
	ready chan error
}

// rawCalls is the number of calls that may be outstanding.
const rawCalls = 4096

func dialRaw(addr string) (*rawClient, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	r := &rawClient{conn: c, slots: make([]rawSlot, rawCalls)}
	r.room.L = &r.mu
	for i := range r.slots {
		r.slots[i].ready = make(chan error, 1)
		r.free = append(r.free, i)
	}
	go r.read()
	return r, nil
}

// read hands each reply to the slot that its id names.
func (c *rawClient) read() {
	r := bufio.NewReaderSize(c.conn, rawChunk)
	for {
		id, size, err := rawHead(r)
		if err == nil && (id == 0 || id > rawCalls) {
			err = fmt.Errorf("raw frame with id %d", id)
		}
		if err != nil {
			c.fail(err)
			return
		}
		s := &c.slots[id-1]
		s.rep = slices.Grow(s.rep[:0], size)[:size]
		_, err = io.ReadFull(r, s.rep)
		s.ready <- err
	}
}

// fail fails all pending and future calls with err.
func (c *rawClient) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return
	}
	c.err = err
	for i := range c.slots {
		select {
		case c.slots[i].ready <- err:
		default:
		}
	}
	c.room.Broadcast()
}

func (c *rawClient) Call(rep, req []byte) ([]byte, error) {
	c.mu.Lock()
	if c.err != nil || len(c.free) == 0 {
		defer c.mu.Unlock()
		return nil, errors.Join(errors.New("no slot, or the connection broke"), c.err)
	}
	i := c.free[len(c.free)-1]
	c.free = c.free[:len(c.free)-1]
	s := &c.slots[i]
	s.rep = rep
	c.out = appendRaw(c.out, uint64(i+1), req)
	alone := len(c.free) == rawCalls-1
	c.write(alone)
	c.mu.Unlock()

	err := <-s.ready
	rep = s.rep
	c.mu.Lock()
	c.free = append(c.free, i)
	c.mu.Unlock()
	return rep, err
}

// write flushes c.out, unless another goroutine is writing and will do so. If the caller is not alone, it yields first, so that
// other callers can add to the batch. c.mu must be held, and is released while writing.
func (c *rawClient) write(alone bool) {
	if c.writing {
		return
	}
	c.writing = true
	if !alone {
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}
	for len(c.out) > 0 && c.err == nil {
		out := c.out
		c.out, c.spare = c.spare[:0], nil
		c.room.Broadcast()
		c.mu.Unlock()
		_, err := c.conn.Write(out)
		c.mu.Lock()
		c.spare = out
		if err != nil && c.err == nil {
			c.err = err
		}
	}
	c.writing = false
	c.room.Broadcast()
}

// Cast buffers the message, and flushes when the buffer reaches rawChunk bytes.
func (c *rawClient) Cast(body []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.out) > 4*rawChunk && c.writing && c.err == nil {
		c.room.Wait()
	}
	c.out = appendRaw(c.out, 0, body)
	if len(c.out) >= rawChunk {
		c.write(true)
	}
	return c.err
}

func (c *rawClient) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write(true)
	return c.err
}

func (c *rawClient) Close() error { return c.conn.Close() }
