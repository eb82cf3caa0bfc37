package packetloss

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// Pauses before a lost segment is sent again.
const (
	againMin = 200 * time.Millisecond
	againMax = 120 * time.Second
)

// backlogMax is how much a connection takes while nothing gets through, as the
// buffers of the system would.
const backlogMax = 1 << 20

// segmentMax is the payload of a TCP segment on Ethernet. Writes that wait are coalesced up to
// this size, and are then lost or delivered together.
const segmentMax = 1448

var errFull = errors.New("nothing gets through")

// A conn delivers what is written late if some of it is lost. It reads as the
// connection below does.
type conn struct {
	net.Conn
	host *Host

	mu      sync.Mutex
	to      int      // the node at the far end; -1 until it is known
	backlog [][]byte // segments behind a lost one
	size    int
	pause   time.Duration // before the first of them is sent again
	closed  bool
	ended   bool
}

func (c *conn) lost() bool {
	if c.to < 0 {
		c.to = c.host.net.node(c.RemoteAddr())
	}
	return c.host.net.lost(c.host.node, c.to)
}

// Write sends a segment, or keeps it for later. A caller that sends on and on while
// nothing gets through has an error where it would have to wait.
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

// again sends what is waiting, up to the next segment that is lost.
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

// Read returns what arrived, until the connection is closed at this end.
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

// SetDeadline sets the deadline for reads: a write does not wait.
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

// Close closes this end at once. The other learns of it when what was written before
// has arrived, and the end itself.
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
	_ = c.Conn.SetReadDeadline(time.Unix(1, 0)) // whoever reads is to return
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
