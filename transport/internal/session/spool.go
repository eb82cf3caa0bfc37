package session

import (
	"crypto/tls"
	"net"
	"sync"
)

// Package tls holds a lock while it writes, and its reader needs that lock to send the alert for a
// corrupt record. If the peer is not reading, the failure would then go unreported until the
// keepalive gives up. TLS therefore writes to a spool, which is flushed outside its lock.

// A spool is the connection below TLS.
type spool struct {
	net.Conn

	mu      sync.Mutex
	holding bool    // the handshake is over, so writes wait for flush
	held    *[]byte // nil if there are none
}

// spoolBuffers is shared by all sessions, so that an idle one holds no buffer.
var spoolBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (s *spool) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holding = true
}

func (s *spool) Write(b []byte) (int, error) {
	s.mu.Lock()
	if !s.holding {
		s.mu.Unlock()
		return s.Conn.Write(b)
	}
	defer s.mu.Unlock()
	if s.held == nil {
		s.held = spoolBuffers.Get().(*[]byte)
	}
	*s.held = append(*s.held, b...)
	return len(b), nil
}

// flush writes the held bytes. Only the session's writer calls it.
func (s *spool) flush() error {
	s.mu.Lock()
	held := s.held
	s.held = nil
	s.mu.Unlock()
	if held == nil {
		return nil
	}
	_, err := s.Conn.Write(*held)
	*held = (*held)[:0]
	spoolBuffers.Put(held)
	return err
}

// A spooledTLS is a TLS connection whose Read never waits for its Write.
type spooledTLS struct {
	*tls.Conn
	spool *spool
}

func (c spooledTLS) Write(b []byte) (int, error) {
	if _, err := c.Conn.Write(b); err != nil {
		return 0, err
	}
	if err := c.spool.flush(); err != nil {
		return 0, err
	}
	return len(b), nil
}
