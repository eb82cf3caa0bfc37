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
	return r, r.Outcome.Err()
}

// Scan visits the states of q.Kind.
func (c Client) Scan(ctx context.Context, q Request, visit protocol.Visitor) error {
	m := genserver.Message{Ref: protocol.AdminServer + "@" + c.Node, Event: protocol.ScanEvent, Value: q}
	_, stream, err := genserver.OpenStream[struct{}](ctx, c.Kernel, m)
	if err != nil {
		return err
	}
	defer stream.Close()
	stop := context.AfterFunc(ctx, func() { stream.Close() })
	defer stop()

	in := bufio.NewReader(stream)
	err = protocol.ReadScan(in, visit)
	if ctx.Err() != nil && err != protocol.ErrScanStopped {
		return context.Cause(ctx)
	}
	if err != nil {
		return err
	}
	var outcome protocol.Outcome
	trailer, err := io.ReadAll(io.LimitReader(in, protocol.BatchBytes))
	if err != nil || wire.Unmarshal(trailer, &outcome) != nil {
		return protocol.ErrScanCut
	}
	return outcome.Err()
}
