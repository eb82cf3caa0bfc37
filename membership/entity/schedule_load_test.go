package entity_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// This file holds the callers of the schedules.

// A caller calls the counters from one node.
type caller struct {
	node   *membership.Cluster
	client *entity.Client
}

func (s *schedule) newCaller(node *membership.Cluster) caller {
	return caller{node, entity.NewClient(s.t.Context(), node, s.kind.Name)}
}

// byMethod is the byInit argument of a call to a Method, rather than to an event of Kind.Init.
const byMethod = false

func (c caller) add(ctx context.Context, key string, r scheduleRequest, byInit bool) (scheduleCounter, error) {
	if byInit {
		return entity.Call[scheduleCounter](ctx, c.client, key, "add", r)
	}
	return addToCounter.Call(ctx, c.node, key, r)
}

// picksInit reports whether the next call goes to a handler of Init.
func (m model) picksInit(r *rand.Rand) bool {
	return m == initModel || m == bothModels && r.IntN(2) == 0
}

// load starts callers, and returns a function that stops them and waits for
// their last calls. New keys keep appearing, so hosts create states throughout.
func (s *schedule) load(c caller, callers int, seed uint64) (stop func()) {
	return s.repeat(callers, seed, func(r *rand.Rand, n int) {
		randomKey := func() string { return fmt.Sprint("k", r.IntN(scheduleKeys+n/4)) }
		req := scheduleRequest{Work: time.Millisecond, Refuse: r.IntN(16) == 0}
		if r.IntN(12) == 0 { // a slow handler delays the move of its state
			req.Work *= time.Duration(r.IntN(400))
		}
		byInit := s.model.picksInit(r)
		if !byInit && r.IntN(3) == 0 {
			req.To = randomKey()
		}
		key := randomKey()
		if !byInit && r.IntN(3) == 0 {
			req.Alarm = 1 + time.Duration(r.Int64N(int64(longestAlarm)))
			if r.IntN(2) == 0 { // a later call would schedule an alarm that a move has dropped
				key = fmt.Sprint("once", s.nextID())
			}
		}
		s.add(c, key, req, byInit)
		if !byInit && r.IntN(4) == 0 {
			s.read(c, randomKey())
		}
		if !byInit && n%4 == 0 {
			s.get(c, key)
		}
	})
}

// repeat calls step in a loop from each of several goroutines, with a count of that goroutine's
// steps. It returns a function that stops them and waits.
func (s *schedule) repeat(goroutines int, seed uint64, step func(r *rand.Rand, n int)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	pause := 60
	if s.faulty || s.hasLongJob { // these schedules last longer
		pause = 300
	}
	for i := range goroutines {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		wg.Go(func() {
			for n := 0; ctx.Err() == nil && !s.t.Failed(); n++ {
				step(r, n)
				elapse(time.Duration(r.IntN(pause)) * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// add increments a counter, and records the result. It returns the zero counter if the call fails.
func (s *schedule) add(c caller, key string, r scheduleRequest, byInit bool) scheduleCounter {
	ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
	defer cancel()
	r.ID = s.nextID()
	g, floor := s.guarantees(), s.acknowledged(key)
	got, err := c.add(ctx, key, r, byInit)
	outcome := s.outcomeOf(ctx, g, key, r, byInit, err)
	if outcome != failed {
		s.expectCall(key, r, outcome)
	}
	if outcome == committed {
		s.acknowledge(key, got, floor)
	}
	return got
}

// sendLastMessages sends messages once the cluster is quiet, when no mode may lose any.
func (s *schedule) sendLastMessages(c caller) {
	for i := 0; i < 4 && s.model != initModel; i++ {
		s.add(c, fmt.Sprint("k", i), scheduleRequest{To: fmt.Sprint("k", 2*i), Alarm: time.Second}, byMethod)
	}
}

// read checks that a view observes every call that was acknowledged before it.
func (s *schedule) read(c caller, key string) int {
	ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
	defer cancel()
	floor := s.acknowledged(key)
	n, err := readCounter.Call(ctx, c.node, key, struct{}{})
	if err != nil || n < floor {
		s.errorf("view of key %s = %d, %v, want at least %d", key, n, err, floor)
	}
	s.count("views")
	return n
}

// get is like read for Kind.Get.
func (s *schedule) get(c caller, key string) int {
	ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
	defer cancel()
	floor := s.acknowledged(key)
	st, err := entity.Kind[scheduleState]{Name: readCounter.Kind}.Get(markGet(ctx), c.node, key)
	if err != nil || st.Counter.N < floor {
		s.errorf("Get of key %s = %d, %v, want at least %d", key, st.Counter.N, err, floor)
	}
	s.count("gets")
	return st.Counter.N
}

// deletedPrefix begins the keys of deleteKeys, which have no other caller.
const deletedPrefix = "deleted"

// deleteKeys keeps creating and deleting a few keys, and returns a function that stops it.
func (s *schedule) deleteKeys(c caller, seed uint64) (stop func()) {
	if s.model == initModel {
		return func() {}
	}
	first := 0
	return s.repeat(1, seed, func(r *rand.Rand, n int) {
		if !s.createAndDelete(c, fmt.Sprint(deletedPrefix, first+n%4), r) {
			first += 4 // a call may still commit, so the key's state is unknown
		}
	})
}

// createAndDelete gives a key a state and an alarm, and deletes it. The deletion must cancel the
// alarm and still send its own message. It reports false if a call has failed.
func (s *schedule) createAndDelete(c caller, key string, r *rand.Rand) bool {
	ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
	defer cancel()
	g := s.guarantees()
	heir := fmt.Sprint("k", r.IntN(scheduleKeys))
	create := scheduleRequest{ID: s.nextID(), To: heir, Alarm: time.Second}
	remove := scheduleRequest{ID: s.nextID(), To: heir}
	earliestAlarm := time.Now().Add(create.Alarm)
	s.update(func() { delete(s.deleted, key) })
	s.expect(create.alarmMessage(), expectation{key: heir, outcome: unknown, message: true})
	for _, step := range []struct {
		method  entity.Method[scheduleRequest, scheduleCounter]
		request scheduleRequest
	}{{addToCounter, create}, {deleteCounter, remove}} {
		got, err := step.method.Call(ctx, c.node, key, step.request)
		outcome := s.outcomeOf(ctx, g, key, step.request, byMethod, err)
		s.expect(step.request.message(), expectation{key: heir, outcome: outcome, message: true})
		if outcome != committed {
			return false
		}
		if got.N != 1 {
			s.errorf("%s of key %s, which was new or deleted, returned %d, want 1", step.method.Name, key, got.N)
		}
		elapse(time.Duration(r.IntN(100)) * time.Millisecond)
	}
	if time.Now().Before(earliestAlarm) {
		s.expect(create.alarmMessage(), expectation{key: heir, outcome: failed, message: true})
	}
	if n := s.get(c, key); n != 0 {
		s.errorf("Get of the deleted key %s = %d, want 0", key, n)
	}
	if n := s.read(c, key); n != 0 {
		s.errorf("view of the deleted key %s = %d, want 0", key, n)
	}
	s.update(func() { s.deleted[key] = true })
	s.count("deletions")
	return true
}

// watchKeys watches some counters, each of which must only grow. It returns a function that checks
// that the watches have caught up, and ends them.
func (s *schedule) watchKeys() (check func()) {
	if s.model == initModel {
		return func() {}
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	seen := make(map[string]int) // guarded by s.mu
	for i := range s.guarantees().watches {
		key := fmt.Sprint("k", i)
		last := s.acknowledged(key) - 1
		s.update(func() { seen[key] = last })
		wg.Go(func() {
			for n, err := range readCounter.Watch(ctx, s.client, key, struct{}{}) {
				if err != nil && ctx.Err() != nil {
					return
				}
				if err != nil || n <= last {
					s.errorf("watch of key %s yielded %d, %v after %d", key, n, err, last)
					return
				}
				last = n
				s.update(func() { seen[key] = n })
				s.count("watched-values")
			}
			s.errorf("watch of key %s ended without an error", key)
		})
	}
	return func() {
		defer wg.Wait()
		defer cancel()
		s.eventually(s.guarantees().watchLag, func() (err error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for key, n := range seen {
				if n != s.latest[key] {
					err = errors.Join(err, fmt.Errorf("watch of key %s shows %d, want %d", key, n, s.latest[key]))
				}
			}
			return err
		})
	}
}
