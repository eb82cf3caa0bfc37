package transport_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// castMany sends n casts to box@b, and returns the time that this took.
func castMany(w *world, a *transport.Kernel, n int) time.Duration {
	w.t.Helper()
	start := time.Now()
	for range n {
		if err := a.Cast(w.t.Context(), "b", "box", body("x")); err != nil {
			w.t.Fatal(err)
		}
	}
	return time.Since(start)
}

// fillWindow casts m to box@b until the window is full.
func fillWindow(w *world, a *transport.Kernel, m transport.Message) {
	ctx, cancel := contextFor(w, time.Second)
	defer cancel()
	for a.Cast(ctx, "b", "box", m) == nil {
	}
}

// warnings collects the warnings and errors of the nodes that it configures.
type warnings struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *warnings) configure(c *transport.Config) {
	c.Logger = slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (l *warnings) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// want checks that the log has n lines, and that each contains text.
func (l *warnings) want(t *testing.T, n int, text string) {
	t.Helper()
	settle()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := l.text.String(); strings.Count(got, "\n") != n || strings.Count(got, text) != n {
		t.Errorf("want %d lines with %s, got:\n%s", n, text, got)
	}
}

func TestUnreachableNodeDelaysCastAndCloseForOneDial(t *testing.T) {
	tests := []struct {
		name        string
		silent      bool
		casts       int
		cast, close time.Duration
	}{
		{"down, queue fits", false, 10, 0, 0},
		{"down, queue overflows", false, 100, 0, 0},
		{"silent, queue fits", true, 10, 0, 2 * time.Second},
		{"silent, queue overflows", true, 100, 5 * time.Second, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				a := w.start("a", func(c *transport.Config) { c.QueueLen, c.DrainTimeout = 10, 2*time.Second })
				w.net.Host("b")
				if tt.silent {
					w.net.Cut("a", "b")
				}
				a.Know("b", "b:1")
				if took := castMany(w, a, tt.casts); took.Round(50*time.Millisecond) != tt.cast {
					w.t.Errorf("the casts took %v, want %v", took, tt.cast)
				}
				start := time.Now()
				a.Close()
				if took := time.Since(start); took.Round(50*time.Millisecond) != tt.close {
					w.t.Errorf("Close took %v, want %v", took, tt.close)
				}
				if got := reported(w, "a", "box"); got != uint64(tt.casts) {
					w.t.Errorf("%d of %d lost casts were reported", got, tt.casts)
				}
			})
		})
	}
}

func TestEarlierFailedDialLosesNoCastsToARestartedNode(t *testing.T) {
	for name, queued := range map[string]bool{"dialing has stopped": false, "dialing backs off": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				a := w.start("a", func(c *transport.Config) { c.QueueLen = 10 })
				w.net.Host("b")
				a.Know("b", "b:1")
				before, after := 0, 50
				if queued {
					before, after = 5, 5
				}
				a.DialNow("b")
				castMany(w, a, before)
				elapse(time.Minute)

				box := record(w, w.start("b", nil), "box", -1)
				castMany(w, a, after)
				a.Close()
				if got := len(box.bodies()); got != before+after {
					w.t.Errorf("%d of %d casts arrived", got, before+after)
				}
			})
		})
	}
}

func TestCloseThatWaitsForADialQueuesNothingAndYieldsToAbort(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		w.net.Host("b")
		w.net.Cut("a", "b")
		a.Know("b", "b:1")
		castMany(w, a, 1)
		within(w.t, time.Second, "an aborted Close", func() {
			var closing sync.WaitGroup
			closing.Go(func() { a.Close() })
			<-a.Done()
			if err := a.Cast(w.t.Context(), "b", "box", body("x")); !errors.Is(err, transport.ErrClosed) {
				w.t.Errorf("a cast during Close: %v", err)
			}
			a.Abort()
			closing.Wait()
		})
	})
}

func TestQueuedCastsFollowFind(t *testing.T) {
	for name, next := range map[string]string{"moved": "b:1", "removed": ""} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				var addr atomic.Value
				addr.Store("b:2")
				a := w.start("a", func(c *transport.Config) { c.Find = func(string) string { return addr.Load().(string) } })
				box := record(w, w.start("b", nil), "box", -1)
				castMany(w, a, 3)
				elapse(time.Minute)

				addr.Store(next)
				want := 3
				if next == "" {
					a.Release("b")
					want = 0
				}
				elapse(time.Minute)
				if got, dropped := len(box.bodies()), int(reported(w, "a", "box")); got != want || dropped != 3-want {
					w.t.Errorf("%d casts arrived and %d were dropped, want %d of 3 to arrive", got, dropped, want)
				}
			})
		})
	}
}

func TestRelayedLinkReturnsToTheNewAddressOfANode(t *testing.T) {
	bubble(t, func(w *world) {
		var addr atomic.Value
		addr.Store("old:1")
		throughC := relayVia("c")
		a := w.start("a", func(c *transport.Config) {
			throughC(c)
			c.Find = func(id string) string { return map[string]string{"b": addr.Load().(string)}[id] }
		})
		w.net.Host("old")
		w.net.Cut("a", "old")
		w.start("b", throughC)
		w.connect(w.start("c", throughC), "b")
		w.connect(a, "c")
		if _, err := a.Ping(w.t.Context(), "b"); err != nil {
			w.t.Fatal(err)
		}

		addr.Store("b:1")
		elapse(time.Minute)
		if p, _ := a.Peer("b"); !p.Connected || p.Via != "" || p.Addr != "b:1" {
			w.t.Errorf("a minute after the move: %+v", p)
		}
	})
}

func TestBacklogOfCastsDelaysOnlyCasts(t *testing.T) {
	for name, m := range map[string]transport.Message{
		"short":   {Body: make([]byte, 2000)},
		"chunked": {Body: make([]byte, 250_000)},
		"urgent":  {Body: make([]byte, 2000), Urgent: true},
		"NoQueue": {Body: make([]byte, 2000), NoQueue: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(w *world) {
				var log warnings
				a := w.start("a", func(c *transport.Config) { c.BestEffort = []string{"gossip"} })
				b := w.start("b", log.configure)
				record(w, b, "box", 0)
				record(w, b, "gossip", -1)
				b.Register("echo", &echo{})
				w.connect(a, "b")
				fillWindow(w, a, m)
				log.want(w.t, 0, "full") // brief backpressure is routine

				ctx, cancel := contextFor(w, time.Second)
				defer cancel()
				for range 60 {
					other := transport.Message{Body: make([]byte, 5000)}
					_, err := a.Call(ctx, "b", "echo", other)
					if err := errors.Join(err, a.Cast(ctx, "b", "gossip", other)); err != nil {
						w.t.Fatal(err)
					}
				}
				elapse(time.Minute)
				log.want(w.t, 1, `a server is full, and delays the casts of its senders" node=a server=box`)
			})
		})
	}
}

func TestUrgentCastOvertakesABacklogOfCalls(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		record(w, b, "slow", 0)
		box := record(w, b, "box", -1)
		for range 80 {
			go a.Call(w.t.Context(), "b", "slow", transport.Message{Body: make([]byte, 60_000)})
		}
		settle()
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		if err := a.Cast(ctx, "b", "box", transport.Message{Urgent: true}); err != nil || len(box.bodies()) != 1 {
			w.t.Errorf("the urgent cast did not arrive: %v", err)
		}
	})
}

// answerOne makes r accept one more request, and answers the calls that it has accepted.
func (r *recorder) answerOne() {
	r.take(1)
	r.mu.Lock()
	got := r.got
	r.got = nil
	r.mu.Unlock()
	for _, d := range got {
		d.Call.Reply(nil)
	}
}

func TestSustainedBacklogOfCallsDoesNotStarveCasts(t *testing.T) {
	tests := []struct {
		name                string
		callers, call, cast int
		urgent              bool
	}{
		{"the calls exceed the window", 100, 60_000, 10, false},
		{"urgent calls", 100, 60_000, 10, true},
		{"the calls exceed only the share of casts", 56, 60_000, 10, false},
		{"chunked", 30, 200_000, 300_000, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			pair(t, func(w *world, a, b *transport.Kernel) {
				slow, box := record(w, b, "slow", 0), record(w, b, "box", -1)
				var load sync.WaitGroup
				defer load.Wait()
				ctx, cancel := contextFor(w, 20*time.Second)
				defer cancel()
				request := transport.Message{Body: make([]byte, tt.call), Urgent: tt.urgent}
				for range tt.callers {
					load.Go(func() {
						var err error
						for err == nil {
							_, err = a.Call(ctx, "b", "slow", request)
						}
					})
				}
				load.Go(func() {
					for ctx.Err() == nil {
						elapse(50 * time.Millisecond)
						slow.answerOne()
					}
				})

				for sent := 1; sent <= 3; sent++ {
					elapse(time.Second)
					err := a.Cast(ctx, "b", "box", transport.Message{Body: make([]byte, tt.cast)})
					if err != nil || len(box.bodies()) != sent {
						w.t.Fatalf("cast %d did not arrive: %v", sent, err)
					}
				}
			})
		})
	}
}

// Calls that a server has accepted look like a backlog to their sender.
func TestCallsThatYieldToAStuckCastResume(t *testing.T) {
	for name, answer := range map[string]bool{"calls are answered": true, "the cast gives up": false} {
		t.Run(name, func(t *testing.T) {
			pair(t, func(w *world, a, b *transport.Kernel) {
				record(w, b, "box", 0)
				busy := record(w, b, "busy", -1)
				b.Register("echo", &echo{})
				m := transport.Message{Body: make([]byte, 60_000)}
				fillWindow(w, a, m)
				casting, giveUp := contextFor(w, time.Minute)
				defer giveUp()
				go a.Cast(casting, "b", "box", m)
				settle()

				const calls = 50
				for range calls {
					go a.Call(w.t.Context(), "b", "busy", m)
				}
				first := busy.calls()
				if _, err := a.Call(w.t.Context(), "b", "echo", body("x")); err != nil {
					w.t.Errorf("call of an idle server: %v", err)
				}

				if answer {
					for _, call := range first {
						call.Reply(nil)
					}
				} else {
					giveUp()
				}
				if got := len(busy.calls()); got != calls {
					w.t.Errorf("%d of %d calls arrived", got, calls)
				}
			})
		})
	}
}

// Each new link brings a new window, and the receiver rejects a backlog of several.
func TestLinkWithABlockedSenderIsNotIdle(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", func(c *transport.Config) { c.IdleTimeout = time.Second })
		box := record(w, w.start("b", func(c *transport.Config) { c.Window = 256 << 10 }), "box", 0)
		w.connect(a, "b")
		time.AfterFunc(time.Minute, func() { box.take(-1) })
		const casts = 200
		for range casts {
			if err := a.Cast(context.Background(), "b", "box", transport.Message{Body: make([]byte, 10_000)}); err != nil {
				w.t.Fatal(err)
			}
		}
		elapse(2 * time.Minute)
		if got, s := len(box.bodies()), a.Stats(); got != casts || s.Links != 0 {
			w.t.Errorf("%d of %d casts arrived, and %d links remain; dropped: %v", got, casts, s.Links, s.Dropped)
		}
	})
}

func TestLostCastsAreLoggedOncePerMinute(t *testing.T) {
	bubble(t, func(w *world) {
		var sender, receiver warnings
		a := w.start("a", func(c *transport.Config) {
			sender.configure(c)
			c.BestEffort = []string{"gossip"}
		})
		b := w.start("b", receiver.configure)
		w.connect(a, "b")
		for range 90 {
			castMany(w, a, 1)
			a.Cast(w.t.Context(), "b", "gossip", body("x"))
			elapse(time.Second)
		}
		sender.want(w.t, 2, `"outgoing casts were dropped" node=b event=dropped server=box reason=no-server`)

		record(w, b, "box", 0)
		castMany(w, a, 3)
		settle()
		b.Close()
		settle()

		// Unless the three events coalesce, Close logs the suppressed ones in a second line.
		lines := 2
		if strings.Contains(receiver.text.String(), "count=3\n") {
			lines = 1
		}
		receiver.want(w.t, lines, `"incoming casts were dropped" node=a event=lost server=box reason=closed`)
	})
}
