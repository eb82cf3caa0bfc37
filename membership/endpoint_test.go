package membership_test

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// operator connects to a node as a client with the given role.
func operator(t *testing.T, network *transporttest.Network, role transport.Role, to *membership.Cluster) membership.Operator {
	t.Helper()
	k, err := transport.Start(t.Context(), transport.Config{ID: "tool", Role: role, Cookie: cookie, Network: network.Host("tool")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Abort)
	id, err := k.Connect(t.Context(), to.Addr())
	if err != nil {
		t.Fatal(err)
	}
	return membership.Operator{Kernel: k, Node: id}
}

func TestOperatorCommands(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a, b := start(t, network, "a"), start(t, network, "b")
		defer a.Close()
		defer b.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		o := operator(t, network, transport.RoleAdmin, a)

		if err := o.Meet(ctx, b.Addr()); err != nil {
			t.Fatal(err)
		}
		if err := o.Join(ctx, "other"); !errors.Is(err, membership.ErrJoined) {
			t.Errorf("joining another ring returned %v, want ErrJoined", err)
		}
		if err := o.Apply(ctx, membership.Changes{Update: []membership.Node{{ID: "b", Weight: 6}}}); err != nil {
			t.Fatal(err)
		}
		state, err := o.State(ctx)
		if err != nil || state.Members != 2 || state.Ring != "ring" {
			t.Errorf("state %+v, error %v", state, err)
		}
		if flows, err := o.Plan(ctx, membership.Changes{Remove: []string{"b"}}); err != nil || len(flows) != 1 || flows[0].To != "a" {
			t.Errorf("a plan moves %v, error %v", flows, err)
		}
		links, err := o.Links(ctx)
		if err != nil || len(links) != 1 || links[0].Node != "b" || !links[0].Connected || links[0].BytesOut == 0 {
			t.Errorf("links %+v, error %v", links, err)
		}
		servers, err := o.Servers(ctx)
		if err != nil || len(servers) != 2 || servers[0].Name != "command" || servers[0].Handled < 5 || servers[1].Name != "gossip" {
			t.Errorf("servers %+v, error %v", servers, err)
		}
		events, err := o.Events(ctx, 0)
		if err != nil || len(events) == 0 || events[0].Seq != 1 {
			t.Errorf("events %v, error %v", events, err)
		}
		why, err := o.Why(ctx, "b")
		if err != nil || !why.Present || len(why.Operations) != 1 || why.Operations[0].Weight != 6 || why.Operations[0].By != "a" {
			t.Errorf("why %+v, error %v", why, err)
		}
		if n, err := o.Leave(ctx); err != nil || n != 1 {
			t.Errorf("Leave confirms %d, error %v", n, err)
		}
	})
}

// Programs print these values, so nested fields must follow the same lowercase naming as
// the others.
func TestJSONKeysStartInLowercase(t *testing.T) {
	for _, v := range []any{
		membership.State{}, membership.Member{Meta: map[string]string{}}, membership.Settings{},
		membership.Explanation{Operations: []membership.Operation{{}}, Evidence: []membership.Event{{Body: []byte("x")}}},
	} {
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		if upper := regexp.MustCompile(`"[A-Z]\w*":`).FindAll(text, -1); upper != nil {
			t.Errorf("%T has names in upper case: %s", v, upper)
		}
	}
}

func TestObserversCannotMakeChanges(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := start(t, network, "a")
		defer a.Close()
		o := operator(t, network, transport.RoleObserver, a)
		if members, err := o.Members(t.Context()); err != nil || len(members) != 1 {
			t.Errorf("members %v, error %v", members, err)
		}
		ctx := t.Context()
		for what, do := range map[string]func() error{
			"meet":      func() error { return o.Meet(ctx, a.Addr()) },
			"join":      func() error { return o.Join(ctx, "other") },
			"leave":     func() error { _, err := o.Leave(ctx); return err },
			"apply":     func() error { return o.Apply(ctx, membership.Changes{}) },
			"commit":    func() error { return o.Commit(ctx, membership.Changes{}, a.State()) },
			"configure": func() error { return o.Configure(ctx, a.Settings()) },
			"broadcast": func() error { return o.Broadcast(ctx, "topic", nil) },
			"rotate":    func() error { return o.RotateCookie(ctx, "", membership.CookieUsed) },
		} {
			if err := do(); !errors.Is(err, transport.ErrDenied) {
				t.Errorf("%s by an observer returned %v, want ErrDenied", what, err)
			}
		}
	})
}

// Rotated events name the cookie in use. Only roles that hold the cookie may see its ID.
func TestObserversCannotSeeCookieIDs(t *testing.T) {
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Cookie = cookie }}, 2, func(w *world) {
		n1 := w.Node("n1")
		accepted, _ := n1.Kernel().CookieIDs()
		w.ok("rotate", n1.RotateCookie(w.Context(), accepted[0], membership.CookieUsed))
		for role, want := range map[transport.Role]bool{transport.RoleAdmin: true, transport.RoleObserver: false} {
			o := operator(w.T, w.Network(), role, n1)
			events, err := o.Events(w.Context(), 0)
			w.ok("events", err)
			why, err := o.Why(w.Context(), "") // the events that concern no particular node
			w.ok("why", err)
			for _, told := range []any{events, why} {
				text, err := json.Marshal(told)
				w.ok("encode it", err)
				if !strings.Contains(string(text), `"rotated"`) || strings.Contains(string(text), accepted[0]) != want {
					t.Errorf("in the role of %v one reads %s", role, text)
				}
			}
		}
	})
}
