package transport_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A guard restricts all connections of a kernel alike.
type guard struct {
	now  atomic.Pointer[transport.Restriction]
	link atomic.Value // the latest transport.LinkID
}

func (g *guard) install(c *transport.Config) {
	c.Restrict = func(l transport.LinkID) *transport.Restriction {
		g.link.Store(l)
		return g.now.Load()
	}
}

func (g *guard) set(r *transport.Restriction) {
	g.now.Store(r)
	if l, ok := g.link.Load().(transport.LinkID); ok {
		l.Review()
	}
}

func TestRestrictionRefusesEveryKindOfRequest(t *testing.T) {
	for side, want := range map[string]error{"a": transport.ErrNotConnected, "b": transport.ErrDenied} {
		bubble(t, func(w *world) {
			var g guard
			g.set(&transport.Restriction{Reason: "quarantine", Allow: func(r transport.Request) bool { return r.Server == "open" }})
			change := map[string]func(*transport.Config){side: g.install}
			a, b := w.start("a", change["a"]), w.start("b", change["b"])
			var shut hole
			b.Register("shut", &shut)
			b.Register("open", &echo{})
			w.connect(a, "b")
			ctx, long := context.Background(), transport.Message{Body: make([]byte, 2*wire.BodyMax)}
			for _, m := range []transport.Message{{}, long, {Stream: strings.NewReader("x")}} {
				_, err := a.Call(ctx, "b", "shut", m)
				if !errors.Is(err, want) || !transport.NotDelivered(err) || !strings.Contains(err.Error(), "quarantine") {
					t.Errorf("restricted by %s: call fails with %v, want %v, not delivered", side, err, want)
				}
				if _, err := a.Call(ctx, "b", "open", m); err != nil {
					t.Errorf("restricted by %s: exempt call: %v", side, err)
				}
				if err := a.Cast(ctx, "b", "shut", m); (err != nil) != (side == "a") {
					t.Errorf("restricted by %s: cast returns %v", side, err)
				}
			}
			_ = a.CastMulti(ctx, "b", []string{"none", "shut"}, transport.Message{})
			down := make(chan error, 1)
			a.Monitor("b", "shut", func(err error) { down <- err })
			if err := <-down; !errors.Is(err, want) {
				t.Errorf("restricted by %s: monitor ends with %v, want %v", side, err, want)
			}
			settle()
			if n := shut.taken.Load(); n != 0 {
				t.Errorf("restricted by %s: %d requests were delivered", side, n)
			}
		})
	}
}

func TestPendingRestrictionHoldsRequests(t *testing.T) {
	bubble(t, func(w *world) {
		var g guard
		g.set(&transport.Restriction{Pending: true})
		a, b := w.start("a", g.install), w.start("b", nil)
		got := record(w, b, "log", 10)
		b.Register("echo", &echo{})
		a.Know("b", "b:1")
		a.Cast(context.Background(), "b", "log", body("queued"))
		called := make(chan error, 1)
		go func() {
			_, err := a.Call(context.Background(), "b", "echo", body("x"))
			called <- err
		}()
		elapse(time.Second)
		if len(called) > 0 || len(got.bodies()) > 0 {
			t.Fatal("a request did not wait for the decision")
		}
		g.set(nil)
		a.Cast(context.Background(), "b", "log", body("later"))
		settle()
		if err := <-called; err != nil || !slices.Equal(got.bodies(), []string{"queued", "later"}) {
			t.Errorf("after the decision the call returns %v, and casts arrive as %q", err, got.bodies())
		}
		g.set(&transport.Restriction{Pending: true})
		if err := a.Cast(context.Background(), "b", "log", body("never")); !errors.Is(err, transport.ErrNotConnected) {
			t.Errorf("a cast under a restriction that stays pending returns %v", err)
		}
	})
}

func TestRestrictedConnectionGivesWayToAnotherAddress(t *testing.T) {
	for _, how := range []string{"keep", "find"} {
		bubble(t, func(w *world) {
			var where atomic.Value
			where.Store("b:1")
			a := w.start("a", func(c *transport.Config) {
				c.Find = func(string) string { return where.Load().(string) }
				c.Restrict = func(l transport.LinkID) *transport.Restriction {
					if l.Peer().Addr == "b:1" {
						return &transport.Restriction{}
					}
					return nil
				}
			})
			defer w.start("b", nil).Close()
			moved := w.start("b", func(c *transport.Config) { c.Addr, c.Network = "elsewhere:1", w.net.Host("elsewhere") })
			got := record(w, moved, "log", 10)
			a.Cast(context.Background(), "b", "log", body("queued"))
			elapse(time.Second)
			if how == "keep" {
				a.Keep("b", "elsewhere:1")
			} else {
				where.Store("elsewhere:1")
				a.Cast(context.Background(), "b", "other", body("x"))
			}
			elapse(time.Second)
			if !slices.Equal(got.bodies(), []string{"queued"}) {
				t.Errorf("%s: the node at the new address got %q", how, got.bodies())
			}
		})
	}
}

func TestAppFuncIsOmittedIfItDoesNotFit(t *testing.T) {
	bubble(t, func(w *world) {
		var app atomic.Value
		w.start("b", nil)
		a := w.start(strings.Repeat("a", 250), func(c *transport.Config) {
			c.Addr, c.Network = "a:1", w.net.Host("a")
			c.AppFunc = func() []byte { return app.Load().([]byte) }
		})
		for _, tt := range []struct{ sent, want []byte }{{[]byte("one"), []byte("one")}, {make([]byte, 256), nil}} {
			app.Store(tt.sent)
			w.connect(a, "b")
			settle()
			ups := w.seen("b", transport.LinkUp)
			if got := ups[len(ups)-1].Peer.App; !bytes.Equal(got, tt.want) {
				t.Errorf("got app data %q, want %q", got, tt.want)
			}
			a.Drop("b", true)
			settle()
		}
	})
}
