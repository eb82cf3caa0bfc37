package membership_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func idsIn(ring *hashring.Snapshot) (ids []string) {
	for n := range ring.Nodes() {
		ids = append(ids, n.ID)
	}
	slices.Sort(ids)
	return ids
}

func registerAll(t *testing.T, c *clustertest.Cluster) {
	for _, n := range c.Nodes() {
		if err := n.Pool("work").Register(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
	}
}

func TestPoolRingChangesYieldsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3)
		changes, result := c.Node("n1").Pool("work").RingChanges(t.Context()), make(chan []string)
		go func() {
			var seen []string
			for before, after := range changes {
				seen = append(seen, fmt.Sprint(idsIn(before), idsIn(after)))
			}
			result <- seen
		}()

		registerAll(t, c)
		if err := c.Node("n2").Pool("other").Register(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Kill("n3")
		c.WaitAgree()
		c.Kill("n1") // ends the iteration

		want := []string{"[] [n1]", "[n1] [n1 n2]", "[n1 n2] [n1 n2 n3]", "[n1 n2 n3] [n1 n2]"}
		if got := <-result; len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// The command suspends a member's pools before a leave or a removal. Its executor may be an earlier release, or be lost.
func TestPoolRingFollowsASuspension(t *testing.T) {
	for _, end := range []string{"undone", "expired", "left and rejoined"} {
		t.Run(end, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3)
				registerAll(t, c)
				suspend := func(d time.Duration) error {
					_, err := genserver.Call[struct{}](context.Background(), c.Node("n1").Kernel(), "command@n3", "suspend-pools", d)
					return err
				}
				wantMembers := func(err error, want ...string) {
					t.Helper()
					time.Sleep(5 * time.Second)
					for _, n := range c.Nodes() {
						if got := idsIn(n.Pool("work").Ring()); err != nil || !slices.Equal(got, want) {
							t.Fatalf("%s has the members %q, want %q; error %v", n.ID(), got, want, err)
						}
					}
				}

				wantMembers(suspend(time.Minute), "n1", "n2")
				if !c.Node("n3").State().PoolHealth {
					t.Error("an earlier release would not end the suspension")
				}

				var err error
				switch end {
				case "undone":
					err = suspend(0)
				case "expired":
					time.Sleep(time.Minute)
				default:
					if _, err = c.Node("n3").Leave(t.Context()); err == nil {
						err = c.Node("n3").Meet(t.Context(), c.Node("n1").Addr())
					}
				}
				wantMembers(err, "n1", "n2", "n3")
			})
		})
	}
}

func TestPoolRingIsEmptyUntilTheNodeHasJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Config{Node: func(c *membership.Config) {
			if c.ID == "late" {
				c.Join = []string{"n1:7022"}
			}
		}}.New(t, 1)
		c.Kill("n1")
		pool := c.Add("late").Pool("work")
		registerAll(t, c)
		if got := idsIn(pool.Ring()); len(got) > 0 {
			t.Errorf("before the join, the members are %q", got)
		}

		c.Restart("n1")
		time.Sleep(time.Minute)
		if got := idsIn(pool.Ring()); !slices.Equal(got, []string{"late"}) {
			t.Errorf("after the join, the members are %q", got)
		}
	})
}
