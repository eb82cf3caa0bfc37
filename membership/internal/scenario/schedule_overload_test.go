package scenario_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A third of the schedules of TestSchedules also end with an overload. These have no earlier steps.
func TestSchedulesOfOverloads(t *testing.T) {
	runSchedules(t, "overloads", testenv.Size[uint64](6, 40, 300), func(s *schedule, w *world) {
		if s.deploy(w) {
			s.checkOverload()
		}
	})
}

// busyServer is the name of an overloaded server, and of its pool. Each member handles busyRate calls per second.
const (
	busyServer = "busy"
	busyRate   = 50
)

// An overload describes the load on a pool of two members.
type overload struct {
	load    float64 // as a multiple of their capacity
	async   bool
	copies  int
	rollout bool // one member is replaced meanwhile
}

// An overloadLedger records the calls of an overload.
type overloadLedger struct {
	jobLedger // a job ends when its handler begins

	mu       sync.Mutex
	answered []time.Time
	refused  []int
}

// checkOverload draws an overload. It checks that the pool keeps its capacity, runs no call that it has refused, and recovers.
func (s *schedule) checkOverload() {
	if len(s.routing()) == 0 || s.t.Failed() {
		return
	}
	s.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 3 * time.Millisecond})
	o := overload{load: pick(s.dice, 2.0, 4.0), async: s.dice.IntN(2) == 0, copies: pick(s.dice, 1, 2), rollout: s.dice.IntN(2) == 0}
	s.note("overload %+v", o)

	calls := new(overloadLedger)
	staff := &staff{schedule: s, workload: workload{program: pick(s.dice, "service.Run", "service.Run with Leave")}, prefix: "o"}
	staff.adjust = func(c *service.Config) { c.Servers = map[string]initFunc{busyServer: o.server(calls)} }
	defer staff.close()
	hire := func() *process {
		p := staff.hire()
		s.ok("register", p.node.Load().Pool(busyServer).Register(s.Context()))
		return p
	}
	hire()
	leaving := hire()
	elapse(3 * time.Second)

	var requests sync.WaitGroup
	pool := pick(s.dice, s.routing()...).Pool(busyServer)
	offer := func(load float64, d time.Duration, mayFail bool) {
		for end := time.Now().Add(d); time.Now().Before(end); {
			requests.Go(func() { s.callBusy(pool, o.copies, calls, mayFail) })
			elapse(time.Duration(float64(time.Second) / (load * 2 * busyRate)))
		}
	}

	offer(o.load, 3*time.Second, true)
	if o.rollout {
		requests.Go(func() {
			staff.dismiss(leaving)
			hire()
		})
		offer(o.load, 5*time.Second, true)
	}
	offer(o.load, 2*time.Second, true)
	measured := time.Now()
	offer(o.load, 2*time.Second, true)
	if got := calls.answeredSince(measured); got < 2*2*busyRate*9/10 {
		s.Errorf("the pool has answered %d calls in 2 s, and has a capacity of %d", got, 2*2*busyRate)
	}

	offer(0.4, time.Second, true)
	offer(0.4, 2*time.Second, false)
	requests.Wait()
	s.checkRefusals(calls)
}

func (o overload) server(calls *overloadLedger) initFunc {
	const bound = 5
	return func(_ context.Context, s *genserver.Server) error {
		s.SetMaxAsync(bound)
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, id int) (bool, error) {
			calls.end(id)
			if !o.async {
				elapse(time.Second / busyRate)
				return true, nil
			}
			return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) { return true, pause(ctx, bound*time.Second/busyRate) })
		})
		return nil
	}
}

// callBusy makes one call, and records its result.
func (s *schedule) callBusy(pool *membership.Pool, copies int, calls *overloadLedger, mayFail bool) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	id := calls.begin()
	_, err := membership.CallPool[bool](ctx, pool, membership.KeyCall{Key: strconv.Itoa(id), Server: busyServer, Event: "work", Value: id, Copies: copies})

	calls.mu.Lock()
	defer calls.mu.Unlock()
	switch {
	case err == nil:
		calls.answered = append(calls.answered, time.Now())
	case !mayFail:
		s.Errorf("a call has failed after the overload: %v", err)
	case errors.Is(err, transport.ErrTimeout):
	case errors.Is(err, transport.ErrOverload) && transport.NotDelivered(err):
		calls.refused = append(calls.refused, id)
	default:
		s.Errorf("a call has failed with %v, want a timeout or a refusal", err)
	}
}

func (l *overloadLedger) answeredSince(t time.Time) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range l.answered {
		if at.After(t) {
			n++
		}
	}
	return n
}

func (s *schedule) checkRefusals(calls *overloadLedger) {
	if _, repeated := calls.count(); repeated > 0 || len(calls.refused) == 0 {
		s.Errorf("%d calls have run twice, and %d were refused", repeated, len(calls.refused))
	}
	for _, id := range calls.refused {
		if calls.ends[id] > 0 {
			s.Errorf("call %d has run, although it was refused", id)
		}
	}
}
