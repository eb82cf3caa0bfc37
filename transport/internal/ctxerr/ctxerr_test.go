package ctxerr_test

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/ctxerr"
)

func TestCanceledRequestNeverLooksUndelivered(t *testing.T) {
	tests := []struct {
		name    string
		cause   error
		want    error
		wrapped bool
	}{
		{"plain cancellation", context.Canceled, transport.ErrCanceled, true},
		{"another context's deadline", context.DeadlineExceeded, transport.ErrTimeout, true},
		{"timeout", transport.ErrTimeout, transport.ErrTimeout, true},
		{"application error", io.EOF, transport.ErrCanceled, true},
		{"undelivered sentinel", transport.ErrNoServer, transport.ErrCanceled, false},
		{"closed kernel", transport.ErrClosed, transport.ErrCanceled, false},
		{"unsent request", &transport.RequestError{Err: transport.ErrTimeout}, transport.ErrCanceled, false},
		{"sent request", &transport.RequestError{Err: io.EOF, Sent: true}, transport.ErrCanceled, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			cancel(tt.cause)

			err := ctxerr.Convert(ctx, transport.ErrTimeout, transport.ErrCanceled, transport.NotDelivered)
			if !errors.Is(err, tt.want) || transport.NotDelivered(err) {
				t.Errorf("got %v with NotDelivered %v, want %v and false", err, transport.NotDelivered(err), tt.want)
			}
			if got := errors.Is(err, tt.cause); got != tt.wrapped {
				t.Errorf("error matches its cause: got %v, want %v", got, tt.wrapped)
			}
		})
	}
}
