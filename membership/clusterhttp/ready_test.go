package clusterhttp_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// Each of two brief disagreements gets a grace period, even if every probe falls into one.
func TestGraceIsIndependentOfProbes(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := clustertest.New(t, 4)
		h, err := clusterhttp.New(c.Node("n1"), clusterhttp.Config{LoopbackOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, hung := range []string{"n3", "n4"} {
			time.Sleep(time.Minute)
			c.Network().Freeze(hung)
			if err := c.Node("n1").Insert(t.Context(), membership.Node{ID: "after-" + hung, Addr: "nowhere:1"}); err != nil {
				t.Fatal(err)
			}
			if err := h.Ready(t.Context()); err != nil {
				t.Errorf("right after %s hung: %v", hung, err)
			}
		}
	})
}

// The grace period starts with the disagreement, not with the first probe that sees it, and
// further changes do not extend it.
func TestGraceEndsWithoutProbes(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		// With this profile, each hung member is still live when the next one hangs.
		c := clustertest.Config{Node: func(c *membership.Config) { c.Profile = membership.WAN }}.New(t, 9)
		h, err := clusterhttp.New(c.Node("n1"), clusterhttp.Config{LoopbackOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := h.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i := range 4 {
			c.Network().Freeze(fmt.Sprint("n", i+2))
			if err := c.Node("n1").Insert(t.Context(), membership.Node{ID: fmt.Sprint("new", i), Addr: "nowhere:1"}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(8 * time.Second)
		}
		c.Network().Freeze("n6")
		if h.Ready(t.Context()) == nil {
			t.Errorf("ready after 32 s of disagreement; members: %v", c.Node("n1").Members())
		}
	})
}
