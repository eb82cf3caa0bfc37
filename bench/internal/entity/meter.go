package entity

import (
	"context"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// maxSurveyCalls limits the status calls in flight among all nodes. Thousands of concurrent
// handshakes on a few cores would time out and starve the failure detector.
const maxSurveyCalls = 16

// A meter is an in-memory network that counts and paces the calls between its nodes. Over
// TCP, a full mesh of n nodes would need n*n file descriptors or more.
type meter struct {
	*transporttest.Network
	calls atomic.Int64
	slots chan struct{}

	// skipSurveys makes hosts settle without a call, as if no other member were a host.
	// That is correct only while no states exist.
	skipSurveys atomic.Bool
}

func newMeter() *meter {
	return &meter{Network: transporttest.New(1), slots: make(chan struct{}, maxSurveyCalls)}
}

// total returns the statistics of all links.
func (m *meter) total() transporttest.Stats { return m.Stats(transporttest.Any, transporttest.Any) }

// intercept is the interceptor of outgoing requests.
func (m *meter) intercept(ctx context.Context, r transport.RequestInfo) (_ context.Context, done func(error), _ error) {
	if r.Event == "status" {
		if m.skipSurveys.Load() {
			return ctx, nil, transport.ErrNoServer
		}
		select {
		case m.slots <- struct{}{}:
			done = func(error) { <-m.slots }
		case <-ctx.Done():
			return ctx, nil, transport.ErrCanceled
		}
	}
	if !r.Local {
		m.calls.Add(1)
	}
	return ctx, done, nil
}
