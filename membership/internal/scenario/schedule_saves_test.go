package scenario_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A third of the schedules of TestSchedules also end with this step. These have no earlier ones.
func TestSchedulesOfSaves(t *testing.T) {
	runSchedules(t, "stops", testenv.Size[uint64](4, 150, 1000), func(s *schedule, w *world) {
		if s.deploy(w) {
			s.checkSaves()
		}
	})
}

// A saver describes a service in no pool. Its jobs are the Async functions of casts, and save their results in store.
type saver struct {
	supervised bool
	jobs       int
	longest    time.Duration // of the jobs

	// A goroutine casts to a server meanwhile.
	target   string
	handler  time.Duration
	load     float64 // relative to that server's capacity
	sender   string  // the context of the goroutine
	bounded  bool    // the server handles those casts in Async functions, two at a time
	slowTick bool    // one handler takes much longer than the others
}

// checkSaves stops a drawn saver. It must save every result, and handle every cast that it has accepted.
func (s *schedule) checkSaves() {
	if len(s.routing()) == 0 || s.t.Failed() {
		return
	}
	const ms = time.Millisecond
	program := saver{
		supervised: s.dice.IntN(2) == 0, jobs: 1 + s.dice.IntN(10), longest: pick(s.dice, 300*ms, 2*time.Second, 6*time.Second),
		target: pick(s.dice, storeServer, pollerServer), handler: pick(s.dice, 11*ms, 53*ms, 103*ms), load: pick(s.dice, 0.5, 1.2, 2, 10),
		sender: pick(s.dice, "Background", "traced", "init", "timer"), bounded: s.dice.IntN(4) == 0, slowTick: s.dice.IntN(4) == 0,
	}
	if program.target == storeServer { // a job must not wait behind the goroutine's casts for longer than it may
		program.load = min(program.load, 1.2)
	}
	s.note("saver %+v", program)

	staff := &staff{schedule: s, program: "service.Run with Leave"}
	var results, casts jobLedger
	contexts := make(chan context.Context, 1)
	p := &process{id: "saver"}
	node := membership.Config{
		ID: p.id, Addr: p.id + ":7022", Insecure: true, Network: s.Network().Host(p.id),
		Logger: slog.New(slog.NewTextHandler(&p.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	stop := staff.runService(p, node, program.servers(&results, &casts, contexts))
	k := p.node.Load().Kernel()

	for range program.jobs {
		job := timedJob{ID: results.begin(), Time: time.Duration(s.dice.Int64N(int64(program.longest)))}
		s.ok("cast", genserver.Cast(context.Background(), k, frontServer, "job", job))
	}

	sending, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		ctx := <-contexts
		for pause(sending, time.Duration(float64(program.handler)/program.load)) == nil {
			if id := casts.begin(); genserver.Cast(ctx, k, program.target, "work", id) != nil {
				casts.end(id) // its sender knows
			}
		}
	}()

	elapse(time.Duration(s.dice.Int64N(int64(200 * ms))))
	err := stop()
	cancel()
	<-done

	lostResults, _ := results.count()
	lostCasts, _ := casts.count()
	if err != nil || lostResults+lostCasts > 0 {
		s.Errorf("the stop has returned %v, and lost %d results and %d casts:\n%s", err, lostResults, lostCasts, &p.warnings)
	}
}

type timedJob struct {
	ID   int
	Time time.Duration
}

// servers returns the servers of the program. One of them sends the context of the goroutine.
func (p saver) servers(results, casts *jobLedger, contexts chan<- context.Context) map[string]initFunc {
	front := func(ctx context.Context, s *genserver.Server) error {
		genserver.Handle(s, "job", func(ctx context.Context, from genserver.From, j timedJob) (bool, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
				if err := pause(ctx, j.Time); err != nil {
					return false, err
				}
				return genserver.Call[bool](ctx, s.Kernel(), storeServer, "save", j.ID)
			})
		})
		genserver.Handle(s, "tick", func(ctx context.Context, _ genserver.From, _ struct{}) (bool, error) {
			contexts <- ctx
			return true, nil
		})

		switch p.sender {
		case "Background":
			contexts <- context.Background()
		case "traced":
			contexts <- genserver.WithTrace(context.Background(), map[string]string{"id": "1"})
		case "init":
			contexts <- ctx
		case "timer":
			s.SendAfter(0, "tick", struct{}{})
		}
		return nil
	}

	worker := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "save", func(_ context.Context, _ genserver.From, id int) (bool, error) {
			results.end(id)
			return true, nil
		})
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, id int) (bool, error) {
			if !p.bounded {
				elapse(p.handler)
				casts.end(id)
				return true, nil
			}
			return genserver.Async(ctx, from, func(context.Context) (bool, error) {
				elapse(2 * p.handler)
				casts.end(id)
				return true, nil
			})
		})
		genserver.Handle(s, "tick", func(context.Context, genserver.From, struct{}) (bool, error) {
			elapse(5 * p.handler)
			return true, nil
		})

		s.SetMaxAsync(2)
		if p.slowTick {
			s.SendAfter(150*time.Millisecond, "tick", struct{}{})
		}
		return nil
	}

	if !p.supervised {
		return map[string]initFunc{frontServer: front, storeServer: worker, pollerServer: worker}
	}
	children := []genserver.Child{{Name: pollerServer, Init: worker}, {Name: storeServer, Init: worker}, {Name: frontServer, Init: front}}
	return map[string]initFunc{"root": genserver.Supervise(genserver.Group{Children: children})}
}
