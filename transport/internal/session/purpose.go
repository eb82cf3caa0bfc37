package session

import (
	"context"
	"fmt"
)

// A Purpose is the reason why an initiator opens a connection. Zero, and any unknown value,
// denotes an ordinary connection.
type Purpose uint64

const (
	// PurposeEcho opens a connection only to test its path; see [Session.Echo].
	PurposeEcho Purpose = 1

	// PurposeReplace opens a connection in place of a silent one, which the initiator has
	// aborted. The responder may not have noticed that.
	PurposeReplace Purpose = 2
)

// The sizes of an echo test's record.
const (
	// FullEcho exceeds a jumbo frame, so the record needs packets of the path's full size.
	FullEcho = 16 << 10

	// ShortEcho exceeds a standard Ethernet frame. It suffices for a connection that cannot
	// use jumbo frames.
	ShortEcho = 1600
)

// Purpose returns the purpose that the initiator stated.
func (s *Session) Purpose() Purpose { return s.purpose }

// Echo tests whether the path delivers large packets in both directions, which a handshake
// does not show. The initiator calls it to send a record of the given size, and the responder
// calls [Session.ReturnEcho]. Both fail when ctx is done, and always close the session.
func (s *Session) Echo(ctx context.Context, size int) error {
	return s.closeAfter(ctx, func() error { return s.requestEcho(size) })
}

// ReturnEcho returns the record that the initiator's [Session.Echo] sends.
func (s *Session) ReturnEcho(ctx context.Context) error { return s.closeAfter(ctx, s.returnEcho) }

func (s *Session) closeAfter(ctx context.Context, exchange func() error) error {
	defer s.Close()
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()

	err := exchange()
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (s *Session) requestEcho(size int) error {
	if err := s.writeRecord(make([]byte, size)); err != nil {
		return err
	}
	got, err := s.Read(nil)
	if err != nil {
		return err
	}
	if len(got) != size {
		return fmt.Errorf("got an echo of %d bytes, want %d: %w", len(got), size, ErrRecord)
	}
	return nil
}

func (s *Session) returnEcho() error {
	got, err := s.Read(nil)
	if err != nil {
		return err
	}
	return s.writeRecord(got)
}

// writeRecord seals and writes plain, which must fit in one record.
func (s *Session) writeRecord(plain []byte) error {
	sealed, err := s.Seal(nil, plain)
	if err != nil {
		return err
	}
	_, err = s.Write(sealed)
	return err
}
