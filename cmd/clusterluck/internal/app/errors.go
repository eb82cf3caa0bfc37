package app

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// plain rewrites the error of a request for the user: it names the node that failed, and
// suggests a remedy. It returns other errors unchanged.
func (e *Env) plain(err error) error {
	var request *genserver.RequestError
	if !errors.As(err, &request) || errors.As(err, new(*cli.ExitError)) || errors.As(err, new(*PrintedError)) {
		return err
	}
	server, node, _ := strings.Cut(request.Ref, "@")
	node = cli.Safe(node)
	switch {
	case errors.Is(err, transport.ErrDenied) && e.observer && deniedByRole(err):
		return cli.Errorf(cli.ExitRefused, "node %s denied the request: the cookie's role is read-only", node)
	case errors.Is(err, transport.ErrDenied) && transport.NotDelivered(err):
		return cli.Errorf(cli.ExitRefused, "node %s denied the request to server %s: %v", node, cli.Line(server), RemoteError(err))
	case errors.Is(err, transport.ErrNodeDown):
		return cli.Errorf(cli.ExitUnreachable, "the connection to node %s was lost before the reply: the request may have been executed", node)
	case server != membership.EndpointName:
		return err // it names the server
	case errors.Is(err, context.DeadlineExceeded):
		return cli.Errorf(cli.ExitTimeout, "no reply from node %s within %v: see --timeout", node, e.Target.Timeout)
	}
	return RemoteError(err)
}

// deniedByRole reports whether a denial may come from the check of the caller's role, rather than
// from a handler, or from an interceptor that gave a reason.
func deniedByRole(err error) bool {
	return transport.NotDelivered(err) && strings.Contains(RemoteError(err).Error(), transport.ErrDenied.Error())
}

// Cause returns the innermost cause of a connection error, in words.
func Cause(err error) string {
	var timeout interface{ Timeout() bool }
	switch {
	case errors.Is(err, transport.ErrRefused):
		return "it closed the connection: its cookie or version differs, or a proxy or port forwarder cannot reach it"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "timed out"
	}
	for next := err; next != nil; next = errors.Unwrap(next) {
		err = next
	}
	return err.Error()
}

// Finish turns the error of a command into its message and exit code.
func (e *Env) Finish(ctx context.Context, cmd *cobra.Command, err error) int {
	err = e.plain(err)
	code := cli.Code(err)
	switch {
	case err == nil:
		return cli.ExitOK
	case ctx.Err() != nil:
		fmt.Fprintln(e.Stderr, "clusterluck: interrupted")
		return cli.ExitInterrupted
	case errors.As(err, new(*PrintedError)):
		return code
	case !e.Started && code == cli.ExitFailed:
		code = cli.ExitUsage // cobra's own errors are about the command line
	}
	lines := messageLines(err)
	if !e.Started { // no node has contributed to the text, and cobra's suggestions span lines
		lines = strings.Split(strings.TrimSpace(err.Error()), "\n")
	}
	for i, line := range lines {
		lines[i] = e.printable(strings.TrimSuffix(line, ": "+membership.ErrConfig.Error())) // the text before it names the fault
	}
	fmt.Fprintf(e.Stderr, "clusterluck: %s\n", strings.Join(lines, "\n"))
	if code == cli.ExitUsage {
		fmt.Fprintf(e.Stderr, "clusterluck: see %s --help\n", cmd.CommandPath())
	}
	return code
}

// messageLines returns the text of err, with one element for each error that errors.Join has
// combined. Any other line break may come from a node or a handler, and must be escaped.
func messageLines(err error) (lines []string) {
	text := strings.TrimSpace(err.Error())
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, part := range joined.Unwrap() {
			lines = append(lines, messageLines(part)...)
		}
	}
	if strings.Join(lines, "\n") != text {
		return []string{text}
	}
	return lines
}

// A PrintedError has been printed already, and only determines the exit code.
type PrintedError struct{ Err error }

func (e *PrintedError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *PrintedError) Unwrap() error { return e.Err }

// RemoteError returns a node's error with the node's own text, and with its exit code. It returns
// other errors unchanged.
func RemoteError(err error) error {
	var remote *transport.RemoteError
	if !errors.As(err, &remote) {
		return err
	}
	code := cli.Code(err)
	if errors.Is(err, membership.ErrConfig) {
		code = cli.ExitUsage
	}
	return cli.Errorf(code, "%s", strings.TrimPrefix(remote.Text, "membership: "))
}
