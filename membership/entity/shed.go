package entity

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// An estimate is a moving average of the time that an operation takes.
type estimate time.Duration

// add adds a sample. One stall can at most double the estimate.
func (e *estimate) add(d time.Duration) {
	*e += (min(estimate(d), 5**e+estimate(10*time.Millisecond)) - *e) / 4
}

// misses reports whether the operation, if it began now, would probably end after the deadline
// of ctx.
func (e estimate) misses(ctx context.Context) bool {
	const marginMax = 250 * time.Millisecond
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < time.Duration(e)+min(time.Duration(e), marginMax)
}

// A shedder refuses the calls of one handler that would miss their deadlines. Under overload,
// every call would otherwise reach the head of the queue just before its deadline, and be handled
// in vain. While the handler is fast, only a sample of its calls reads the clock.
type shedder struct {
	cost  estimate
	calls uint8
}

const (
	fastHandler = estimate(100 * time.Microsecond)
	sampleEvery = 16
)

// begin reports whether a call may run, if it also has to wait for extra afterward. The last call
// in the queue always may, so a wrong estimate is corrected. The caller passes began to end.
func (s *shedder) begin(ctx context.Context, server *genserver.Server, extra estimate) (began time.Time, ok bool) {
	if s.cost+extra >= fastHandler && (s.cost + extra).misses(ctx) && server.Stats().Waiting > 0 {
		return began, false
	}
	if s.calls++; s.cost >= fastHandler || s.calls%sampleEvery == 1 {
		began = time.Now()
	}
	return began, true
}

func (s *shedder) end(began time.Time) {
	if !began.IsZero() {
		s.cost.add(time.Since(began))
	}
}
