package pause

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A fakeRecords holds the one record of a pause.
type fakeRecords struct {
	store.Backend
	err       error
	afterRead func() // called once, before the reply

	mu     sync.Mutex
	record store.Record
}

func (r *fakeRecords) Fetch(context.Context, string) (store.Record, error) {
	if f := r.afterRead; f != nil {
		r.afterRead = nil
		defer f()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.record, r.err
}

func (r *fakeRecords) Commit(_ context.Context, c store.Commit) (uint64, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.record = store.Record{State: c.State, Version: c.Old + 1}
	return r.record.Version, nil
}

func newSwitch(records store.Backend) *Switch {
	return &Switch{Log: slog.New(slog.DiscardHandler), Router: new(route.Router), Records: records, Resumed: func() {}}
}

func set(t *testing.T, s *Switch, paused bool, at int64) {
	t.Helper()
	if err := s.Set(t.Context(), paused, "", at); err != nil {
		t.Fatal(err)
	}
}

func TestLaterDecisionWinsInEitherOrder(t *testing.T) {
	ascending := []protocol.Pause{{}, {Version: 1}, {Version: 1, Paused: true}, {Version: 2}}
	for i, a := range ascending {
		for j, b := range ascending {
			if got, want := later(a, b), ascending[max(i, j)]; got != want {
				t.Errorf("later(%+v, %+v) = %+v, want %+v", a, b, got, want)
			}
		}
	}
}

func TestRequestWinsDespiteASlowClock(t *testing.T) {
	s := newSwitch(nil)
	resumptions := 0
	s.Resumed = func() { resumptions++ }
	set(t, s, true, 100)
	pause := s.current()
	set(t, s, false, 50)
	if later(pause, s.current()).Paused {
		t.Errorf("the resumption %+v loses to the earlier pause %+v", s.current(), pause)
	}
	set(t, s, false, 200)
	if resumptions != 1 {
		t.Errorf("Resumed was called %d times, want 1", resumptions)
	}
}

func TestFailingStoreLeavesTheDecision(t *testing.T) {
	records := new(fakeRecords)
	s := newSwitch(records)
	set(t, s, true, 1)
	records.err = errors.New("connection reset")
	if err := s.Set(t.Context(), false, "", 2); !errors.Is(err, protocol.ErrStore) {
		t.Errorf("Set = %v, want ErrStore", err)
	}
	s.Refresh(t.Context())
	if s.Admit() == nil {
		t.Error("the pause has ended")
	}
}

func TestStaleReadDoesNotUndoARequest(t *testing.T) {
	records := new(fakeRecords)
	s := newSwitch(records)
	records.afterRead = func() { set(t, s, true, 1) }
	s.Refresh(t.Context())
	if !s.Paused() {
		t.Error("a read from before the pause has ended it")
	}
}

func TestOnlyABusyOrPausedHostFollowsTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := new(fakeRecords)
		s, other := newSwitch(records), newSwitch(records)
		go s.Run(t.Context())
		wantPaused := func(host string, want bool) {
			t.Helper()
			<-time.After(refreshInterval + time.Millisecond)
			if got := s.Paused(); got != want {
				t.Errorf("%s host: Paused = %t, want %t", host, got, want)
			}
		}
		set(t, other, true, 1)
		wantPaused("idle", false)
		s.Admit()
		wantPaused("busy", true)
		set(t, other, false, 2)
		wantPaused("paused", false)
	})
}

// A periodic read can return after a later one, and leave the Switch with an outdated decision.
func TestStaleReadDoesNotEndALeasedPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := new(fakeRecords)
		s, other := newSwitch(records), newSwitch(records)
		s.Replica = true
		set(t, s, true, 1)
		set(t, other, false, 2)
		records.afterRead = func() {
			set(t, other, true, 3)
			s.Confirm()
		}
		s.Refresh(t.Context())
		if s.Confirm() && s.Admit() == nil {
			t.Error("a handler may start during the second pause")
		}
		set(t, s, false, 4)
		if !s.Confirm() || s.Admit() != nil {
			t.Error("no handler may start after a request to resume")
		}
	})
}
