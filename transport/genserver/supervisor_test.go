package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A family is a group of children whose starts and stops are logged.
type family struct {
	*place
	log log[string]

	mu   sync.Mutex
	fail map[string]int // number of upcoming init calls that fail, per child
}

func (f *family) failing(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fail[name]--
	return f.fail[name] >= 0
}

// child returns a child that counts calls, and that crashes, stops or hangs on request.
func (f *family) child(name string, restart genserver.Restart) genserver.Child {
	return genserver.Child{Name: name, Restart: restart, Init: func(_ context.Context, s *genserver.Server) error {
		if f.failing(name) {
			return errors.New("not today")
		}
		f.log.add("+" + name)
		s.OnStop(func(error) { f.log.add("-" + name) })
		n := 0
		genserver.Handle(s, "count", func(context.Context, genserver.From, any) (int, error) {
			n++
			return n, nil
		})
		genserver.Handle(s, "crash", func(_ context.Context, _ genserver.From, d time.Duration) (int, error) {
			elapse(d)
			panic("as planned")
		})
		genserver.Handle(s, "stop", func(ctx context.Context, _ genserver.From, _ any) (bool, error) { return true, s.Stop(ctx) })
		genserver.Handle(s, "hang", func(ctx context.Context, _ genserver.From, d time.Duration) (bool, error) {
			elapse(d)
			return true, nil
		})
		return nil
	}}
}

// supervised starts a supervisor with the children x, y and z, and clears their starts from the log.
func supervised(p *place, g genserver.Group, restarts ...genserver.Restart) (*family, *genserver.Server) {
	p.t.Helper()
	f := &family{place: p, fail: make(map[string]int)}
	for i, name := range []string{"x", "y", "z"} {
		restart := genserver.Permanent
		if i < len(restarts) {
			restart = restarts[i]
		}
		g.Children = append(g.Children, f.child(name, restart))
	}
	s := p.start("sup", genserver.Supervise(g))
	f.expect("+x +y +z")
	return f, s
}

// expect compares the log with want, and clears it. An entry +x is a start of x, and -x is a stop.
func (f *family) expect(want string) {
	f.t.Helper()
	f.log.list()
	f.log.mu.Lock()
	defer f.log.mu.Unlock()
	if got := strings.Join(f.log.all, " "); got != want {
		f.t.Errorf("children did %q, want %q", got, want)
	}
	f.log.all = nil
}

func (f *family) crash(name string) {
	f.t.Helper()
	_, err := call[int](f.place, name, "crash", time.Duration(0))
	want(f.t, err, transport.ErrCrashed)
}

func TestStrategies(t *testing.T) {
	for strategy, does := range map[genserver.Strategy]string{
		genserver.OneForOne:  "-y +y",
		genserver.OneForAll:  "-y -z -x +x +y +z",
		genserver.RestForOne: "-y -z +y +z",
	} {
		everywhere(t, func(p *place) {
			f, s := supervised(p, genserver.Group{Strategy: strategy})
			for _, name := range []string{"x", "y", "z"} {
				for range 2 {
					if _, err := call[int](p, name, "count", nil); err != nil {
						p.t.Fatal(err)
					}
				}
			}
			f.crash("y")
			f.expect(does)
			for _, name := range []string{"x", "y", "z"} {
				n := 3
				if strings.Contains(does, "+"+name) {
					n = 1 // the restart reset its state
				}
				if got, err := call[int](p, name, "count", nil); got != n || err != nil {
					p.t.Errorf("strategy %d: %s counts %d, %v, want %d", strategy, name, got, err, n)
				}
			}
			if err := s.Stop(p.t.Context()); err != nil {
				p.t.Fatal(err)
			}
			f.expect("-z -y -x")
			_, err := call[int](p, "x", "count", nil)
			want(p.t, err, transport.ErrNoServer)
		})
	}
}

func TestRestartRules(t *testing.T) {
	everywhere(t, func(p *place) {
		f, _ := supervised(p, genserver.Group{Intensity: 100}, genserver.Permanent, genserver.Transient, genserver.Temporary)
		f.crash("x")
		f.expect("-x +x")
		f.crash("y")
		f.expect("-y +y")
		f.crash("z")
		f.expect("-z")
		for _, name := range []string{"x", "y"} {
			if _, err := call[bool](p, name, "stop", nil); err != nil {
				p.t.Fatal(err)
			}
			settle()
		}
		f.expect("-x +x -y")
		for name, target := range map[string]error{"x": nil, "y": transport.ErrNoServer, "z": transport.ErrNoServer} {
			_, err := call[int](p, name, "count", nil)
			want(p.t, err, target)
		}
		got, err := call[[]genserver.ChildStatus](p, "sup", "children", nil)
		if want := []genserver.ChildStatus{{"x", true, 2}, {"y", false, 1}, {"z", false, 0}}; err != nil || !slices.Equal(got, want) {
			p.t.Errorf("children are %+v, %v, want %+v", got, err, want)
		}
		start(p.world, p.there, "z", nothing) // the name is free
	})
}

func TestTemporaryChildrenEndWithTheGroup(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		f, _ := supervised(p, genserver.Group{Strategy: genserver.OneForAll}, genserver.Permanent, genserver.Permanent, genserver.Temporary)
		f.crash("x")
		f.expect("-x -z -y +x +y")
		got, err := call[[]genserver.ChildStatus](p, "sup", "children", nil)
		if want := []genserver.ChildStatus{{"x", true, 1}, {"y", true, 1}, {"z", false, 0}}; err != nil || !slices.Equal(got, want) {
			w.t.Errorf("children are %+v, %v, want %+v", got, err, want)
		}
	})
}

// Queued messages must survive a crash and restart. The message that caused the crash is not retried.
func TestMessagesSurviveARestart(t *testing.T) {
	for _, strategy := range []genserver.Strategy{genserver.OneForOne, genserver.OneForAll} {
		everywhere(t, func(p *place) {
			f, _ := supervised(p, genserver.Group{Strategy: strategy})
			crash := func() {
				if err := cast(p, "y", "crash", time.Second); err != nil {
					p.t.Fatal(err)
				}
			}
			crash()
			settle()
			for range 5 {
				if err := cast(p, "y", "count", nil); err != nil {
					p.t.Fatal(err)
				}
			}
			start := time.Now()
			if got, err := call[int](p, "y", "count", nil); got != 6 || err != nil {
				p.t.Errorf("it counts %d, %v", got, err)
			}
			if d := time.Since(start); d > 1100*time.Millisecond {
				p.t.Errorf("the call took %v", d)
			}
			if strategy == genserver.OneForOne {
				f.expect("-y +y")
			}
		})
	}
}

func TestSupervisorsGiveUp(t *testing.T) {
	everywhere(t, func(p *place) {
		f, s := supervised(p, genserver.Group{Intensity: 2, Period: time.Minute})
		var downs log[genserver.Down]
		genserver.Monitor(p.here, p.ref("sup"), downs.add)
		f.crash("x")
		elapse(59 * time.Second)
		f.crash("y")
		f.expect("-x +x -y +y")
		elapse(2 * time.Second) // the first crash is older than the period
		f.crash("x")
		f.expect("-x +x")
		f.crash("z")
		<-s.Done()
		f.expect("-z -y -x")
		want(p.t, s.Err(), genserver.ErrGaveUp)
		if got := downs.list(); len(got) != 1 || !errors.Is(got[0].Err, genserver.ErrGaveUp) {
			p.t.Errorf("monitors of the supervisor were told %v", got)
		}
		for _, name := range []string{"x", "y", "z", "sup"} {
			_, err := call[int](p, name, "count", nil)
			want(p.t, err, transport.ErrNoServer)
		}
	})
}

// A pause does not carry over to the next incarnation.
func TestPausedChildRestartsUnpaused(t *testing.T) {
	everywhere(t, func(p *place) {
		f := &family{place: p, fail: make(map[string]int)}
		var first *genserver.Server
		y := f.child("y", 0)
		init := y.Init
		y.Init = func(ctx context.Context, s *genserver.Server) error {
			if first == nil {
				first = s
			}
			return init(ctx, s)
		}
		p.start("sup", genserver.Supervise(genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{f.child("x", 0), y}}))
		first.Pause()
		if err := cast(p, "y", "count", nil); err != nil {
			p.t.Fatal(err)
		}
		settle()
		f.crash("x")
		if got, err := call[int](p, "y", "count", nil); got != 2 || err != nil {
			p.t.Errorf("it counts %d, %v", got, err)
		}
		first.Pause() // has no effect: this incarnation has ended
		if got, err := call[int](p, "y", "count", nil); got != 3 || err != nil {
			p.t.Errorf("it counts %d, %v", got, err)
		}
	})
}

func TestNoRestartsAtAll(t *testing.T) {
	bubble(t, func(w *world) {
		f, s := supervised(&place{w, w.nodes["a"], w.nodes["a"]}, genserver.Group{Intensity: -1})
		f.crash("x")
		<-s.Done()
		f.expect("-x -z -y")
	})
}

// An init that fails at a restart counts as a crash: it is tried again until the
// supervisor gives up.
func TestInitThatFailsAtARestartIsTriedAgain(t *testing.T) {
	for fails, does := range map[int]string{1: "-y -z +y +z", 5: "-y -z -x"} {
		everywhere(t, func(p *place) {
			f, s := supervised(p, genserver.Group{Strategy: genserver.RestForOne})
			f.mu.Lock()
			f.fail["y"] = fails
			f.mu.Unlock()
			f.crash("y")
			f.expect(does)
			if fails > 1 {
				<-s.Done()
				return
			}
			if got, err := call[int](p, "y", "count", nil); got != 1 || err != nil {
				p.t.Errorf("it counts %d, %v", got, err)
			}
		})
	}
}

// A crowded kernel fails registrations with ErrNameTaken.
type crowded struct {
	genserver.Kernel
	taken atomic.Int32 // number of upcoming registrations that fail
}

func (k *crowded) Register(name string, s transport.Service) error {
	if k.taken.Add(-1) >= 0 {
		return transport.ErrNameTaken
	}
	return k.Kernel.Register(name, s)
}

// A stopped child's name is free until its restart, so another server may take it meanwhile.
func TestAChildWhoseNameIsTakenIsTriedAgain(t *testing.T) {
	for taken, does := range map[int32]string{1: "-y +y", 5: "-y -z -x"} {
		bubble(t, func(w *world) {
			k := &crowded{Kernel: w.nodes["a"]}
			f, s := supervised(&place{w, k, k}, genserver.Group{})
			k.taken.Store(taken)
			if _, err := call[bool](f.place, "y", "stop", nil); err != nil {
				w.t.Fatal(err)
			}
			f.expect(does)
			if taken > 1 {
				<-s.Done()
				want(w.t, s.Err(), genserver.ErrGaveUp)
			}
		})
	}
}

func TestAChildThatDoesNotStartStopsTheOthers(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		f := &family{place: p, fail: map[string]int{"z": 1}}
		g := genserver.Group{Children: []genserver.Child{f.child("x", 0), f.child("y", 0), f.child("z", 0)}}
		_, err := genserver.Start(p.here, "sup", genserver.Supervise(g))
		if err == nil || !strings.Contains(err.Error(), `"z"`) || !strings.Contains(err.Error(), "not today") {
			p.t.Errorf("error is %v", err)
		}
		f.expect("+x +y -y -x")
		start(w, p.here, "sup", genserver.Supervise(g)) // all names are free
		f.expect("+x +y +z")
	})
}

func TestSupervisorsOfSupervisors(t *testing.T) {
	everywhere(t, func(p *place) {
		f := &family{place: p, fail: make(map[string]int)}
		inner := genserver.Group{Intensity: 1, Period: time.Minute, Children: []genserver.Child{f.child("x", 0), f.child("y", 0)}}
		outer := genserver.Group{Intensity: 1, Period: time.Minute, Strategy: genserver.RestForOne, Children: []genserver.Child{
			f.child("w", 0), {Name: "inner", Init: genserver.Supervise(inner)}, f.child("z", 0),
		}}
		s := p.start("outer", genserver.Supervise(outer))
		f.expect("+w +x +y +z")
		f.crash("x")
		f.expect("-x +x")
		f.crash("x") // exceeds inner's intensity, so outer restarts inner
		f.expect("-x -y -z +x +y +z")
		if got, err := call[int](p, "x", "count", nil); got != 1 || err != nil {
			p.t.Errorf("x counts %d, %v", got, err)
		}
		f.crash("y")
		f.expect("-y +y")
		f.crash("y") // exceeds outer's intensity too
		<-s.Done()
		f.expect("-y -x -z -w")
		want(p.t, s.Err(), genserver.ErrGaveUp)
	})
}

// A restarted server can be stopped, even if a deferred call was open when its previous incarnation ended.
func TestRestartedServerCanBeStopped(t *testing.T) {
	for name, how := range map[string]func(f *family){
		"crash":   func(f *family) { cast(f.place, "w", "crash", nil) },
		"sibling": func(f *family) { f.crash("x") },
	} {
		everywhere(t, func(p *place) {
			f := &family{place: p, fail: make(map[string]int)}
			servers := make(chan *genserver.Server, 3)
			w := genserver.Child{Name: "w", Init: func(_ context.Context, s *genserver.Server) error {
				servers <- s
				genserver.Handle(s, "later", func(context.Context, genserver.From, any) (int, error) { return 0, genserver.Later })
				genserver.Handle(s, "crash", func(context.Context, genserver.From, any) (int, error) { panic("as planned") })
				genserver.Handle(s, "wait", func(context.Context, genserver.From, any) (int, error) {
					elapse(time.Second)
					return 0, nil
				})
				return nil
			}}
			p.start("sup", genserver.Supervise(genserver.Group{
				Strategy: genserver.OneForAll, Children: []genserver.Child{w, f.child("x", genserver.Permanent)},
			}))
			s := <-servers
			s.Pause()
			end := make(chan error, 1)
			go func() {
				_, err := call[int](p, "w", "later", nil)
				end <- err
			}()
			settle()
			if name == "sibling" {
				cast(p, "w", "wait", nil)
				settle()
				s.Resume()
				settle() // "later" has been handled, and "wait" is running
				how(f)
			} else {
				how(f)
				settle()
				s.Resume()
			}
			if err := <-end; !errors.Is(err, transport.ErrCrashed) && !errors.Is(err, transport.ErrStopped) {
				p.t.Errorf("%s: the call ended with %v", name, err)
			}
			ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
			defer cancel()
			if err := (<-servers).Stop(ctx); err != nil {
				p.t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestChildrenThatHangAreKilled(t *testing.T) {
	for how, does := range map[string]string{"stop": "-z -x", "restart": "-x -z +x +y +z"} {
		everywhere(t, func(p *place) {
			f, s := supervised(p, genserver.Group{Strategy: genserver.OneForAll})
			end := make(chan error, 1)
			go func() {
				_, err := genserver.Call[bool](p.t.Context(), p.here, p.ref("y"), "hang", time.Minute)
				end <- err
			}()
			settle()
			ctx, cancel := context.WithTimeout(p.t.Context(), 30*time.Second)
			defer cancel()
			begin := time.Now()
			if how == "stop" {
				if err := s.Stop(ctx); err != nil {
					p.t.Error(err)
				}
				took(p.t, begin, 5*time.Second)
			} else {
				f.crash("x")
				elapse(6 * time.Second)
			}
			f.expect(does)
			if err := <-end; !errors.Is(err, transport.ErrStopped) && !errors.Is(err, transport.ErrTimeout) {
				p.t.Errorf("%s: the call of the child that hangs ended with %v", how, err)
			}
			elapse(2 * time.Minute)
			f.expect("-y") // late, as its handler returned late
		})
	}
}

// Stop must leave a crashed child to its supervisor. Otherwise the messages queued for the next incarnation would be lost.
func TestStopAfterACrashLosesNothing(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		f := &family{place: p, fail: make(map[string]int)}
		servers := make(chan *genserver.Server, 2)
		x := f.child("x", genserver.Permanent)
		init := x.Init
		x.Init = func(ctx context.Context, s *genserver.Server) error {
			servers <- s
			s.OnStop(func(reason error) {
				if errors.Is(reason, transport.ErrCrashed) {
					elapse(time.Second)
				}
			})
			return init(ctx, s)
		}
		p.start("sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{x}}))
		f.crash("x")
		if err := cast(p, "x", "count", nil); err != nil {
			w.t.Fatal(err)
		}
		begin := time.Now()
		want(w.t, (<-servers).Stop(w.t.Context()), nil)
		took(w.t, begin, 0)
		if got, err := call[int](p, "x", "count", nil); got != 2 || err != nil {
			w.t.Errorf("the next incarnation counts %d, %v", got, err)
		}
	})
}

// A child that crashes while its supervisor is stopping it must terminate, without waiting for a restart decision.
func TestChildrenThatCrashWhileTheyStop(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		f, _ := supervised(p, genserver.Group{Strategy: genserver.OneForAll}, genserver.Permanent, genserver.Permanent, genserver.Temporary)
		if err := cast(p, "z", "crash", time.Second); err != nil {
			w.t.Fatal(err)
		}
		settle()
		f.crash("x")
		elapse(time.Second)
		f.expect("-x -z -y +x +y")
	})
}

// A supervisor that is restarting a group must not keep waiting for a child that is killed meanwhile.
func TestChildKilledDuringGroupRestart(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		f := &family{place: p, fail: make(map[string]int)}
		servers := make(chan *genserver.Server, 2)
		x, y := f.child("x", genserver.Permanent), f.child("y", genserver.Permanent)
		init := y.Init
		y.Init = func(ctx context.Context, s *genserver.Server) error {
			servers <- s
			genserver.Handle(s, "wait", func(ctx context.Context, _ genserver.From, _ any) (bool, error) {
				<-ctx.Done()
				return true, nil
			})
			return init(ctx, s)
		}
		p.start("sup", genserver.Supervise(genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{x, y}}))
		if err := cast(p, "y", "wait", nil); err != nil {
			w.t.Fatal(err)
		}
		settle()
		f.crash("x")
		settle()
		(<-servers).Kill()
		settle()
		f.expect("+x +y -x -y +x +y")
	})
}

// A child may be stopped around a group restart. If Stop comes first, the child drains its mailbox, and is not restarted if it is
// Transient. If Stop comes second, the next incarnation handles the queued messages.
func TestChildStoppedDuringGroupRestart(t *testing.T) {
	for _, tt := range []struct {
		first   bool // y is stopped before x crashes
		restart genserver.Restart
		does    string
	}{
		{true, genserver.Permanent, "+x +y -x waited waited -y +x +y"},
		{true, genserver.Transient, "+x +y -x waited waited -y +x"},
		{false, genserver.Permanent, "+x +y -x waited -y +x +y waited"},
	} {
		bubble(t, func(w *world) {
			p := &place{w, w.nodes["a"], w.nodes["a"]}
			f := &family{place: p, fail: make(map[string]int)}
			gate, servers := make(chan struct{}), make(chan *genserver.Server, 2)
			x, y := f.child("x", genserver.Permanent), f.waiter("y", tt.restart, gate, servers)
			p.start("sup", genserver.Supervise(genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{x, y}}))
			for range 2 {
				if err := cast(p, "y", "wait", nil); err != nil {
					w.t.Fatal(err)
				}
			}
			settle()
			stop := func() {
				go (<-servers).Stop(w.t.Context())
				settle()
			}
			if tt.first {
				stop()
			}
			f.crash("x")
			settle()
			if !tt.first {
				stop()
			}
			close(gate)
			settle()
			f.expect(tt.does)
		})
	}
}

// An incarnation's OnStop function may outlast its shutdown timeout. When it finally returns, that must not terminate the next
// incarnation, even if that one or the supervisor is being stopped.
func TestIncarnationsThatEndLate(t *testing.T) {
	for name, crash := range map[string]bool{"halted": false, "crashed": true} {
		for _, stopped := range []string{"y", "sup"} {
			bubble(t, func(w *world) {
				p := &place{w, w.nodes["a"], w.nodes["a"]}
				f := &family{place: p, fail: make(map[string]int)}
				gate, servers := make(chan struct{}), make(chan *genserver.Server, 2)
				x, y := f.child("x", genserver.Permanent), f.waiter("y", genserver.Permanent, gate, servers)
				init, first := y.Init, true
				y.Shutdown = 5 * time.Second
				y.Init = func(ctx context.Context, s *genserver.Server) error {
					if first {
						s.OnStop(func(error) { elapse(8 * time.Second) })
						first = false
					}
					return init(ctx, s)
				}
				sup := p.start("sup", genserver.Supervise(genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{x, y}}))
				if crash {
					f.crash("y")
				}
				f.crash("x")
				elapse(6 * time.Second)
				for range 3 {
					if err := cast(p, "y", "wait", nil); err != nil {
						w.t.Fatal(err)
					}
				}
				<-servers
				go map[string]*genserver.Server{"y": <-servers, "sup": sup}[stopped].Stop(w.t.Context())
				elapse(4 * time.Second)
				close(gate)
				settle()
				if f.log.list(); strings.Count(strings.Join(f.log.all, " "), "waited") != 3 {
					w.t.Errorf("%s, and %s is stopped: children did %q, want three that waited", name, stopped, f.log.all)
				}
			})
		}
	}
}

// waiter returns a child with an additional "wait" handler that blocks on gate. Each incarnation sends its Server to servers.
func (f *family) waiter(name string, restart genserver.Restart, gate <-chan struct{}, servers chan<- *genserver.Server) genserver.Child {
	c := f.child(name, restart)
	init := c.Init
	c.Init = func(ctx context.Context, s *genserver.Server) error {
		servers <- s
		genserver.Handle(s, "wait", func(context.Context, genserver.From, any) (bool, error) {
			<-gate
			f.log.add("waited")
			return true, nil
		})
		return init(ctx, s)
	}
	return c
}

// During a group restart, a handler may be blocked in Stop of a sibling that the supervisor halts first.
func TestChildStopsSiblingDuringGroupRestart(t *testing.T) {
	for _, late := range []bool{false, true} { // whether y exceeds its shutdown timeout
		bubble(t, func(w *world) { stopEachOther(w, late) })
	}
}

func stopEachOther(w *world, late bool) {
	p := &place{w, w.nodes["a"], w.nodes["a"]}
	f := &family{place: p, fail: make(map[string]int)}
	gate, servers := make(chan struct{}), make(chan *genserver.Server, 2)
	x, y, z := f.child("x", genserver.Permanent), f.waiter("y", genserver.Permanent, gate, servers), f.child("z", genserver.Permanent)
	init := x.Init
	x.Shutdown = time.Hour
	x.Init = func(ctx context.Context, s *genserver.Server) error {
		genserver.Handle(s, "stop y", func(ctx context.Context, _ genserver.From, _ any) (bool, error) {
			return true, (<-servers).Stop(context.WithoutCancel(ctx))
		})
		return init(ctx, s)
	}
	p.start("sup", genserver.Supervise(genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{x, y, z}}))
	for _, m := range []struct{ server, event string }{{"y", "wait"}, {"x", "stop y"}} {
		if err := cast(p, m.server, m.event, nil); err != nil {
			w.t.Fatal(err)
		}
		settle() // y must be busy before it is stopped
	}
	f.crash("z")
	settle()
	does := "+x +y +z -z waited -y -x +x +y +z"
	if late {
		elapse(10 * time.Second)
		does = "+x +y +z -z -x +x +y +z waited -y"
	}
	close(gate)
	settle()
	f.expect(does)
}

// A supervisor stops its children in sequence, each with its own timeout. By default, its parent must wait for the sum of those
// timeouts.
func TestNestedSupervisorWithHungChildren(t *testing.T) {
	for shutdown, took := range map[time.Duration]time.Duration{0: 10 * time.Second, 3 * time.Second: 3 * time.Second} {
		for _, how := range []string{"restart", "stop", "kill"} {
			everywhere(t, func(p *place) {
				f := &family{place: p, fail: make(map[string]int)}
				inner := genserver.Group{Children: []genserver.Child{f.child("x", 0), f.child("y", 0)}}
				outer := genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{
					{Name: "inner", Init: genserver.Supervise(inner), Shutdown: shutdown}, f.child("z", 0),
				}}
				s := p.start("outer", genserver.Supervise(outer))
				f.expect("+x +y +z")
				for i, name := range []string{"y", "x"} {
					if err := cast(p, name, "hang", time.Minute+time.Duration(i)*time.Second); err != nil {
						p.t.Fatal(err)
					}
				}
				settle()
				begin := time.Now()
				switch how {
				case "restart":
					f.crash("z")
					elapse(took - 2*time.Millisecond)
					f.expect("-z")
					elapse(5 * time.Millisecond)
					f.expect("+x +y +z")
					for _, name := range []string{"x", "y", "z"} {
						if got, err := call[int](p, name, "count", nil); got != 1 || err != nil {
							p.t.Errorf("%s counts %d, %v", name, got, err)
						}
					}
				case "stop":
					if err := s.Stop(p.t.Context()); err != nil {
						p.t.Error(err)
					}
					if d := time.Since(begin); d < took || d > took+time.Millisecond {
						p.t.Errorf("it took %v, want %v", d, took)
					}
					f.expect("-z")
				case "kill":
					s.Kill()
					f.expect("-z")
					if d := time.Since(begin); d > 10*time.Millisecond {
						p.t.Errorf("it took %v", d)
					}
				}
				if how != "restart" {
					for _, name := range []string{"x", "y", "z", "inner", "outer"} {
						_, err := call[int](p, name, "count", nil)
						want(p.t, err, transport.ErrNoServer)
					}
				}
				elapse(2 * time.Minute)
				f.expect("-y -x")
			})
		}
	}
}

// After a panic in an Async goroutine, the next incarnation waits for the previous one to finish, up to the shutdown timeout. The
// previous one's exit reason must be the crash, not a stop.
func TestTheNextIncarnationWaitsForTheLast(t *testing.T) {
	for busy, want := range map[time.Duration]string{0: "+x -x +x", time.Second: "+x -x +x", time.Minute: "+x +x -x"} {
		everywhere(t, func(p *place) {
			f := &family{place: p}
			starts := 0
			c := genserver.Child{Name: "x", Init: func(_ context.Context, s *genserver.Server) error {
				f.log.add("+x")
				if starts++; starts == 1 {
					s.OnStop(func(reason error) {
						if !errors.Is(reason, transport.ErrCrashed) {
							p.t.Errorf("the reason is %v", reason)
						}
						elapse(time.Millisecond)
						f.log.add("-x")
					})
				}
				genserver.Handle(s, "crash", func(ctx context.Context, from genserver.From, _ any) (int, error) {
					return genserver.Async(ctx, from, func(context.Context) (int, error) {
						elapse(10 * time.Millisecond)
						panic("as planned")
					})
				})
				genserver.Handle(s, "busy", func(context.Context, genserver.From, any) (int, error) {
					elapse(busy)
					return 0, nil
				})
				return nil
			}}
			p.start("sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{c}}))
			end := make(chan error, 1)
			go func() {
				_, err := call[int](p, "x", "crash", nil)
				end <- err
			}()
			settle()
			cast(p, "x", "busy", nil)
			if err := <-end; !errors.Is(err, transport.ErrCrashed) {
				p.t.Errorf("the call ended with %v", err)
			}
			elapse(2 * time.Minute)
			f.expect(want)
		})
	}
}

// Monitors are notified of each crash, although the name stays registered.
func TestMonitorsOfSupervisedServers(t *testing.T) {
	everywhere(t, func(p *place) {
		f, _ := supervised(p, genserver.Group{})
		for range 2 {
			var downs log[genserver.Down]
			genserver.Monitor(p.here, p.ref("x"), downs.add)
			settle()
			f.crash("x")
			if got := downs.list(); len(got) != 1 || !errors.Is(got[0].Err, transport.ErrCrashed) {
				p.t.Errorf("told %v", got)
			}
		}
	})
}

// Children that are restarted because a sibling crashed lose their state too, so their monitors are notified.
func TestMonitorsOfSiblings(t *testing.T) {
	everywhere(t, func(p *place) {
		f, _ := supervised(p, genserver.Group{Strategy: genserver.OneForAll})
		var downs log[genserver.Down]
		genserver.Monitor(p.here, p.ref("y"), downs.add)
		settle()
		f.crash("x")
		if got := downs.list(); len(got) != 1 || !errors.Is(got[0].Err, transport.ErrStopped) {
			p.t.Errorf("told %v", got)
		}
	})
}

// An incarnation that finishes terminating after the next has started must not notify the next one's monitors.
func TestMonitorsOfTheNextIncarnation(t *testing.T) {
	for event, why := range map[string]error{"": transport.ErrStopped, "crash": transport.ErrCrashed} {
		everywhere(t, func(p *place) {
			f := &family{place: p, fail: make(map[string]int)}
			slow := f.child("slow", genserver.Permanent)
			slow.Shutdown = time.Second
			init := slow.Init
			slow.Init = func(ctx context.Context, s *genserver.Server) error {
				s.OnStop(func(error) { elapse(time.Minute) })
				return init(ctx, s)
			}
			s := p.start("sup", genserver.Supervise(genserver.Group{
				Strategy: genserver.OneForAll, Children: []genserver.Child{f.child("x", genserver.Permanent), slow},
			}))
			var first, next log[genserver.Down]
			genserver.Monitor(p.here, p.ref("slow"), first.add)
			settle()
			if event != "" {
				cast(p, "slow", event, nil)
				settle()
			}
			f.crash("x")
			elapse(2 * time.Second)
			if got := first.list(); len(got) != 1 || !errors.Is(got[0].Err, why) {
				p.t.Errorf("monitors of the first were told %v, want %v", got, why)
			}
			genserver.Monitor(p.here, p.ref("slow"), next.add)
			elapse(2 * time.Minute)
			if got := next.list(); len(got) > 0 {
				p.t.Errorf("monitors of the next were told %v", got)
			}
			s.Kill()
			elapse(2 * time.Minute)
		})
	}
}

// A crash that reaches the supervisor after the next incarnation has started must not be attributed to that incarnation, by its
// monitors or by Stop.
func TestLateCrashReportDoesNotAffectNextIncarnation(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		f := &family{place: p, fail: make(map[string]int)}
		release := make(chan struct{})
		var server *genserver.Server
		x := f.child("x", genserver.Permanent)
		init := x.Init
		x.Init = func(ctx context.Context, s *genserver.Server) error {
			server = s
			s.Observe(func(o genserver.Observation) {
				if errors.Is(o.Err, transport.ErrCrashed) {
					<-release
				}
			})
			genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, _ any) (int, error) {
				return genserver.Async(ctx, from, func(context.Context) (int, error) { panic("as planned") })
			})
			return init(ctx, s)
		}
		p.start("sup", genserver.Supervise(genserver.Group{
			Strategy: genserver.OneForAll, Children: []genserver.Child{x, f.child("y", genserver.Permanent)},
		}))
		var first, next log[genserver.Down]
		genserver.Monitor(p.here, "x", first.add)
		if err := cast(p, "x", "async", nil); err != nil {
			w.t.Fatal(err)
		}
		settle()
		f.crash("y")
		f.expect("+x +y -x -y +x +y")
		genserver.Monitor(p.here, "x", next.add)
		cast(p, "x", "hang", time.Second)
		count := make(chan error, 1)
		go func() {
			_, err := call[int](p, "x", "count", nil)
			count <- err
		}()
		settle()
		go server.Stop(w.t.Context())
		settle()
		close(release)
		if got := first.list(); len(got) != 1 || !errors.Is(got[0].Err, transport.ErrCrashed) {
			w.t.Errorf("monitors of the first were told %v", got)
		}
		if got := next.list(); len(got) > 0 {
			w.t.Errorf("monitors of the next were told %v while it ran", got)
		}
		want(w.t, <-count, nil)
	})
}

// A goroutine started by a handler that later crashed may call the restarted server. That is not a call cycle.
func TestGoroutinesOfACrashedServerMayCallTheNext(t *testing.T) {
	everywhere(t, func(p *place) {
		end := make(chan error, 1)
		c := genserver.Child{Name: "x", Init: func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "crash", func(ctx context.Context, _ genserver.From, _ any) (bool, error) {
				time.AfterFunc(time.Second, func() {
					_, err := genserver.Call[string](context.WithoutCancel(ctx), p.there, "x", "hello", nil)
					end <- err
				})
				panic("as planned")
			})
			return hello(context.Background(), s)
		}}
		p.start("sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{c}}))
		_, err := call[bool](p, "x", "crash", nil)
		want(p.t, err, transport.ErrCrashed)
		want(p.t, <-end, nil)
	})
}

func TestInvalidGroups(t *testing.T) {
	bubble(t, func(w *world) {
		f := &family{place: &place{w, w.nodes["a"], w.nodes["a"]}, fail: make(map[string]int)}
		good := f.child("x", 0)
		for field, g := range map[string]genserver.Group{
			"Strategy":  {Strategy: 3, Children: []genserver.Child{good}},
			"Intensity": {Intensity: -2},
			"Period":    {Period: -1},
			"Backoff":   {Backoff: transport.Backoff{Min: -1}},
			"Max":       {Backoff: transport.Backoff{Min: 2, Max: 1}},
			"Init":      {Children: []genserver.Child{{Name: "x"}}},
			"Restart":   {Children: []genserver.Child{f.child("x", 3)}},
			"Shutdown":  {Children: []genserver.Child{{Name: "x", Init: good.Init, Shutdown: -1}}},
		} {
			_, err := genserver.Start(w.nodes["a"], "sup", genserver.Supervise(g))
			if !errors.Is(err, transport.ErrConfig) || !strings.Contains(err.Error(), field) {
				w.t.Errorf("a group with a bad %s: %v", field, err)
			}
		}
		_, err := genserver.Start(w.nodes["a"], "sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{good, good}}))
		want(w.t, err, transport.ErrNameTaken)
		start(w, w.nodes["a"], "sup", genserver.Supervise(genserver.Group{}))
	})
}

// After concurrent crashes in any order, each child must be running exactly once.
func TestManyCrashesAtOnce(t *testing.T) {
	for _, strategy := range []genserver.Strategy{genserver.OneForOne, genserver.OneForAll, genserver.RestForOne} {
		everywhere(t, func(p *place) {
			supervised(p, genserver.Group{Strategy: strategy, Intensity: 1000})
			for round := range 20 {
				var wait sync.WaitGroup
				for _, name := range []string{"x", "y", "z"} {
					wait.Go(func() {
						if _, err := call[int](p, name, "crash", time.Duration(round%2)*time.Millisecond); err == nil {
							p.t.Error("a crash replied")
						}
					})
				}
				wait.Wait()
				settle()
				for _, name := range []string{"x", "y", "z"} {
					if got, err := call[int](p, name, "count", nil); got != 1 || err != nil {
						p.t.Fatalf("%s counts %d, %v", name, got, err)
					}
				}
			}
			got, err := call[[]genserver.ChildStatus](p, "sup", "children", nil)
			if err != nil || len(got) != 3 {
				p.t.Fatal(got, err)
			}
			for _, c := range got {
				if reflect.DeepEqual(c, genserver.ChildStatus{}) || !c.Running {
					p.t.Errorf("%+v", c)
				}
			}
		})
	}
}

// Children with the maximum Shutdown must not be killed early because the sum of their timeouts overflows.
func TestChildrenWithTheLongestShutdown(t *testing.T) {
	for _, n := range []int{1, 2} {
		bubble(t, func(w *world) {
			var ended atomic.Int64
			var children []genserver.Child
			for i := range n {
				children = append(children, genserver.Child{Name: fmt.Sprint("slow", i), Shutdown: math.MaxInt64, Init: func(_ context.Context, s *genserver.Server) error {
					s.OnStop(func(error) {
						<-time.After(time.Minute)
						ended.Add(1)
					})
					return nil
				}})
			}
			inner := genserver.Child{Name: "inner", Init: genserver.Supervise(genserver.Group{Children: children})}
			outer := start(w, w.nodes["a"], "outer", genserver.Supervise(genserver.Group{Children: []genserver.Child{inner}}))
			if err := outer.Stop(context.Background()); err != nil {
				w.t.Error(err)
			}
			if got := int(ended.Load()); got != n {
				w.t.Errorf("%d children of %d have ended in order when their supervisor has", got, n)
			}
		})
	}
}

// A child that is killed during a group restart either terminates or is restarted. No incarnation may be orphaned.
func TestKillRacesWithRestart(t *testing.T) {
	bubble(t, func(w *world) {
		k := w.nodes["a"]
		for round := range 20 {
			var begun, ended atomic.Int32
			var child atomic.Pointer[genserver.Server]
			crash := func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "crash", func(context.Context, genserver.From, any) (bool, error) { panic("kaboom") })
				return nil
			}
			sup := start(w, k, "sup", genserver.Supervise(genserver.Group{Strategy: genserver.OneForAll, Children: []genserver.Child{
				{Name: "crashes", Init: crash},
				{Name: "killed", Restart: genserver.Transient, Init: func(_ context.Context, s *genserver.Server) error {
					begun.Add(1)
					s.OnStop(func(error) { ended.Add(1) })
					child.Store(s)
					return nil
				}},
			}}))
			genserver.Cast(w.t.Context(), k, "crashes", "crash", nil)
			child.Load().Kill()
			settle()
			if err := sup.Stop(w.t.Context()); err != nil {
				w.t.Fatal(err)
			}
			settle()
			if b, e := begun.Load(), ended.Load(); b != e {
				w.t.Fatalf("round %d: %d incarnations began, and %d ended", round, b, e)
			}
		}
	})
}
