package genserver_test

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

type intMethod = genserver.Method[int, int]

var addMethod = intMethod{Server: "sum", Name: "add"}

// adder returns a handler that adds its requests up.
func adder() func(context.Context, genserver.From, int) (int, error) {
	total := 0
	return func(_ context.Context, _ genserver.From, n int) (int, error) {
		total += n
		return total, nil
	}
}

// adding returns the init function of a server whose method m is an adder.
func adding(m intMethod) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		m.Handle(s, adder())
		return nil
	}
}

func TestMethodWorksWithUntypedCallersAndHandlers(t *testing.T) {
	untyped := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "add", adder())
		return nil
	}
	for _, init := range []func(context.Context, *genserver.Server) error{adding(addMethod), untyped} {
		everywhere(t, func(p *place) {
			t, ctx := p.t, p.t.Context()
			p.start("sum", init)

			want(t, addMethod.Cast(ctx, p.here, p.there.ID(), 1), nil)
			want(t, cast(p, "sum", "add", 2), nil)
			if got, err := addMethod.Call(ctx, p.here, p.there.ID(), 4); got != 7 || err != nil {
				t.Errorf("the typed call = %d, %v, want 7", got, err)
			}
			if got, err := call[int](p, "sum", "add", 8); got != 15 || err != nil {
				t.Errorf("the untyped call = %d, %v, want 15", got, err)
			}
		})
	}
}

func TestMethodOfComputedServer(t *testing.T) {
	shard := func(i int) intMethod { return intMethod{Server: "shard-" + strconv.Itoa(i), Name: "add"} }
	everywhere(t, func(p *place) {
		for i := range 3 {
			p.start(shard(i).Server, adding(shard(i)))
			if got, err := shard(i).Call(p.t.Context(), p.here, p.there.ID(), 5); got != 5 || err != nil {
				p.t.Errorf("shard %d = %d, %v, want 5", i, got, err)
			}
		}
	})
}

func TestMethodMultiCallYieldsNodes(t *testing.T) {
	bubble(t, func(w *world) {
		t, ctx, a := w.t, w.t.Context(), w.nodes["a"]
		start(w, a, "sum", adding(addMethod))
		start(w, w.nodes["b"], "sum", adding(addMethod))
		want(t, addMethod.Cast(ctx, a, "b", 10), nil)
		want(t, addMethod.Cast(ctx, a, "", 100), transport.ErrUnknownNode)

		results := maps.Collect(addMethod.MultiCall(ctx, a, []string{"a", "b", ""}, 1))
		if results["a"].Reply != 1 || results["b"].Reply != 11 || !transport.NotDelivered(results[""].Err) {
			t.Errorf("got %v, want 1 from a, 11 from b, and a refusal of the empty ID", results)
		}
	})
}

func TestMethodTimers(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.nodes["a"]
		s := start(w, a, "sum", adding(addMethod))
		addMethod.SendAfter(s, time.Second, 100)
		stop := addMethod.Every(s, time.Second, 1)
		elapse(3500 * time.Millisecond)
		stop()
		elapse(time.Minute)

		if got, err := addMethod.Call(w.t.Context(), a, "a", 0); got != 103 || err != nil {
			w.t.Errorf("the total = %d, %v, want 103", got, err)
		}
	})
}

func TestWrongMethodFailsTheStart(t *testing.T) {
	other := intMethod{Server: "other", Name: "add"}
	tick := intMethod{Server: "sum", Name: "tick"}
	tests := []struct {
		name    string
		mistake func(s *genserver.Server)
		want    string
	}{
		{"another server", func(s *genserver.Server) { other.Handle(s, adder()) }, `Method.Server "other", want "sum"`},
		{"no server", func(s *genserver.Server) { intMethod{Name: "get"}.Handle(s, adder()) }, `Method.Server "", want "sum"`},
		{"empty declaration", func(s *genserver.Server) { intMethod{}.Handle(s, adder()) }, "invalid Method.Name"},
		{"one name twice", func(s *genserver.Server) { addMethod.Handle(s, adder()) }, `"add" is handled twice`},
		{"a timer without a handler", func(s *genserver.Server) { tick.Every(s, time.Second, 1) }, `"tick" has a timer, but no handler`},
		{"a delay without a handler", func(s *genserver.Server) { tick.SendAfter(s, time.Hour, 1) }, `"tick" has a timer, but no handler`},
		{"an untyped handler after it", func(s *genserver.Server) {
			tick.Handle(s, adder())
			genserver.Handle(s, "tick", adder())
		}, `"tick" is handled twice`},
		{"an untyped handler before it", func(s *genserver.Server) { genserver.Handle(s, "add", adder()) }, `"add" is handled twice`},
		{"Every of another server", func(s *genserver.Server) { other.Every(s, time.Second, 1)() }, `"other"`},
		{"SendAfter of another server", func(s *genserver.Server) { other.SendAfter(s, time.Second, 1)() }, `"other"`},
	}
	bubble(t, func(w *world) {
		for _, tt := range tests {
			s, err := genserver.Start(w.nodes["a"], "sum", func(_ context.Context, s *genserver.Server) error {
				tt.mistake(s)
				addMethod.Handle(s, adder())
				return nil
			})
			if err == nil {
				w.t.Errorf("%s: the server started", tt.name)
				want(w.t, s.Stop(w.t.Context()), nil)
				continue
			}
			want(w.t, err, transport.ErrName)
			if !strings.Contains(err.Error(), tt.want) {
				w.t.Errorf("%s: got %v, want %s", tt.name, err, tt.want)
			}
		}
	})
}

func TestMethodTimerAcceptsAnyHandlerOfInit(t *testing.T) {
	fallback := func(context.Context, genserver.From, string, genserver.Payload) (any, error) { return nil, nil }
	bubble(t, func(w *world) {
		for _, handle := range []func(*genserver.Server){
			func(s *genserver.Server) { addMethod.Handle(s, adder()) },
			func(s *genserver.Server) { genserver.Handle(s, "add", adder()) },
			func(s *genserver.Server) { s.HandleAny(fallback) },
		} {
			s := start(w, w.nodes["a"], "sum", func(_ context.Context, s *genserver.Server) error {
				addMethod.Every(s, time.Second, 1)
				handle(s)
				return nil
			})
			want(w.t, s.Stop(w.t.Context()), nil)
		}
	})
}

func TestMethodWithReferenceAsServerIsRefused(t *testing.T) {
	bubble(t, func(w *world) {
		t, ctx, a := w.t, w.t.Context(), w.nodes["a"]
		start(w, w.nodes["b"], "sum", adding(addMethod))

		onB := intMethod{Server: "sum@b", Name: "add"}
		_, err := onB.Call(ctx, a, "a", 1)
		want(t, err, transport.ErrName)
		want(t, onB.Cast(ctx, a, "a", 1), transport.ErrName)
	})
}

func TestMethodHandleAfterInit(t *testing.T) {
	bubble(t, func(w *world) {
		t, ctx, a := w.t, w.t.Context(), w.nodes["a"]
		s := start(w, a, "sum", adding(addMethod))
		_, err := addMethod.Call(ctx, a, "a", 10)
		want(t, err, nil)

		addMethod.Handle(s, adder())
		if got, err := addMethod.Call(ctx, a, "a", 1); got != 1 || err != nil {
			t.Errorf("the new handler's total = %d, %v, want 1", got, err)
		}

		intMethod{Server: "other", Name: "add"}.Handle(s, adder())
		<-s.Done()
		want(t, s.Err(), transport.ErrCrashed)
	})
}
