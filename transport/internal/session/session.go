package session

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
	"github.com/flynn/noise"
)

// errClosed is the error of sealing after CloseWrite.
var errClosed = errors.New("closed for writing")

// A Session is an authenticated, encrypted connection. One goroutine at a time may call Seal, Write
// and CloseWrite, and one may call Read, Wait, Woken and Buffered. The other methods are safe for
// concurrent use.
type Session struct {
	conn net.Conn // carries the records; the TLS connection if there is one
	raw  net.Conn // the underlying connection, which Close closes
	peer Peer

	purpose Purpose // as stated by the initiator

	out     direction
	outErr  error // sticky error of the sending side
	in      direction
	inErr   error // sticky error of the receiving side
	fillErr error // found by Wait, for Read to return
	pending inbox
	reads   atomic.Uint64 // incremented before and after each read from conn, so odd during one
}

func newSession(conn, raw net.Conn, peer Peer, send, receive *noise.CipherState, every uint64) *Session {
	if every == 0 {
		every = rekeyRecords
	}
	return &Session{
		conn: conn, raw: raw, peer: peer,
		out: direction{cipher: send, every: every},
		in:  direction{cipher: receive, every: every},
	}
}

// Peer describes the remote end. The caller must not modify its App.
func (s *Session) Peer() Peer { return s.peer }

// Seal encrypts plain and appends it to dst as the fewest possible data records, each of up to 65,519
// bytes of plaintext. It appends nothing if plain is empty. The records must be written completely, in
// the order in which they were sealed. Plain must not overlap the spare capacity of dst.
//
// A record costs one allocation of 16 bytes, the nonce inside flynn/noise; Seal
// itself allocates only where dst is too short. After an error the session
// cannot be written to.
func (s *Session) Seal(dst, plain []byte) ([]byte, error) {
	if s.outErr != nil {
		return dst, s.outErr
	}
	sealed, err := s.out.sealAll(dst, plain)
	if err != nil {
		s.outErr = fmt.Errorf("seal: %w", err)
		return dst, s.outErr
	}
	return sealed, nil
}

// Write writes sealed records and returns the number of bytes written. After an error Seal fails too,
// because it is unknown which records have reached the peer.
func (s *Session) Write(sealed []byte) (int, error) {
	n, err := s.conn.Write(sealed)
	if err != nil {
		s.outErr = fmt.Errorf("write to %s: %w", s.peer.Remote, err)
		return n, s.outErr
	}
	return n, nil
}

// CloseWrite sends a close record, which ends the stream. Without one, the peer treats the end of the
// connection as a failure.
func (s *Session) CloseWrite() error {
	if s.outErr != nil {
		return s.outErr
	}
	if err := s.writeEmpty(wire.RecordClose); err != nil {
		s.outErr = fmt.Errorf("write to %s: %w", s.peer.Remote, err)
		return s.outErr
	}
	s.outErr = errClosed
	return nil
}

// Close closes the connection without sending a close record.
func (s *Session) Close() error { return s.raw.Close() }

// writeEmpty writes a record of type t with no plaintext.
func (s *Session) writeEmpty(t wire.Record) error {
	record, err := s.out.seal(nil, t, nil)
	if err == nil {
		_, err = s.conn.Write(record)
	}
	return err
}

// Read waits for a data record and appends its plaintext, at least one byte, to dst. It returns
// [io.EOF] only after the peer's close record. If the connection ends without one, the error wraps
// [io.ErrUnexpectedEOF].
//
// A record that fails authentication or is unexpected ends the session: Read closes the connection and
// returns an error that wraps [ErrRecord] or [ErrMalformed]. After any error, dst is returned
// unchanged. Errors are sticky, except for an expired deadline, after which Read may be called again.
// An idle session holds a buffer of 512 bytes.
func (s *Session) Read(dst []byte) ([]byte, error) {
	if s.inErr != nil {
		return dst, s.inErr
	}

	// readRecord appends to dst, so the record is empty if plain is no longer than dst. A data record must not be
	// empty, and a close record must be empty.
	t, plain, err := s.readRecord(dst)
	switch {
	case err != nil:
	case t == wire.RecordData && len(plain) > len(dst):
		return plain, nil
	case t == wire.RecordClose && len(plain) == len(dst):
		err = io.EOF
	default:
		err = fmt.Errorf("unexpected record of type %d with %d bytes: %w", t, len(plain)-len(dst), ErrRecord)
	}

	// Only after an expired deadline may reading continue.
	failed := fmt.Errorf("read from %s: %w", s.peer.Remote, err)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return dst, failed
	}

	s.pending.release() // nothing more will be read, so the buffer is not needed

	// The peer has closed only its own direction, so the connection stays open for writing.
	if err == io.EOF {
		s.inErr = err
		return dst, err
	}
	s.raw.Close()
	s.inErr = failed
	return dst, s.inErr
}

// Wait blocks until Read can return without blocking. It returns the most bytes that Read will append,
// or 0 if Read will return an error. It lets the caller wait without holding a buffer.
func (s *Session) Wait() int {
	for s.Buffered() == 0 {
		if s.inErr != nil || s.fillErr != nil {
			return 0
		}
		s.reads.Add(1)
		s.fillErr = s.pending.fill(s.conn)
		s.reads.Add(1)
	}
	return max(0, s.Buffered()-recordOver)
}

// Watch returns a function that reports whether the connection has been silent since the
// call of Watch: the reader has been waiting for it throughout, and no byte has arrived.
func (s *Session) Watch() (silent func() bool) {
	reads := s.reads.Load()
	return func() bool { return reads%2 == 1 && s.reads.Load() == reads }
}

// Wake makes a blocked Wait return 0, if the connection supports deadlines; see [Session.Woken]. Any
// goroutine may call it.
func (s *Session) Wake() { _ = s.conn.SetReadDeadline(time.Unix(1, 0)) }

// Woken reports whether Wait returned 0 because of Wake. If so, it clears the deadline, and Wait can
// be called again.
func (s *Session) Woken() bool {
	if !errors.Is(s.fillErr, os.ErrDeadlineExceeded) {
		return false
	}
	s.fillErr = nil
	return s.conn.SetReadDeadline(time.Time{}) == nil
}

// Buffered returns the length of the next record if it has been received completely. Otherwise it
// returns 0, and Read may block.
func (s *Session) Buffered() int {
	if n := s.pending.next(); s.inErr == nil && n > 0 && s.pending.len() >= n {
		return n
	}
	return 0
}

// readFin waits for the FIN record, which proves that the initiator took part in this handshake and
// did not replay an earlier one.
func (s *Session) readFin() error {
	for s.Buffered() == 0 {
		if n := s.pending.next(); n > recordOver {
			return fmt.Errorf("first record announces %d bytes, want %d: %w", n, recordOver, ErrRecord)
		}
		if err := s.pending.fill(s.conn); err != nil {
			return fmt.Errorf("waiting for the first record: %w", err)
		}
	}
	t, plain, err := s.readRecord(nil)
	if err != nil {
		return fmt.Errorf("first record: %w", err)
	}
	if t != wire.RecordFin || len(plain) > 0 {
		return fmt.Errorf("unexpected first record of type %d with %d bytes: %w", t, len(plain), ErrRecord)
	}
	return nil
}

// readRecord reads one record and appends its plaintext to dst.
func (s *Session) readRecord(dst []byte) (wire.Record, []byte, error) {
	if s.Wait(); s.fillErr != nil {
		err := s.fillErr
		s.fillErr = nil
		if err == io.EOF {
			err = fmt.Errorf("connection ended without a close record: %w", io.ErrUnexpectedEOF)
		}
		return 0, dst, err
	}
	record := s.pending.take()
	t, _, err := wire.ParseRecordHeader(record)
	if err != nil {
		return 0, dst, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	plain, err := s.in.open(dst, record)
	s.pending.settle()
	return t, plain, err
}
