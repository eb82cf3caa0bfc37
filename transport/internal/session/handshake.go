package session

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
	"github.com/flynn/noise"
)

const (
	// handshakeMax limits the duration of a handshake, including TLS and time spent queued.
	handshakeMax = 5 * time.Second

	// messageMax limits a handshake message. greetingMax limits the bytes read from an unauthenticated
	// peer: a preamble, a length and one message.
	messageMax   = 1024
	messageMin   = 32 + wire.RecordTag // an ephemeral key and the tag of an empty payload
	greetingHead = wire.PreambleLen + 2
	greetingMax  = greetingHead + messageMax

	prologueLabel = "clk-go handshake v1\x00"
	bindingLabel  = "EXPORTER-clk-go handshake v1"
	bindingLen    = 32
)

// newNoise begins a Noise handshake. The prologue holds the initiator's preamble and the TLS channel
// binding, which is empty without TLS. The handshake fails unless both ends agree on them.
func newNoise(initiator bool, psk *[keyLen]byte, preamble, binding []byte, random io.Reader) (*noise.HandshakeState, error) {
	prologue := append([]byte(prologueLabel), preamble...)
	prologue = append(prologue, byte(len(binding)))
	return noise.NewHandshakeState(noise.Config{
		CipherSuite:  newSuite(),
		Random:       random,
		Pattern:      noise.HandshakeNN,
		Initiator:    initiator,
		Prologue:     append(prologue, binding...),
		PresharedKey: psk[:], // psk0: mixed in first, so a wrong key is rejected before any Diffie-Hellman
	})
}

// preamble returns this node's preamble, which is sent unencrypted.
func (l *Local) preamble() wire.Preamble {
	return wire.Preamble{Max: wire.Version, Min: wire.Version, Role: byte(l.Role)}
}

// A greeting is the first data that each side sends: a preamble, a length and a handshake message. It
// is read into a fixed-size buffer.
type greeting struct {
	buf [greetingMax]byte
	n   int
}

// fill reads until the buffer holds at least want bytes.
func (g *greeting) fill(c net.Conn, want int) error {
	for g.n < want {
		n, err := c.Read(g.buf[g.n:])
		g.n += n
		if g.n >= want {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// preamble reads and parses the preamble. It does not check that the versions are compatible.
func (g *greeting) preamble(c net.Conn) (wire.Preamble, error) {
	if err := g.fill(c, wire.PreambleLen); err != nil {
		return wire.Preamble{}, err
	}
	p, err := wire.ParsePreamble(g.buf[:wire.PreambleLen])
	if err != nil {
		return p, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return p, nil
}

// message reads the handshake message. Trailing bytes are an error, because neither side may send more
// until it has received a response.
func (g *greeting) message(c net.Conn) ([]byte, error) {
	if err := g.fill(c, greetingHead); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(g.buf[wire.PreambleLen:]))
	if n < messageMin || n > messageMax {
		return nil, fmt.Errorf("handshake message of %d bytes, want %d to %d: %w", n, messageMin, messageMax, ErrMalformed)
	}
	if err := g.fill(c, greetingHead+n); err != nil {
		return nil, err
	}
	if g.n > greetingHead+n {
		return nil, fmt.Errorf("%d unexpected bytes after the handshake message: %w", g.n-greetingHead-n, ErrMalformed)
	}
	return g.buf[greetingHead:g.n], nil
}

// rawPreamble returns the raw bytes of the preamble that was read.
func (g *greeting) rawPreamble() []byte { return g.buf[:wire.PreambleLen] }

// appendGreeting appends a preamble and the length of a message of n bytes that
// the caller appends next.
func appendGreeting(dst, preamble []byte, n int) []byte {
	return binary.BigEndian.AppendUint16(append(dst, preamble...), uint16(n))
}

// guard runs one side of a handshake with a timeout, and closes c if it fails. It enforces the timeout
// by closing c, so no connection deadline has to be cleared afterward.
func guard(ctx context.Context, c net.Conn, run func() (*Session, error)) (*Session, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeMax)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	s, err := run()
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("handshake with %v: %w", c.RemoteAddr(), err)
	}
	return s, nil
}

// A channel is a connection that is ready for the Noise handshake.
type channel struct {
	greetings net.Conn // carries the handshake
	records   net.Conn // carries the session
	raw       net.Conn
	binding   []byte // ties the handshake to the TLS session; empty without one
	secrets   func() *Secrets
}

// secure runs a TLS handshake over c if l.TLS or l.Keys is set. With l.TLS, the whole session runs inside TLS. With
// l.Keys, TLS only authenticates the peers and yields the secret that replaces a cookie.
func (l *Local) secure(ctx context.Context, c net.Conn, initiator bool) (channel, error) {
	ch := channel{greetings: c, records: c, raw: c, secrets: l.Secrets}
	if l.TLS == nil && l.Keys == nil {
		return ch, nil
	}

	// The TLS handshake yields a binding, a value that is unique to this TLS session. The Noise handshake includes the
	// binding, and so fails if an attacker terminates TLS between the nodes.
	below := &spool{Conn: c}
	t := l.newTLS(ctx, below, initiator)
	err := t.HandshakeContext(ctx)
	state := t.ConnectionState()
	if err == nil {
		ch.binding, err = state.ExportKeyingMaterial(bindingLabel, nil, bindingLen)
	}
	if err != nil {
		return channel{}, fmt.Errorf("%w: %w", ErrTLS, err)
	}

	// From now on, TLS writes into the spool, which is flushed outside the lock of TLS. A blocked write then cannot
	// hold up a read; see spool.go.
	below.hold()
	ch.greetings = spooledTLS{t, below}

	if l.Keys == nil {
		ch.records = ch.greetings
		return ch, nil
	}
	// With keys, the records of the session bypass TLS. TLS cannot read ahead and swallow a record, because each end
	// sends records only after it has received the other end's handshake message.
	secrets, err := exportSecrets(&state)
	if err != nil {
		return channel{}, fmt.Errorf("%w: %w", ErrTLS, err)
	}
	ch.secrets = func() *Secrets { return secrets }
	return ch, nil
}

func (l *Local) newTLS(ctx context.Context, c net.Conn, initiator bool) *tls.Conn {
	config := l.TLS.Clone()
	if l.Keys != nil {
		config = l.Keys.config(ctx)
	}
	config.MinVersion = tls.VersionTLS13
	if !initiator {
		return tls.Server(c, config)
	}
	if config.ServerName == "" && !config.InsecureSkipVerify {
		config.ServerName = cmp.Or(l.Host, hostOf(c.RemoteAddr()))
	}
	return tls.Client(c, config)
}

// hostOf returns the host of a network address.
func hostOf(a net.Addr) string {
	if a == nil {
		return ""
	}
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
