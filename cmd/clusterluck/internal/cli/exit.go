package cli

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/clusterluck/clusterluck/transport"
)

// Exit codes, the same for all commands.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitUnreachable = 3
	ExitRefused     = 4
	ExitNotFound    = 5
	ExitDegraded    = 6
	ExitTimeout     = 7
	ExitInterrupted = 130
)

// ExitCodes is the table of exit codes as --help prints it.
const ExitCodes = `Exit codes:
  0    ok
  1    failed
  2    usage: invalid flag, argument or file
  3    unreachable: nothing is listening, or the host is unknown
  4    refused: wrong cookie, insufficient role, failed TLS handshake, or a version that is too old
  5    not found: the node, server, entity, key or file does not exist
  6    degraded: members are down or disagree, a result lacks a host, or a restart is unsafe
  7    timed out
  130  interrupted
`

// An ExitError is an error that decides the exit code of the command.
type ExitError struct {
	Code int
	Err  error
}

// Error returns the text of the cause.
func (e *ExitError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *ExitError) Unwrap() error { return e.Err }

// Errorf returns an error with an exit code.
func Errorf(code int, format string, args ...any) error {
	return &ExitError{Code: code, Err: fmt.Errorf(format, args...)}
}

// Usagef returns an error with the code ExitUsage, for an invalid flag, argument or file.
func Usagef(format string, args ...any) error { return Errorf(ExitUsage, format, args...) }

// Code returns the exit code for an error: the code of an [ExitError], or else one derived
// from the cause.
func Code(err error) int {
	var exit *ExitError
	var dns *net.DNSError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &exit):
		return exit.Code
	case errors.Is(err, transport.ErrRefused), errors.Is(err, transport.ErrTLS), errors.Is(err, transport.ErrDenied):
		return ExitRefused
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, transport.ErrTimeout):
		return ExitTimeout
	case errors.Is(err, context.Canceled):
		return ExitInterrupted
	case errors.As(err, &dns), IsConnRefused(err), errors.Is(err, transport.ErrNodeDown),
		errors.Is(err, transport.ErrNotConnected), errors.Is(err, transport.ErrUnknownNode):
		return ExitUnreachable
	case errors.Is(err, transport.ErrNoServer), errors.Is(err, transport.ErrNoHandler):
		return ExitNotFound
	}
	return ExitFailed
}
