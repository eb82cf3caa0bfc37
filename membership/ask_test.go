package membership_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A plan that the operator has reviewed must not be applied to a ring that has changed
// since.
func TestOperatorCommitRejectsStaleState(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := start(t, network, "a")
		defer a.Close()
		o := operator(t, network, transport.RoleAdmin, a)
		ctx := t.Context()
		insert := func(id string) membership.Changes {
			return membership.Changes{Insert: []membership.Node{{ID: id, Addr: id + ":1"}}}
		}
		before, err := o.State(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := o.Commit(ctx, insert("x"), before); err != nil {
			t.Fatal(err)
		}
		if err := o.Commit(ctx, insert("y"), before); !errors.Is(err, membership.ErrChanged) {
			t.Errorf("Commit with a stale state returned %v, want ErrChanged", err)
		}
		if _, ok := a.Member("y"); ok {
			t.Error("the rejected change was applied")
		}
		if _, ok := a.Member("x"); !ok {
			t.Error("the first was not made")
		}
	})
}

func TestUnjoinedNodeReportsItselfBehind(t *testing.T) {
	joining := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Join = "", []string{"nobody:7022"} }}
	bubble(t, joining, 0, func(w *world) {
		c := w.Add("n1")
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		if behind, err := (membership.Operator{Kernel: c.Kernel(), Node: "n1"}).Behind(ctx); err != nil || !slices.Equal(behind, []string{"n1"}) {
			t.Errorf("%q are behind, error %v, want n1", behind, err)
		}
		if err := c.WaitConverged(ctx); err == nil || !strings.Contains(err.Error(), "no cluster joined yet") {
			t.Errorf("WaitConverged returned %v", err)
		}
	})
}

func TestOperatorListsMembersThatAreBehind(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a, b := start(t, network, "a"), start(t, network, "b")
		defer a.Close()
		defer b.Close()
		o := operator(t, network, transport.RoleObserver, a)
		if err := a.Meet(t.Context(), b.Addr()); err != nil {
			t.Fatal(err)
		}
		if behind, err := o.Behind(t.Context()); err != nil || len(behind) > 0 {
			t.Errorf("%v are behind, error %v", behind, err)
		}
		network.Cut("a", "b")
		if err := a.Insert(t.Context(), membership.Node{ID: "x", Addr: "x:1"}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if behind, err := o.Behind(ctx); err != nil || !slices.Equal(behind, []string{"b"}) {
			t.Errorf("%v are behind, error %v, want b", behind, err)
		}
	})
}
