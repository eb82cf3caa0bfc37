package genserver_test

import (
	"bytes"
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// inline returns an init function that runs init and enables inline runs.
func inline(init func(context.Context, *genserver.Server) error) func(context.Context, *genserver.Server) error {
	return func(ctx context.Context, s *genserver.Server) error {
		s.SetInline(true)
		return init(ctx, s)
	}
}

// startInline starts an inline server whose event "do" runs do, and waits until it is idle.
func (p *place) startInline(name string, do func(context.Context) (int, error)) *genserver.Server {
	defer settle()
	return p.start(name, inline(doing(do)))
}

func doing(do func(context.Context) (int, error)) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "do", func(ctx context.Context, _ genserver.From, _ any) (int, error) { return do(ctx) })
		return nil
	}
}

func TestOnlyCallsToAnIdleServerRunInline(t *testing.T) {
	everywhere(t, func(p *place) {
		var inlined log[bool]
		s := p.startInline("s", func(context.Context) (int, error) {
			inlined.add(bytes.Contains(debug.Stack(), []byte("runInline")))
			return 0, nil
		})
		call[int](p, "s", "do", nil)
		settle()
		call[int](p, "s", "do", nil)
		cast(p, "s", "do", nil)
		settle()
		s.Pause()
		go call[int](p, "s", "do", nil)
		settle()
		s.Resume()
		s.SetInline(false)
		settle()
		call[int](p, "s", "do", nil)
		if got, want := inlined.list(), []bool{true, true, false, false, false}; !slices.Equal(got, want) || s.Stats().Handled != 5 {
			p.t.Errorf("ran inline: %v, want %v; stats: %+v", got, want, s.Stats())
		}
	})
}

// The handler's state has no lock, so the race detector checks the handovers.
func TestInlineHandlersRunOnceAndInOrder(t *testing.T) {
	everywhereAndTCP(t, func(p *place) {
		const senders, each = 4, 300
		var seen [senders]int
		running := false
		s := p.start("s", inline(func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, m [2]int) (int, error) {
				if running || seen[m[0]] != m[1] {
					p.t.Errorf("got message %d of sender %d, want %d; overlapping: %t", m[1], m[0], seen[m[0]], running)
				}
				running = true
				runtime.Gosched()
				running, seen[m[0]] = false, m[1]+1
				return m[1], nil
			})
			return s.SetMailbox(genserver.Mailbox{Len: 2})
		}))
		var all sync.WaitGroup
		for i := range senders {
			from := p
			if i == 0 { // local and remote senders compete for the server
				from = &place{p.world, p.there, p.there}
			}
			all.Go(func() {
				for n := range each {
					got, err := n, error(nil)
					if n%5 < i%3 {
						err = cast(from, "s", "put", [2]int{i, n})
					} else {
						got, err = call[int](from, "s", "put", [2]int{i, n})
					}
					if waiting := s.Stats().Waiting; err != nil || got != n || waiting > 2 {
						p.t.Errorf("message %d: got %d, %v, with %d waiting", n, got, err, waiting)
					}
				}
			})
		}
		all.Wait()
		want(p.t, s.Stop(context.Background()), nil)
		if got := s.Stats().Handled; got != senders*each {
			p.t.Errorf("handled %d messages, want %d", got, senders*each)
		}
	})
}

func TestInlineHandlerCrashesOnlyItsServer(t *testing.T) {
	for name, crash := range map[string]func(){"panic": func() { panic("boom") }, "Goexit": runtime.Goexit} {
		t.Run(name, func(t *testing.T) {
			everywhere(t, func(p *place) {
				calls := 0
				p.start("sup", genserver.Supervise(genserver.Group{Children: []genserver.Child{{
					Name: "s", Init: inline(doing(func(context.Context) (int, error) {
						if calls++; calls == 1 {
							crash()
						}
						return calls, nil
					})),
				}}}))
				settle()
				var errs log[error]
				go func() {
					_, err := call[int](p, "s", "do", nil)
					errs.add(err)
				}()
				if elapse(10 * time.Millisecond); name == "panic" || p.here != p.there {
					want(p.t, errs.list()[0], transport.ErrCrashed)
				}
				if got, err := call[int](p, "s", "do", nil); got != 2 || err != nil {
					p.t.Errorf("after the restart: got %d, %v, want 2", got, err)
				}
			})
		})
	}
}

func TestInlineHandlerSeesCancellation(t *testing.T) {
	waits := map[string]func(context.Context){
		"Done": func(ctx context.Context) { <-ctx.Done() },
		"Err": func(ctx context.Context) {
			for ctx.Err() == nil {
				elapse(10 * time.Microsecond)
			}
		},
	}
	for name, wait := range waits {
		t.Run(name, func(t *testing.T) {
			everywhere(t, func(p *place) {
				var ended log[error]
				p.startInline("s", func(ctx context.Context) (int, error) {
					wait(ctx)
					ended.add(ctx.Err())
					return 0, nil
				})
				ctx, cancel := context.WithCancel(context.Background())
				time.AfterFunc(20*time.Millisecond, cancel)
				begin := time.Now()
				_, err := genserver.Call[int](ctx, p.here, p.ref("s"), "do", nil)
				want(p.t, err, transport.ErrCanceled)
				took(p.t, begin, 20*time.Millisecond)
				want(p.t, ended.list()[0], context.Canceled)
			})
		})
	}
}

// Only the connection's reader can deliver the reply that the handler waits for.
func TestInlineHandlerCanCallOverItsOwnConnection(t *testing.T) {
	everywhere(t, func(p *place) {
		back := &place{p.world, p.there, p.here}
		back.startInline("inner", func(context.Context) (int, error) { return 7, nil })
		p.startInline("outer", func(ctx context.Context) (int, error) {
			return genserver.Call[int](ctx, back.here, back.ref("inner"), "do", nil)
		})
		for range 3 {
			begin := time.Now()
			if got, err := call[int](p, "outer", "do", nil); got != 7 || err != nil || time.Since(begin) > 5*time.Millisecond {
				p.t.Errorf("got %d, %v after %v, want 7 within 5ms", got, err, time.Since(begin))
			}
			settle()
		}
	})
}

func TestKernelClosesWhileAnInlineHandlerHangs(t *testing.T) {
	bubble(t, func(w *world) {
		p, hold := &place{w, w.nodes["a"], w.nodes["b"]}, make(chan struct{})
		defer close(hold)
		p.start("s", inline(recorder(new(log[int]), hold)))
		var errs log[error]
		go func() {
			_, err := call[bool](p, "s", "hold", nil)
			errs.add(err)
		}()
		settle()
		w.nodes["b"].Abort()
		want(t, errs.list()[0], transport.ErrNodeDown)
	})
}

func TestBusyInlineServerKeepsItsLimitsAndStopsInOrder(t *testing.T) {
	everywhere(t, func(p *place) {
		var l log[int]
		hold := make(chan struct{})
		s := p.start("s", inline(recorder(&l, hold)))
		s.OnStop(func(error) { l.add(-1) })
		settle()
		go call[bool](p, "s", "hold", nil)
		elapse(10 * time.Millisecond)
		want(p.t, s.SetMailbox(genserver.Mailbox{Len: 2, Policy: genserver.Reject}), nil)
		cast(p, "s", "put", 0)
		cast(p, "s", "put", 1)
		_, err := call[int](p, "s", "put", 2)
		want(p.t, err, transport.ErrOverload)
		go s.Stop(context.Background())
		if got := l.list(); len(got) > 0 {
			p.t.Errorf("%v ran during the inline handler", got)
		}
		close(hold)
		<-s.Done()
		if got, want := l.list(), []int{0, 1, -1}; !slices.Equal(got, want) {
			p.t.Errorf("got %v, want %v", got, want)
		}
	})
}
