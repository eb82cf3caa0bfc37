package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A dependency decides how the Init of a child ends.
type dependency struct {
	delay atomic.Int64 // of each Init
	down  atomic.Bool  // Init then fails
	tries atomic.Int32
}

func (d *dependency) set(delay time.Duration, down bool) {
	d.delay.Store(int64(delay))
	d.down.Store(down)
	d.tries.Store(0)
}

// behind makes the Init of c wait for d.
func (d *dependency) behind(c genserver.Child) genserver.Child {
	init := c.Init
	c.Init = func(ctx context.Context, s *genserver.Server) error {
		d.tries.Add(1)
		select {
		case <-time.After(time.Duration(d.delay.Load())):
		case <-ctx.Done():
			return ctx.Err()
		}
		if d.down.Load() {
			return errors.New("the dependency is down")
		}
		return init(ctx, s)
	}
	return c
}

// dependent starts a supervisor with the children x, db and z, of which db has a dependency.
func dependent(w *world, g genserver.Group) (*family, *dependency, *genserver.Server) {
	f, d := &family{place: &place{w, w.nodes["a"], w.nodes["a"]}, fail: make(map[string]int)}, new(dependency)
	g.Children = []genserver.Child{f.child("x", 0), d.behind(f.child("db", 0)), f.child("z", 0)}
	s := f.start("sup", genserver.Supervise(g))
	f.expect("+x +db +z")
	return f, d, s
}

// queue casts n messages to a child, each of which takes a second.
func (f *family) queue(name string, n int) {
	f.t.Helper()
	for range n {
		want(f.t, cast(f.place, name, "hang", time.Second), nil)
	}
}

// expectRunning asks the supervisor which children run.
func (f *family) expectRunning(names ...string) {
	f.t.Helper()
	children, err := call[[]genserver.ChildStatus](f.place, "sup", "children", nil)
	var got []string
	for _, c := range children {
		if c.Running {
			got = append(got, c.Name)
		}
	}
	if err != nil || !slices.Equal(got, names) {
		f.t.Errorf("the running children are %q, %v, want %q", got, err, names)
	}
}

func TestSlowChildDoesNotBlockItsSupervisor(t *testing.T) {
	tests := map[string]struct {
		delay time.Duration
		down  bool
	}{
		"slow to fail":  {2 * time.Second, true},
		"slow to start": {time.Hour, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				f, d, s := dependent(w, genserver.Group{Intensity: 4})
				d.set(tt.delay, tt.down)
				f.crash("db")
				elapse(time.Minute)
				f.crash("z")
				f.expect("-db -z +z")
				f.expectRunning("x", "z")

				f.queue("x", 5)
				begin := time.Now()
				want(w.t, s.Stop(w.t.Context()), nil)
				if got := time.Since(begin); got != 5*time.Second {
					w.t.Errorf("Stop took %v, want the 5 s that x needs for its messages", got)
				}
				f.expect("-z -x")
			})
		})
	}
}

func TestChildThatIsSlowToEndDoesNotDelayItsSiblings(t *testing.T) {
	bubble(t, func(w *world) {
		f := &family{place: &place{w, w.nodes["a"], w.nodes["a"]}, fail: make(map[string]int)}
		x := genserver.Child{Name: "x", Shutdown: time.Hour, Init: func(ctx context.Context, s *genserver.Server) error {
			genserver.Handle(s, "crash", func(ctx context.Context, from genserver.From, _ any) (int, error) {
				return genserver.Async(ctx, from, func(context.Context) (int, error) { panic("as planned") })
			})
			s.OnStop(func(error) { elapse(time.Minute) })
			return nil
		}}
		s := f.start("sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{x, f.child("y", 0)}}))
		f.crash("x")
		settle()
		f.crash("y")
		f.expect("+y -y +y")
		f.expectRunning("y")
		elapse(time.Minute)
		f.expectRunning("x", "y")
		want(w.t, s.Stop(w.t.Context()), nil)
	})
}

// An Init may take ten times the shutdown limit, as long as nothing asks its child to shut down.
func TestSlowInitIsNotCutShort(t *testing.T) {
	for _, strategy := range []genserver.Strategy{genserver.OneForOne, genserver.OneForAll, genserver.RestForOne} {
		bubble(t, func(w *world) {
			f, d, _ := dependent(w, genserver.Group{Strategy: strategy})
			d.set(50*time.Second, false)
			f.crash("db")
			want(w.t, cast(f.place, "db", "count", nil), nil)
			elapse(25 * time.Second)
			if strategy == genserver.OneForOne {
				f.expectRunning("x", "z")
			} else {
				f.expectRunning("x")
			}
			elapse(26 * time.Second)
			if got, err := call[int](f.place, "db", "count", nil); got != 2 || err != nil || d.tries.Load() != 1 {
				w.t.Errorf("strategy %d: db counts %d, %v, after %d starts", strategy, got, err, d.tries.Load())
			}
		})
	}
}

func TestCrashOfADependencyOvertakesASlowInit(t *testing.T) {
	bubble(t, func(w *world) {
		f, d, _ := dependent(w, genserver.Group{Strategy: genserver.RestForOne})
		d.set(time.Hour, false)
		f.crash("db")
		f.expect("-db -z")
		d.set(0, false)
		f.crash("x")
		elapse(6 * time.Second)
		f.expect("-x +x +db +z")
	})
}

func TestSiblingIsRestartedDuringTheFirstStart(t *testing.T) {
	bubble(t, func(w *world) {
		f, d := &family{place: &place{w, w.nodes["a"], w.nodes["a"]}, fail: make(map[string]int)}, new(dependency)
		d.set(time.Minute, false)
		time.AfterFunc(time.Second, func() { f.crash("x") })
		f.start("sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{f.child("x", 0), d.behind(f.child("db", 0))}}))
		f.expect("+x -x +x +db")
	})
}

// Stop must not lose the messages of a child whose restart can still succeed.
func TestStopFinishesRestarts(t *testing.T) {
	tests := map[string]struct {
		backoff time.Duration
		queued  int
		does    string
		took    time.Duration
	}{
		"in flight":             {0, 2, "-db -z +db +z -z -db -x", 4 * time.Second},
		"delayed with messages": {time.Hour, 2, "-db -z +db +z -z -db -x", 4 * time.Second},
		"delayed without":       {time.Hour, 0, "-db -z -x", 0},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				f, d, s := dependent(w, genserver.Group{Strategy: genserver.RestForOne, Backoff: transport.Backoff{Min: tt.backoff}})
				d.set(2*time.Second, false)
				begin := time.Now()
				f.crash("db")
				settle()
				f.queue("z", tt.queued)
				want(w.t, s.Stop(w.t.Context()), nil)
				if got := time.Since(begin).Round(time.Second); got != tt.took {
					w.t.Errorf("Stop took %v, want %v", got, tt.took)
				}
				f.expect(tt.does)
			})
		})
	}
}

func TestBackoffWaitsOutAnOutage(t *testing.T) {
	for _, strategy := range []genserver.Strategy{genserver.OneForOne, genserver.OneForAll, genserver.RestForOne} {
		for _, failsAfter := range []time.Duration{0, 10 * time.Second} {
			t.Run(fmt.Sprint(strategy, "/", failsAfter), func(t *testing.T) {
				bubble(t, func(w *world) {
					f, d, s := dependent(w, genserver.Group{Strategy: strategy, Backoff: transport.Backoff{Max: time.Minute}})
					d.set(failsAfter, true)
					f.crash("db")
					want(w.t, cast(f.place, "db", "count", nil), nil)
					elapse(time.Hour)
					// Ten attempts reach the limit, and each further one waits for 30 to 60 s.
					if got := d.tries.Load(); got < 55 || got > 130 || s.Err() != nil {
						w.t.Errorf("got %d attempts in an hour, and the error %v", got, s.Err())
					}
					d.set(0, false)
					elapse(90 * time.Second)
					if got, err := call[int](f.place, "db", "count", nil); got != 2 || err != nil {
						w.t.Errorf("db counts %d, %v", got, err)
					}

					f.crash("db") // it has run for Period, so the delay is short again
					elapse(100 * time.Millisecond)
					settle()
					f.expectRunning("x", "db", "z")
				})
			})
		}
	}
}

func TestIntensityAppliesWithBackoff(t *testing.T) {
	bubble(t, func(w *world) {
		f, d, s := dependent(w, genserver.Group{Intensity: 5, Period: time.Hour, Backoff: transport.Backoff{Min: time.Second}})
		d.set(0, true)
		f.crash("db")
		<-s.Done()
		want(w.t, s.Err(), genserver.ErrGaveUp)
		if got := d.tries.Load(); got != 5 {
			w.t.Errorf("got %d attempts, want 5", got)
		}
	})
}

func TestTransientChildThatIsKilledDuringItsBackoffStaysDown(t *testing.T) {
	bubble(t, func(w *world) {
		f := &family{place: &place{w, w.nodes["a"], w.nodes["a"]}, fail: make(map[string]int)}
		servers := make(chan *genserver.Server, 2)
		x := f.waiter("x", genserver.Transient, nil, servers)
		f.start("sup", genserver.Supervise(genserver.Group{Backoff: transport.Backoff{Min: time.Minute}, Children: []genserver.Child{x}}))
		f.crash("x")
		settle()
		(<-servers).Kill()
		elapse(time.Hour)
		f.expect("+x -x")
	})
}

// A child serves as soon as its Init returns, which is before the supervisor has the result of the start.
func TestChildThatServesIsReportedRunning(t *testing.T) {
	const restarts = 300
	bubble(t, func(w *world) {
		f := &family{place: &place{w, w.nodes["a"], w.nodes["a"]}, fail: make(map[string]int)}
		x := genserver.Child{Name: "x", Init: func(ctx context.Context, s *genserver.Server) error {
			genserver.Handle(s, "ask", func(ctx context.Context, _ genserver.From, _ any) ([]genserver.ChildStatus, error) {
				return genserver.Call[[]genserver.ChildStatus](ctx, w.nodes["a"], "sup", "children", nil)
			})
			elapse(time.Millisecond) // so that the next request is waiting
			return f.child("x", 0).Init(ctx, s)
		}}
		f.start("sup", genserver.Supervise(genserver.Group{Intensity: restarts, Children: []genserver.Child{x}}))
		for i := range restarts {
			f.crash("x")
			children, err := call[[]genserver.ChildStatus](f.place, "x", "ask", nil)
			if err != nil || !children[0].Running {
				w.t.Fatalf("after restart %d, the child itself gets the status %+v, %v", i+1, children, err)
			}
		}
	})
}
