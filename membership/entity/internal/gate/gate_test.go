package gate_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/internal/gate"
)

// elapse waits for d on the fake clock of a synctest bubble.
func elapse(d time.Duration) { <-time.After(d) }

// A fixture is a gate, with the channel of each ticket.
type fixture struct {
	*gate.Gate
	t       *testing.T
	busy    atomic.Bool
	granted map[uint64]<-chan struct{}
}

func withGate(t *testing.T, c gate.Config, test func(f *fixture)) {
	testenv.Bubble(t, func(t *testing.T) {
		f := &fixture{t: t, granted: make(map[uint64]<-chan struct{})}
		c.Busy = func(string) bool { return f.busy.Load() }
		f.Gate = gate.New(c)
		test(f)
	})
}

func (f *fixture) request(key string, ticket uint64, urgent bool) {
	f.t.Helper()
	granted, err := f.Request(key, ticket, urgent)
	if err != nil {
		f.t.Fatal(err)
	}
	f.granted[ticket] = granted
}

func (f *fixture) wantGranted(ticket uint64, want bool) {
	f.t.Helper()
	synctest.Wait()
	got := false
	select {
	case <-f.granted[ticket]:
		got = true
	default:
	}
	if got != want {
		f.t.Fatalf("ticket %d: got granted %t, want %t", ticket, got, want)
	}
}

func (f *fixture) enter(key string, ticket uint64, want bool) *gate.Turn {
	f.t.Helper()
	turn, ok := f.Enter(key, ticket)
	if ok != want {
		f.t.Fatalf("Enter(%q, %d) = %t, want %t", key, ticket, ok, want)
	}
	return turn
}

func TestTurnsFollowTheQueue(t *testing.T) {
	withGate(t, gate.Config{MaxRunning: 1}, func(f *fixture) {
		first := f.enter("a", 0, true)
		f.request("b", 1, false)
		f.request("c", 2, true)
		f.enter("b", 1, false)
		first.Leave(true)
		f.wantGranted(1, false)
		f.enter("a", 0, false)
		f.enter("a", 2, false)
		f.enter("c", 2, true).Leave(true)
		f.wantGranted(1, true)
	})
}

func TestKeyThatRunsGetsNoSecondTurn(t *testing.T) {
	withGate(t, gate.Config{MaxRunning: 2}, func(f *fixture) {
		running := f.enter("a", 0, true)
		f.request("a", 1, false)
		f.request("b", 2, false)
		f.wantGranted(1, false)
		f.wantGranted(2, true)
		running.Leave(true)
		f.wantGranted(1, true)
	})
}

func TestUnusedTurnsReturn(t *testing.T) {
	withGate(t, gate.Config{MaxRunning: 1}, func(f *fixture) {
		for ticket := uint64(1); ticket <= 4; ticket++ {
			f.request("a", ticket, false)
		}
		f.Forfeit(2) // queued
		f.Forfeit(1) // granted
		f.wantGranted(3, true)
		f.busy.Store(true)
		elapse(time.Minute)
		f.wantGranted(4, false)
		f.busy.Store(false)
		elapse(6 * time.Second)
		f.wantGranted(4, true)
	})
}

func TestAbandonedTurnEndsOnce(t *testing.T) {
	withGate(t, gate.Config{MaxRunning: 1}, func(f *fixture) {
		stuck := f.enter("a", 0, true)
		stuck.Abandon(time.Minute)
		f.enter("a", 0, false)
		elapse(time.Minute + 1)
		f.enter("a", 0, true)
		stuck.Leave(true)
		f.enter("b", 0, false)
	})
}

func TestTurnWithoutARunCostsNoRate(t *testing.T) {
	withGate(t, gate.Config{MaxRate: 1}, func(f *fixture) {
		f.enter("a", 0, true).Leave(false)
		f.enter("a", 0, true).Leave(true)
		f.enter("a", 0, false)
		f.request("a", 1, false)
		elapse(time.Second - 1)
		f.wantGranted(1, false)
		elapse(time.Nanosecond)
		f.wantGranted(1, true)
	})
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	withGate(t, gate.Config{MaxRunning: 1}, func(f *fixture) {
		f.request("a", 1, false)
		for key, ticket := range map[string]uint64{"": 2, "zero": 0, "in use": 1} {
			if _, err := f.Request(key, ticket, false); err == nil {
				f.t.Errorf("Request(%q, %d) succeeded", key, ticket)
			}
		}
	})
}
