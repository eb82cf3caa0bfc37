package lease

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/dispatch"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func elapse(d time.Duration) { <-time.After(d) }

// newSource returns a source without a node or a store, for the rules that need neither.
func newSource() *Source {
	x := &dispatch.Dispatcher{
		Config:   dispatch.Config{Kind: "kind", MaxQueue: 16, MaxAttempts: 5, StoreTimeout: 5 * time.Second, CanDrop: true, NoJitter: true},
		Accepted: make(map[string]*dispatch.Delivery),
	}
	return New(x, new(store.QueueClient), nil, store.ErrorLog{}, new(Poller))
}

func dueWith(m policy.Mark) time.Time { return time.Unix(1, int64(m)*1000) }

func TestReturnedRow(t *testing.T) {
	declined := &genserver.RequestError{Err: errors.New("declined"), Verbatim: true}
	busy := &transport.RequestError{Err: transport.ErrOverload}
	crashed := &transport.RequestError{Err: transport.ErrNodeDown, Sent: true}
	type change = store.QueueChange
	for _, tt := range []struct {
		name              string
		queued            bool
		failures, crashes int // before this attempt
		err               error
		want              *change
	}{
		{name: "consumed"},
		{name: "never started", queued: true, failures: 2, want: &change{Attempts: 2}},
		{name: "failed", failures: 2, err: declined, want: &change{Delay: 4 * time.Second, Attempts: 3}},
		{name: "failed for the last time", failures: 4, err: declined, want: &change{Delay: store.ParkDelay, Attempts: 5}},
		{name: "postponed", failures: 4, err: protocol.RetryAfter(time.Hour), want: &change{Delay: time.Hour, Attempts: 4}},
		{name: "blocked", failures: 4, err: protocol.ErrStore, want: &change{Delay: time.Second, Attempts: 4}},
		{name: "busy receiver", failures: 4, err: busy, want: &change{Delay: policy.RefundDelay, Attempts: 4}},
		{name: "crashed receiver", crashes: 1, err: crashed, want: &change{Mark: int(policy.WaitingMark(2))}},
		{name: "suspect that has not run", queued: true, crashes: 2, want: &change{Mark: int(policy.WaitingMark(2))}},
		{name: "suspect whose handler has ended", crashes: 2, err: declined, want: &change{Delay: time.Second, Attempts: 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &dispatch.Delivery{
				Message: store.Message{ID: "id", Kind: "kind", Method: "m"},
				Lease:   dispatch.Lease{Due: dueWith(policy.HeldMark(tt.crashes)), Attempts: tt.failures + 1},
				Backoff: policy.Backoff{Failures: tt.failures},
				Err:     tt.err,
			}
			if !tt.queued {
				d.Cancel = func() {}
			}
			var want []change
			if c := tt.want; c != nil {
				// Every change is conditional on the lease.
				c.ID, c.OldDue, c.OldAttempts = d.ID, d.Lease.Due, d.Lease.Attempts
				want = append(want, *c)
			}
			l := newSource()
			l.ReturnLocked(d)
			if _, got := l.returns(); !slices.Equal(got, want) {
				t.Errorf("%s: got %+v, want %+v", tt.name, got, want)
			}
		})
	}
}

func TestLeaseIsRenewedAtHalfOfItsTerm(t *testing.T) {
	for _, tt := range []struct {
		latency, left time.Duration
		renewals      int
	}{
		{time.Millisecond, 6 * time.Second, 0},
		{time.Millisecond, 5 * time.Second, 1},
		{8 * time.Second, 21 * time.Second, 0}, // a slow store has longer terms
		{8 * time.Second, 20 * time.Second, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newSource()
			l.noteResult(tt.latency, nil)
			l.Accepted["id"] = &dispatch.Delivery{Lease: dispatch.Lease{Attempts: 1, Expires: time.Now().Add(tt.left)}}
			if got := len(l.expiring()); got != tt.renewals {
				t.Errorf("latency %v, %v left: got %d renewals, want %d", tt.latency, tt.left, got, tt.renewals)
			}
		})
	}
}

func TestRowIsBlockedNoLongerThanItsFaultHasLasted(t *testing.T) {
	const s = time.Second
	start := time.Unix(1e9, 0)
	fs := make(faults)
	for _, step := range []struct {
		name          string
		err           error
		at, age, want time.Duration
	}{
		{"new fault", protocol.ErrStore, 0, time.Hour, 0},
		{"same fault", protocol.ErrStore, 40 * s, time.Hour, 40 * s},
		{"other fault", protocol.ErrBadState, 40 * s, time.Hour, 0},
		{"younger message", protocol.ErrStore, 80 * s, 3 * s, 3 * s},
		{"fault that has returned", protocol.ErrStore, 141 * s, time.Hour, 0},
	} {
		now := start.Add(step.at)
		m := store.Message{ID: protocol.NewMessageIDAt(now.Add(-step.age)), Method: "m"}
		if got := fs.note(&dispatch.Delivery{Message: m, Err: step.err}, now); got != step.want {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
}

func TestDropAppliesOnlyToTheNextBatchOfItsAlarm(t *testing.T) {
	at := time.Unix(1, 0)
	for _, tt := range []struct {
		name  string
		err   error         // of the batch that runs during the drop
		pause time.Duration // until the next lease
		next  time.Time     // of the alarm that is then leased
		want  bool
	}{
		{"next batch", nil, time.Second, at, true},
		{"other alarm", nil, time.Second, at.Add(time.Hour), false},
		{"same time, set much later", nil, time.Minute, at, false},
		{"failed batch has written no row", protocol.ErrStore, time.Second, at, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newSource()
			d := &dispatch.Delivery{Message: store.Message{ID: "id", Created: at}, Err: tt.err}
			l.Accepted[d.ID] = d
			l.DroppedLocked(d.ID)
			elapse(10 * policy.MinLease)
			l.ReturnLocked(d)
			elapse(tt.pause)
			if got := l.takeDrop(&store.Message{ID: d.ID, Created: tt.next}, time.Now()); got != tt.want {
				t.Errorf("%s: takeDrop = %t, want %t", tt.name, got, tt.want)
			}
		})
	}
}
