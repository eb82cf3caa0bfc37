package admin

import (
	"bufio"
	"context"
	"errors"
	"io"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// maxTrailer limits the value at the end of a stream, which may be a page of an export.
const maxTrailer = 256 << 20

// A Client sends requests to the gateway of one node.
type Client struct {
	Kernel genserver.Kernel
	Node   string
}

// Do sends a request. The error may be the outcome in a reply, which is returned too.
func (c Client) Do(ctx context.Context, event string, q Request) (Reply, error) {
	r, err := genserver.Call[Reply](ctx, c.Kernel, protocol.AdminServer+"@"+c.Node, event, q)
	if errors.Is(err, transport.ErrNoHandler) {
		return r, oldHost(c.Node)
	}
	if err != nil {
		return r, err
	}
	return r, r.err()
}

// Scan visits the states of q.Kind.
func (c Client) Scan(ctx context.Context, q Request, visit protocol.Visitor) error {
	var outcome protocol.Outcome
	if err := c.stream(ctx, protocol.ScanEvent, q, &outcome, visit); err != nil {
		return err
	}
	return outcome.Err()
}

// stream visits the states in the reply to an event, and decodes the value that follows them into trailer.
func (c Client) stream(ctx context.Context, event string, q Request, trailer any, visit protocol.Visitor) error {
	m := genserver.Message{Ref: protocol.AdminServer + "@" + c.Node, Event: event, Value: q}
	_, stream, err := genserver.OpenStream[struct{}](ctx, c.Kernel, m)
	if errors.Is(err, transport.ErrNoHandler) {
		return oldHost(c.Node)
	}
	if err != nil {
		return err
	}
	defer stream.Close()
	stop := context.AfterFunc(ctx, func() { stream.Close() }) // ends a read that is blocked
	defer stop()

	in := bufio.NewReader(stream)
	err = protocol.ReadScan(in, visit)

	// The end of ctx closes the stream, so report its cause instead of the failed read. ErrScanStopped takes precedence,
	// because it tells the caller that visit has returned false, and must not be called again.
	if ctx.Err() != nil && err != protocol.ErrScanStopped {
		return context.Cause(ctx)
	}
	if err != nil {
		return err
	}

	rest, err := io.ReadAll(io.LimitReader(in, maxTrailer))
	if err != nil || wire.Unmarshal(rest, trailer) != nil {
		return protocol.ErrScanCut
	}
	return nil
}
