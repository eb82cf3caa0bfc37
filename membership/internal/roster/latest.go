package roster

import (
	"context"
	"sync/atomic"
)

// Latest holds a process's last reading of the record. Readers must not modify that.
type Latest = atomic.Pointer[Record]

type latestKey struct{}

// NewContext returns a context by which an instance shares its readings with the hosts that it starts.
func NewContext(ctx context.Context, l *Latest) context.Context {
	return context.WithValue(ctx, latestKey{}, l)
}

// FromContext returns the argument of [NewContext], or nil.
func FromContext(ctx context.Context) *Latest {
	l, _ := ctx.Value(latestKey{}).(*Latest)
	return l
}
