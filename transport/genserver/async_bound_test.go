package genserver_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A bounded is a server with at most two Async functions, and a mailbox of four messages.
type bounded struct {
	*genserver.Server
	running, most, finished atomic.Int32
	order                   log[time.Duration]
}

// startBounded starts a server whose event "work" runs during in an Async function, and then waits for the
// requested time. configure may be nil.
func startBounded(p *place, during func(context.Context) error, configure func(*genserver.Server)) *bounded {
	b := new(bounded)
	b.Server = p.start("s", func(_ context.Context, s *genserver.Server) error {
		s.SetMaxAsync(2)
		genserver.Handle(s, "note", func(context.Context, genserver.From, any) (bool, error) { return true, nil })
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, d time.Duration) (bool, error) {
			b.order.add(d)
			b.most.Store(max(b.most.Load(), b.running.Add(1)))
			return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
				defer b.running.Add(-1)
				err := pause(ctx, d)
				if err == nil && during != nil {
					err = during(ctx)
				}
				if err == nil {
					b.finished.Add(1)
				}
				return true, err
			})
		})
		if configure != nil {
			configure(s)
		}
		return s.SetMailbox(genserver.Mailbox{Len: 4})
	})
	return b
}

func TestBoundQueuesRequestsInOrder(t *testing.T) {
	workers := genserver.NewWorkers()
	workers.Close() // so that no goroutine outlives a bubble
	for _, configure := range []func(*genserver.Server){
		nil, func(s *genserver.Server) { s.SetInline(true) }, func(s *genserver.Server) { s.SetWorkers(workers) },
	} {
		everywhere(t, func(p *place) {
			b := startBounded(p, nil, configure)
			var sent []time.Duration
			for i := range 5 {
				sent = append(sent, time.Second+time.Duration(i))
				want(p.t, cast(p, "s", "work", sent[i]), nil)
			}
			settle()
			if got := b.Stats(); got.Async != 2 || got.Waiting != 3 {
				p.t.Errorf("the statistics are %+v, want 2 functions and 3 waiting messages", got)
			}

			_, err := call[bool](p, "s", "work", time.Millisecond)
			want(p.t, err, nil)
			elapse(time.Second)
			if got := b.order.list(); !slices.Equal(got, append(sent, time.Millisecond)) || b.most.Load() != 2 || b.Stats().Async != 0 {
				p.t.Errorf("the order is %v, with at most %d functions, and the statistics are %+v", got, b.most.Load(), b.Stats())
			}
		})
	}
}

func TestBoundAppliesBackpressure(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["b"], w.nodes["b"]}
		startBounded(p, nil, nil)
		for range 6 {
			want(w.t, cast(p, "s", "work", time.Minute), nil)
			settle()
		}
		want(w.t, cast(p, "s", "work", time.Minute), transport.ErrOverload)
	})
}

// The mailbox is full, and further senders are blocked.
func TestFunctionsAtTheBoundReachTheirOwnServer(t *testing.T) {
	everywhere(t, func(p *place) {
		b := startBounded(p, func(ctx context.Context) error {
			if err := genserver.Cast(ctx, p.there, "s", "note", nil); err != nil {
				return err
			}
			_, err := genserver.Call[bool](ctx, p.there, "s", "note", nil)
			return err
		}, nil)
		began := time.Now()
		for range 10 {
			want(p.t, cast(p, "s", "work", time.Second), nil)
		}
		settle()
		want(p.t, b.Stop(p.t.Context()), nil)
		if b.finished.Load() != 10 || b.most.Load() != 2 || time.Since(began) > 5100*time.Millisecond {
			p.t.Errorf("%d of 10 functions have finished after %v, at most %d at once", b.finished.Load(), time.Since(began), b.most.Load())
		}
	})
}

// Each function waits for a tick, as for a batch. The ticks take longer than their interval.
func TestTimersRunAtTheBoundAndStarveNoRequest(t *testing.T) {
	everywhere(t, func(p *place) {
		flush := make(chan struct{})
		b := startBounded(p, func(context.Context) error { <-flush; return nil }, func(s *genserver.Server) {
			genserver.Handle(s, "tick", func(context.Context, genserver.From, any) (bool, error) {
				elapse(20 * time.Millisecond)
				select {
				case flush <- struct{}{}:
				default:
				}
				return true, nil
			})
			s.Every(10*time.Millisecond, "tick", nil)
		})
		for range 6 {
			want(p.t, cast(p, "s", "work", time.Duration(0)), nil)
		}
		settle()
		want(p.t, b.Stop(p.t.Context()), nil)
		if b.finished.Load() != 6 {
			p.t.Errorf("%d of 6 functions have finished", b.finished.Load())
		}
	})
}

// The timer keeps eight functions running, which the bound cannot hold back. They are its own, or those
// of the requests that its own send.
func TestFunctionsOfTimersTakeNoPlace(t *testing.T) {
	for _, event := range []string{"poll", "cast poll", "call poll"} {
		t.Run(event, func(t *testing.T) {
			everywhere(t, func(p *place) {
				functions := map[string]func(context.Context) (bool, error){
					"poll":      func(ctx context.Context) (bool, error) { return true, pause(ctx, 2*time.Second) },
					"cast poll": func(ctx context.Context) (bool, error) { return true, genserver.Cast(ctx, p.there, "s", "poll", nil) },
					"call poll": func(ctx context.Context) (bool, error) { return genserver.Call[bool](ctx, p.there, "s", "poll", nil) },
				}
				b := startBounded(p, nil, func(s *genserver.Server) {
					for name, f := range functions {
						genserver.Handle(s, name, func(ctx context.Context, from genserver.From, _ any) (bool, error) {
							return genserver.Async(ctx, from, f)
						})
					}
					s.Every(250*time.Millisecond, event, nil)
				})
				elapse(5 * time.Second)

				for range 4 {
					want(p.t, cast(p, "s", "work", time.Second), nil)
				}
				settle()
				_, err := call[bool](p, "s", "work", time.Millisecond)
				want(p.t, err, nil)
				if settle(); b.finished.Load() != 5 || b.most.Load() != 2 {
					p.t.Errorf("%d of 5 requests have finished, at most %d at once", b.finished.Load(), b.most.Load())
				}
			})
		})
	}
}

func TestStopProceedsPastEndlessFunctionsAtTheBound(t *testing.T) {
	everywhere(t, func(p *place) {
		b := startBounded(p, nil, nil)
		for _, d := range []time.Duration{time.Hour, time.Hour, time.Second, time.Second, time.Second} {
			want(p.t, cast(p, "s", "work", d), nil)
		}
		elapse(time.Second)

		began := time.Now()
		want(p.t, b.Stop(p.t.Context()), nil)
		if took := time.Since(began).Round(time.Second); b.finished.Load() != 3 || b.most.Load() != 4 || took != 6*time.Second {
			p.t.Errorf("%d of 3 casts have finished after %v, with at most %d functions; want 6s and 4", b.finished.Load(), took, b.most.Load())
		}
	})
}

func TestStopFailsIfTheBoundHoldsBackItsQueue(t *testing.T) {
	everywhere(t, func(p *place) {
		b := startBounded(p, nil, nil)
		for range 6 {
			want(p.t, cast(p, "s", "work", 4*time.Second), nil)
		}
		settle()
		ctx, cancel := context.WithTimeout(p.t.Context(), 5*time.Second)
		defer cancel()
		want(p.t, b.Stop(ctx), context.DeadlineExceeded)
		if b.most.Load() != 2 {
			p.t.Errorf("%d functions ran at once, want 2", b.most.Load())
		}
	})
}

func TestBoundCanBeChangedAndRemoved(t *testing.T) {
	everywhere(t, func(p *place) {
		b := startBounded(p, nil, nil)
		for range 6 {
			want(p.t, cast(p, "s", "work", time.Hour), nil)
			settle()
		}
		for _, tt := range []struct{ bound, want int }{{1, 2}, {3, 3}, {0, 6}} {
			b.SetMaxAsync(tt.bound)
			if settle(); b.Stats().Async != tt.want {
				p.t.Errorf("with a bound of %d, %d functions run, want %d", tt.bound, b.Stats().Async, tt.want)
			}
		}
	})
}

// Without a bound, a function's request to its own server joins the ordinary queue. A later bound that counted the
// function would hold that request back for good.
func TestNewBoundDoesNotCountEarlierFunctions(t *testing.T) {
	for name, earlier := range map[string][]int{"never bounded": nil, "zero": {0}, "removed": {1, 0}} {
		t.Run(name, func(t *testing.T) {
			everywhere(t, func(p *place) {
				p.start("s", func(_ context.Context, s *genserver.Server) error {
					for _, n := range earlier {
						s.SetMaxAsync(n)
					}
					genserver.Handle(s, "note", func(context.Context, genserver.From, any) (bool, error) { return true, nil })
					genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, _ any) (bool, error) {
						defer s.SetMaxAsync(1)
						defer elapse(time.Millisecond) // the function sends its request meanwhile
						return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
							return genserver.Call[bool](ctx, p.there, "s", "note", nil)
						})
					})
					return nil
				})

				_, err := call[bool](p, "s", "work", nil)
				want(p.t, err, nil)
			})
		})
	}
}
