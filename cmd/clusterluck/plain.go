package main

import (
	"context"
	"errors"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// plain returns the error of a request as people need it: who did not do what was asked, and
// what may help. Others are for people already.
func (e *env) plain(err error) error {
	var request *genserver.RequestError
	if !errors.As(err, &request) || errors.As(err, new(*cli.ExitError)) || errors.As(err, new(*printedError)) {
		return err
	}
	server, node, _ := strings.Cut(request.Ref, "@")
	node = cli.Safe(node)
	switch {
	case errors.Is(err, transport.ErrDenied) && e.observer && deniedByRole(err):
		return cli.Errorf(cli.ExitRefused, "node %s denied the request: the cookie's role is read-only", node)
	case errors.Is(err, transport.ErrDenied) && transport.NotDelivered(err):
		return cli.Errorf(cli.ExitRefused, "node %s denied the request to server %s: %v", node, cli.Line(server), said(err))
	case errors.Is(err, transport.ErrNodeDown):
		return cli.Errorf(cli.ExitUnreachable, "the connection to node %s was lost before the reply: the request may have been executed", node)
	case server != membership.EndpointName:
		return err // it names the server
	case errors.Is(err, context.DeadlineExceeded):
		return cli.Errorf(cli.ExitTimeout, "no reply from node %s within %v: see --timeout", node, e.target.timeout)
	}
	return said(err)
}

// deniedByRole reports whether a denial may come from the check of the caller's role, rather than
// from a handler, or from an interceptor that gave a reason.
func deniedByRole(err error) bool {
	return transport.NotDelivered(err) && strings.Contains(said(err).Error(), transport.ErrDenied.Error())
}
