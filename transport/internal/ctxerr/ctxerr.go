// Package ctxerr converts the cause of a done context to the error of a request. Local and
// remote requests share this rule, because it decides whether a retry is safe.
package ctxerr

import (
	"context"
	"errors"
	"fmt"
)

// Convert returns an error that matches timeout or canceled, and wraps the cause of ctx
// where that is safe. The last three arguments are ErrTimeout, ErrCanceled and NotDelivered
// of package transport, which imports this package.
func Convert(ctx context.Context, timeout, canceled error, notDelivered func(error) bool) error {
	ended := canceled
	if ctx.Err() == context.DeadlineExceeded {
		ended = timeout
	}

	cause := context.Cause(ctx)
	switch {
	case cause == ctx.Err():
		return ended
	case errors.As(cause, new(interface{ NotDelivered() bool })), notDelivered(cause):
		// An errgroup cancels with the error of another request. If that were wrapped, this request
		// would seem undelivered too, and a retry could run it twice.
		return fmt.Errorf("%w: %v", ended, cause)
	case errors.Is(cause, timeout), errors.Is(cause, canceled):
		return cause
	case errors.Is(cause, context.DeadlineExceeded):
		return timeout
	case errors.Is(cause, context.Canceled):
		return canceled
	}
	return fmt.Errorf("%w: %w", ended, cause)
}
