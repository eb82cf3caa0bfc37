package session

import (
	"io"
	"net"
	"slices"
	"time"

	"github.com/flynn/noise"
)

// Internal constants, exported for tests.

const (
	GreetingMax  = greetingMax
	HandshakeMax = handshakeMax
	InboxIdle    = inboxIdle
	SlabLen      = slabLen
	LongSlabLen  = longSlabLen
	PlainMax     = plainMax
	AccountsMax  = accountsMax
)

// SetRandom makes l draw its ephemeral keys from r.
func (l *Local) SetRandom(r io.Reader) { l.random = r }

// SetRekey sets the number of records after which l's sessions change keys.
func (l *Local) SetRekey(every uint64) { l.rekeyEvery = every }

// NewNoise begins a handshake as Initiate and Respond do.
func NewNoise(initiator bool, psk [keyLen]byte, preamble, binding []byte, random io.Reader) (*noise.HandshakeState, error) {
	return newNoise(initiator, &psk, preamble, binding, random)
}

// Conn returns the connection that records are written to and read from.
func (s *Session) Conn() net.Conn { return s.conn }

// Equal reports whether s and t accept the same cookies in the same order.
func (s *Secrets) Equal(t *Secrets) bool { return slices.Equal(s.list, t.list) }

// Insecure reports whether s uses the publicly known key.
func (s *Secrets) Insecure() bool { return s.insecure }

// PSK returns the key of role r of cookie i of s; the cookie in use is 0.
func (s *Secrets) PSK(i int, r Role) (psk [keyLen]byte, ok bool) {
	return s.list[i].psk[r], s.list[i].has[r]
}

// NewRecords returns a session over c that sends and receives with the keys given.
func NewRecords(c net.Conn, send, receive [keyLen]byte, rekeyEvery uint64) *Session {
	return newSession(c, c, Peer{Remote: "peer"}, noise.UnsafeNewCipherState(newSuite(), send, 0), noise.UnsafeNewCipherState(newSuite(), receive, 0), rekeyEvery)
}

// Held returns the size of s's receive buffer.
func (s *Session) Held() int { return len(s.pending.buf()) }

// DecodePayload reads a payload as both ends do, and returns its sender and code.
func DecodePayload(b []byte) (Peer, string, error) {
	p, err := decodePayload(b)
	if err != nil {
		return Peer{}, "", err
	}
	return p.peer(), p.Code, nil
}

// AppendPayload encodes l's handshake payload, addressed to the node to.
func (l *Local) AppendPayload(to string) ([]byte, error) {
	p := l.payload()
	p.To = to
	return p.encode()
}

// Remembered returns the number of addresses for which g remembers failures.
func (g *Gate) Remembered() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.ledger.young) + len(g.ledger.old)
}

// CloseTLS sends a close_notify.
func (s *Session) CloseTLS() {
	c := s.conn.(spooledTLS)
	c.CloseWrite()
	c.SetWriteDeadline(time.Time{}) // CloseWrite has set one
	c.spool.flush()
}
