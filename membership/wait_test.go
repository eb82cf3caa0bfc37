package membership_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func TestWaitConvergedNamesLaggingMembers(t *testing.T) {
	ring(t, 3, func(w *world) {
		n1 := w.Node("n1")
		w.ok("wait", n1.WaitConverged(w.Context()))
		w.Network().Cut("n1", "n3")
		w.Network().Cut("n2", "n3")
		w.ok("insert", n1.Insert(w.Context(), node("x", 0)))
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		if err := n1.WaitConverged(ctx); err == nil || !strings.Contains(err.Error(), "converged: waiting for n3:") {
			t.Errorf("n3 lacks a node, and cannot be reached: %v", err)
		}
		elapse(time.Minute)
		w.ok("wait for those that are alive", n1.WaitConverged(w.Context()))
	})
}

// In a large ring a node has links to only eight members, and must learn the state of the
// others through them.
func TestWaitConvergedWaitsForAllAndOpensNoLinks(t *testing.T) {
	ring(t, 24, func(w *world) {
		links := func() (n int) {
			for _, c := range w.Nodes() {
				for _, p := range c.Kernel().Peers() {
					if p.Connected {
						n++
					}
				}
			}
			return n / 2
		}
		elapse(3 * time.Minute)
		before := links()
		ctx, cancel := context.WithTimeout(w.Context(), 2*time.Second)
		defer cancel()
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("first", 0)))
		w.ok("wait while nobody else does", w.Node("n1").WaitConverged(ctx))
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("x", 0)))
		var waits []func()
		for _, c := range w.Nodes() {
			waits = append(waits, func() {
				for { // until this node has received the change
					if _, in := c.Member("x"); in {
						break
					}
					elapse(time.Millisecond)
				}
				w.ok("wait", c.WaitConverged(w.Context()))
				for _, o := range w.Nodes() {
					if _, in := o.Member("x"); !in {
						t.Errorf("%s waited for all, and %s lacks a node", c.ID(), o.ID())
					}
				}
			})
		}
		if took := w.since(func() { together(waits...) }); took > 2*time.Second {
			t.Errorf("it took %v", took)
		}
		if after := links(); after > before {
			t.Errorf("there were %d links, and are %d", before, after)
		}
	})
}

// Programs call WaitConverged before they serve. It must also return on the first node of
// a cluster, and on a node that has left or was removed.
func TestWaitConvergedReturnsOnStandaloneNodes(t *testing.T) {
	joining := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Join = "", []string{"n1:7022"} }}
	wait := func(w *world, what, id string) {
		w.Helper()
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		w.ok(what, w.Node(id).WaitConverged(ctx))
	}
	bubble(t, joining, 1, func(w *world) { wait(w, "wait on the first node", "n1") })
	bubble(t, joining, 3, func(w *world) {
		_, err := w.Node("n2").Leave(w.Context())
		w.ok("leave", err)
		wait(w, "wait after Leave", "n2")
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n3"))
		elapse(time.Second)
		wait(w, "wait after being removed", "n3")
		w.Restart("n3")
		wait(w, "wait after being removed, and a restart", "n3")
	})
}

func TestWaitConvergedIgnoresNeverSeenMembers(t *testing.T) {
	ring(t, 2, func(w *world) {
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("x", 0)))
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		w.ok("wait", w.Node("n1").WaitConverged(ctx))
	})
}

// A round of polling lasts a quarter of a probe interval. Members that take longer to
// answer, because of distance or load, are still alive.
func TestWaitConvergedAcceptsSlowReplies(t *testing.T) {
	for _, size := range []int{3, 20} { // with and without a full mesh
		ring(t, size, func(w *world) {
			elapse(time.Minute)
			w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: 150 * time.Millisecond, DelayMax: 150 * time.Millisecond})
			ctx, cancel := context.WithTimeout(w.Context(), 10*time.Second)
			defer cancel()
			w.ok("insert", w.Node("n1").Insert(ctx, node("x", 0)))
			w.ok("wait", w.Node("n1").WaitConverged(ctx))
			for _, c := range w.Nodes() {
				if _, in := c.Member("x"); !in {
					t.Errorf("%s lacks the inserted node", c.ID())
				}
			}
		})
	}
}

func TestWaitConvergedReportsWhyTheJoinFails(t *testing.T) {
	tests := []struct {
		name, want string
		change     func(*membership.Config)
	}{
		{"wrong cookie", "cookie", func(c *membership.Config) { c.Cookie = transport.NewCookie() }},
		{"wrong cookie with MinMembers", "cookie", func(c *membership.Config) { c.Cookie, c.MinMembers = transport.NewCookie(), 2 }},
		{"wrong address", "nobody:7022", func(c *membership.Config) { c.Join = []string{"nobody:7022"} }},
		{"failed lookup", "registry is down", func(c *membership.Config) {
			c.Join, c.Discover = nil, func(context.Context) ([]string, error) { return nil, errors.New("registry is down") }
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			config := clustertest.Config{Node: func(c *membership.Config) {
				if c.ID == "late" {
					c.Join = []string{"n1:7022"}
					tt.change(c)
				}
			}}
			bubble(t, config, 1, func(w *world) {
				ctx, cancel := context.WithTimeout(w.Context(), 20*time.Second)
				defer cancel()
				err := w.Add("late").WaitConverged(ctx)
				if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), tt.want) {
					w.Errorf("WaitConverged = %v, want a deadline error that mentions %q", err, tt.want)
				}
			})
		})
	}
}

// A table of more than 256 entries does not fit into the reply to a Meet.
func TestWaitConvergedAfterMeetingAnOldCluster(t *testing.T) {
	const members = 5
	ring(t, members, func(w *world) {
		var former []membership.Node
		var formerIDs []string
		for i := range 300 {
			id := fmt.Sprint("former", i)
			former, formerIDs = append(former, membership.Node{ID: id, Addr: "n1:1"}), append(formerIDs, id)
		}
		w.ok("insert", w.Node("n1").Insert(w.Context(), former...))
		w.ok("remove", w.Node("n1").Remove(w.Context(), formerIDs...))
		w.WaitAgree()
		w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: 20 * time.Millisecond, DelayMax: 20 * time.Millisecond})
		c := w.Add("new")
		w.meet("new", "n1")
		if got := len(c.Members()); got != members+1 {
			t.Errorf("after Meet the node has %d members, want %d", got, members+1)
		}
		w.ok("wait", c.WaitConverged(w.Context()))
		if got, want := c.State().Digest, w.Node("n2").State().Digest; got != want {
			t.Errorf("after WaitConverged the node has the table %x, want %x", got, want)
		}
	})
}
