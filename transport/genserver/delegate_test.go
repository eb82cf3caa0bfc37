package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestInterceptorsSeeSeveralAttemptsAsOneMarkedCall(t *testing.T) {
	bubble(t, func(w *world) {
		var seen log[string]
		note := func(side string) transport.InterceptFunc {
			return func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
				seen.add(fmt.Sprintf("%s poll=%t detached=%t", side, r.LongPoll, r.Detached))
				return ctx, nil, nil
			}
		}
		k := w.node("c", func(c *transport.Config) {
			c.Interceptors = []transport.Interceptor{{Outgoing: note("out"), Incoming: note("in")}}
		})
		start(w, k, "box", recorder(new(log[int]), nil))

		ctx := genserver.WithDetached(genserver.WithLongPoll(w.t.Context(), "box", "put"))
		err := genserver.Intercept(ctx, k, "box", "put", func(ctx context.Context) (err error) {
			for _, ref := range []string{"missing", "box"} {
				_, err = genserver.Do[int](ctx, k, genserver.Message{Ref: ref, Event: "put", Value: 1, Intercepted: true})
			}
			return err
		})
		want(w.t, err, nil)
		if got, want := seen.list(), []string{"out poll=true detached=true", "in poll=true detached=false"}; !slices.Equal(got, want) {
			w.t.Errorf("the interceptors saw %q, want %q", got, want)
		}
		if stats, ok := genserver.StatsOf(k, "box"); !ok || stats.Handled != 1 {
			w.t.Errorf("StatsOf = %+v, %t, want one handled message", stats, ok)
		}
	})
}

func TestInitOnBehalfOfAHandlerCannotCallItsServer(t *testing.T) {
	everywhere(t, func(p *place) {
		spawn := func(caller context.Context, _ genserver.From, _ any) (waiting bool, err error) {
			_, err = genserver.Start(p.there, "child", func(ctx context.Context, _ *genserver.Server) error {
				ctx = genserver.OnBehalfOf(ctx, caller)
				waiting = genserver.IsWaiting(ctx, "parent") && !genserver.IsWaiting(ctx, "other")
				_, err := genserver.Call[bool](ctx, p.there, "parent", "spawn", nil)
				return err
			})
			if errors.Is(err, transport.ErrCallCycle) {
				return waiting, nil
			}
			return false, err
		}
		p.start("parent", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "spawn", spawn)
			return nil
		})
		if detected, err := call[bool](p, "parent", "spawn", nil); !detected {
			p.t.Errorf("the cycle was not detected: %v", err)
		}
	})
}
