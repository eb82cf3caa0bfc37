// Package suspend lets a test stop the periodic work of a node, so that a fake clock can
// advance by months without running a probe interval for each second. The node experiences the
// suspension as a stall of its process.
package suspend

import (
	"context"
	"sync/atomic"
)

// A Gate holds back a node's timers while it is suspended. The zero Gate and the nil *Gate are
// open. One goroutine may call Suspend, and any may call Wait.
type Gate struct {
	resumed atomic.Pointer[chan struct{}] // nil while the gate is open
}

type key struct{}

// NewContext returns a context that makes membership.Start use g.
func NewContext(ctx context.Context, g *Gate) context.Context {
	return context.WithValue(ctx, key{}, g)
}

// FromContext returns the gate of ctx, or nil.
func FromContext(ctx context.Context) *Gate {
	g, _ := ctx.Value(key{}).(*Gate)
	return g
}

// Suspend closes the gate until resume is called.
func (g *Gate) Suspend() (resume func()) {
	resumed := make(chan struct{})
	g.resumed.Store(&resumed)
	return func() {
		g.resumed.Store(nil)
		close(resumed)
	}
}

// Wait blocks while the gate is closed.
func (g *Gate) Wait() {
	if g == nil {
		return
	}
	if resumed := g.resumed.Load(); resumed != nil {
		<-*resumed
	}
}
