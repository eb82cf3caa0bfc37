package packetloss

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Limits on the retransmission timeout.
const (
	againMin = 200 * time.Millisecond
	againMax = 120 * time.Second
)

// backlogMax limits the bytes that a connection buffers behind a lost segment, like a socket's send buffer.
const backlogMax = 1 << 20

// segmentMax is the payload of a TCP segment on Ethernet. Writes that wait are coalesced up to
// this size, and are then lost or delivered together.
const segmentMax = 1448

var errFull = errors.New("nothing gets through")

// A conn delays its writes as TCP would under packet loss. Reads go straight to the underlying connection.
type conn struct {
	net.Conn
	host *Host

	mu      sync.Mutex
	to      int      // the node at the far end; -1 until it is known
	backlog [][]byte // segments behind a lost one
	size    int
	pause   time.Duration // the current retransmission timeout
	closed  bool
	ended   bool
}

// SyscallConn lets a node read the options of the socket, as it can on a real network.
func (c *conn) SyscallConn() (syscall.RawConn, error) { return c.Conn.(*net.TCPConn).SyscallConn() }

func (c *conn) lost() bool {
	if c.to < 0 {
		c.to = c.host.net.node(c.RemoteAddr())
	}
	return c.host.net.lost(c.host.node, c.to)
}

// Write sends b as a segment, or queues it for retransmission. If the backlog is full, it returns an error instead of blocking.
func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.host.net.sent.Add(int64(len(b)))
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case c.size+len(b) > backlogMax:
		return 0, errFull
	case len(c.backlog) == 0 && !c.lost():
		return c.Conn.Write(b)
	}
	c.size += len(b)
	last := len(c.backlog) - 1
	if last >= 0 && len(c.backlog[last])+len(b) <= segmentMax {
		c.backlog[last] = append(c.backlog[last], b...)
		return len(b), nil
	}
	c.backlog = append(c.backlog, append([]byte(nil), b...))
	if last < 0 {
		c.later(againMin)
	}
	return len(b), nil
}

func (c *conn) later(pause time.Duration) {
	c.pause = min(pause, againMax)
	time.AfterFunc(c.pause, c.again)
}

// again retransmits the backlog, up to the next segment that is lost.
func (c *conn) again() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lost() {
		c.later(2 * c.pause)
		return
	}
	for {
		if _, err := c.Conn.Write(c.backlog[0]); err != nil {
			c.backlog = nil
			c.end()
			return
		}
		c.size -= len(c.backlog[0])
		c.backlog = c.backlog[1:]
		if len(c.backlog) == 0 {
			break
		}
		if c.lost() {
			c.later(againMin)
			return
		}
	}
	if c.closed {
		c.end()
	}
}

// Read reads from the underlying connection. After Close it returns net.ErrClosed, even while the backlog is still being sent.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && errors.Is(err, os.ErrDeadlineExceeded) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.closed {
			err = net.ErrClosed
		}
	}
	return n, err
}

// SetDeadline sets only the read deadline, because writes do not wait for the backlog.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetReadDeadline sets the deadline for reads.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline does nothing.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// Close closes this end immediately. The peer sees the close only after the backlog, and the simulated FIN, have been delivered.
func (c *conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	if len(c.backlog) == 0 && !c.lost() {
		return c.end()
	}
	_ = c.Conn.SetReadDeadline(time.Unix(1, 0)) // unblocks readers
	if len(c.backlog) == 0 {
		c.backlog = [][]byte{nil}
		c.later(againMin)
	}
	return nil
}

func (c *conn) end() error {
	if c.ended {
		return nil
	}
	c.ended = true
	return c.Conn.Close()
}
