package client

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A dialError explains to the user why a connection to a node failed.
type dialError struct {
	addr string
	err  error
}

// dialed wraps a connection error with an explanation and an exit code.
func dialed(addr string, err error) error {
	if status, ok := errors.AsType[*transport.StatusError](err); ok && status.Code == "too-old" {
		return cli.Errorf(cli.ExitRefused, "%s", cli.Line(status.Text))
	}
	d := &dialError{addr, err}
	if cli.Code(err) == cli.ExitFailed {
		return cli.Errorf(cli.ExitUnreachable, "%w", d)
	}
	return d
}

func (e *dialError) Error() string {
	var dns *net.DNSError
	var timeout interface{ Timeout() bool }
	switch {
	case errors.Is(e.err, transport.ErrRefused):
		return fmt.Sprintf("%s rejected the connection: it has a different cookie (see --cookie-file) or version, or is a proxy or port forwarder that cannot reach the node", e.addr)
	case cli.IsConnRefused(e.err):
		return fmt.Sprintf("connection refused: no node is listening at %s; see -H HOST:PORT", e.addr)
	case errors.As(e.err, &dns):
		return fmt.Sprintf("%s: %v", e.addr, dns)
	case errors.Is(e.err, context.DeadlineExceeded), errors.As(e.err, &timeout) && timeout.Timeout():
		return fmt.Sprintf("no response from %s in time; raise --timeout, or check that --port is the node's port", e.addr)
	case errors.Is(e.err, wire.ErrMalformed):
		return fmt.Sprintf("the service at %s is not a clusterluck node; see --port", e.addr)
	}
	return fmt.Sprintf("no node at %s: %v", e.addr, innermost(e.err))
}

// innermost returns the cause of a connection error, whose wrappers only repeat the address.
func innermost(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// Unwrap returns the cause.
func (e *dialError) Unwrap() error { return e.err }
