package entity_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// This file holds the kind that the schedules run.

const (
	pinnedKey    = "pinned" // receives no method call
	tickInterval = 500 * time.Millisecond
	longestAlarm = 4 * time.Second
)

var (
	addToCounter  = entity.Method[scheduleRequest, scheduleCounter]{Kind: "counter", Name: "add"}
	deleteCounter = entity.Method[scheduleRequest, scheduleCounter]{Kind: "counter", Name: "delete"}
	notifyCounter = entity.Method[scheduleMessage, struct{}]{Kind: "counter", Name: "notify"}
	readCounter   = entity.View[struct{}, int]{Kind: "counter", Name: "read"}
)

// A scheduleState is the state of an entity.
type scheduleState struct {
	Counter scheduleCounter
	Effects []effect        // in the order of their commits
	Alarms  []scheduleAlarm // that have not run, by due time

	// LastTick is set only for the pinned key. Each tick increments its counter.
	LastTick time.Time

	Failing time.Time // the time of the alarm of failingKey
}

// A scheduleCounter is the reply to each call.
type scheduleCounter struct {
	N     int
	Host  string // that handled the last call
	Moved bool   // another host handled the call before
}

// A scheduleRequest describes one call. A handler of Init ignores To and Alarm.
type scheduleRequest struct {
	ID     int           // unique in the schedule
	Work   time.Duration // the time that the handler takes, and that of each message
	To     string        // if set, the call and its alarm each send a message to this key
	Alarm  time.Duration // if set, the call adds an alarm that is due after this time
	Refuse bool          // the handler fails after all of its work
}

type scheduleMessage struct {
	Name string // of its effect
	Work time.Duration
	Sent time.Time
}

type scheduleAlarm struct {
	Request scheduleRequest
	Due     time.Time
}

// An effect is the trace that a call, a message or an alarm leaves in a state.
type effect struct {
	Name string
	Late time.Duration // since the message was sent, or the alarm was due
}

// The names of the effects that a request can have.
func (r scheduleRequest) call() string         { return fmt.Sprint("call ", r.ID) }
func (r scheduleRequest) message() string      { return fmt.Sprint("message of call ", r.ID) }
func (r scheduleRequest) alarm() string        { return fmt.Sprint("alarm ", r.ID) }
func (r scheduleRequest) alarmMessage() string { return fmt.Sprint("message of alarm ", r.ID) }

type scheduleTx = entity.Tx[scheduleState]

// kindOf returns the kind for a host that starts now.
func (s *schedule) kindOf(n *scheduleNode) entity.Kind[scheduleState] {
	kind, host := s.kind, n.c.ID()
	if kind.Store != nil {
		kind.Store = n.store
	}
	if s.model != methodModel {
		kind.Init = func(_ context.Context, e *entity.Entity[scheduleState]) error {
			entity.Update(e, "add", func(ctx context.Context, st *scheduleState, r scheduleRequest) (scheduleCounter, error) {
				s.ranOnce(r.call())
				run := &handlerRun{host: host}
				s.runs.begin(entityName{kind.Name, e.Key()}, run)
				defer s.runs.end(ctx, run, nil)
				return s.increment(host, st, r)
			})
			return nil
		}
	}
	if s.model != initModel {
		kind.Handlers = append(s.handlers(host), s.progressHandlers()...)
	}
	return kind
}

func (s *schedule) handlers(host string) []entity.Handler[scheduleState] {
	return []entity.Handler[scheduleState]{
		counted(s.runs, addToCounter, func(_ context.Context, tx *scheduleTx, r scheduleRequest) (scheduleCounter, error) {
			s.ran(r.call(), tx.ID())
			sendTo(tx, r, r.message())
			if r.Alarm > 0 {
				// Round drops the monotonic reading, which a stored time lacks.
				tx.State.Alarms = append(tx.State.Alarms, scheduleAlarm{r, time.Now().Add(r.Alarm).Round(0)})
				slices.SortStableFunc(tx.State.Alarms, func(a, b scheduleAlarm) int { return a.Due.Compare(b.Due) })
			}
			return s.increment(host, tx.State, r)
		}),
		counted(s.runs, deleteCounter, func(_ context.Context, tx *scheduleTx, r scheduleRequest) (scheduleCounter, error) {
			s.ran(r.call(), tx.ID())
			sendTo(tx, r, r.message())
			last := tx.State.Counter
			tx.Delete()
			return last, nil
		}),
		counted(s.runs, notifyCounter, func(_ context.Context, tx *scheduleTx, m scheduleMessage) (struct{}, error) {
			s.ran(m.Name, tx.ID())
			if tx.Key() == backlogKey {
				s.count("backlog-runs")
			}
			tx.State.Effects = append(tx.State.Effects, effect{m.Name, time.Since(m.Sent)})
			elapse(m.Work)
			return struct{}{}, nil
		}),
		entity.HandleView(readCounter, func(_ context.Context, st *scheduleState, _ struct{}) (int, error) {
			return st.Counter.N, nil
		}),
		countedAlarm(s.runs, s.kind.Name, nextAlarm, s.runAlarms),
		countedAlarm(s.runs, s.kind.Name, nextTick, s.tick),
	}
}

// increment is the part of a call that both models share.
func (s *schedule) increment(host string, st *scheduleState, r scheduleRequest) (scheduleCounter, error) {
	old := st.Counter
	st.Counter = scheduleCounter{N: old.N + 1, Host: host, Moved: old.N > 0 && old.Host != host}
	st.Effects = append(st.Effects, effect{Name: r.call()})
	if r.Work == hang {
		<-s.t.Context().Done()
	}
	elapse(r.Work)
	if r.Refuse {
		st.Counter.N = -1 // which no reply, view or watch may show
		return scheduleCounter{}, errTallyRefused
	}
	return st.Counter, nil
}

func sendTo(tx *scheduleTx, r scheduleRequest, name string) {
	if r.To != "" {
		notifyCounter.Send(tx, r.To, scheduleMessage{Name: name, Work: r.Work, Sent: time.Now()})
	}
}

func nextAlarm(st *scheduleState) time.Time {
	if len(st.Alarms) == 0 {
		return time.Time{}
	}
	return st.Alarms[0].Due
}

// runAlarms handles all alarms of the key that are due.
func (s *schedule) runAlarms(_ context.Context, tx *scheduleTx) error {
	st, now := tx.State, time.Now()
	if due := nextAlarm(st); due.IsZero() || now.Before(due) {
		s.errorf("key %s ran an alarm that is due at %v", tx.Key(), due)
		return nil
	}
	s.ranAlarm(tx, nextAlarm(st))
	for len(st.Alarms) > 0 && !now.Before(nextAlarm(st)) {
		a := st.Alarms[0]
		st.Alarms = st.Alarms[1:]
		st.Effects = append(st.Effects, effect{a.Request.alarm(), now.Sub(a.Due)})
		sendTo(tx, a.Request, a.Request.alarmMessage())
	}
	return nil
}

// nextTick is consulted without a state only for the pinned key, so a state that no call or
// message has changed belongs to that key.
func nextTick(st *scheduleState) time.Time {
	if len(st.Effects) > 0 || !st.Failing.IsZero() {
		return time.Time{}
	}
	return st.LastTick.Add(tickInterval)
}

func (s *schedule) tick(_ context.Context, tx *scheduleTx) error {
	if due := nextTick(tx.State); tx.Key() != pinnedKey || time.Now().Before(due) {
		s.errorf("key %s ran a tick that is due at %v", tx.Key(), due)
	}
	tx.State.Counter.N++
	tx.State.LastTick = time.Now()
	s.ticked(tx.State.Counter.N)
	return nil
}
