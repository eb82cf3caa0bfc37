package membership_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// A world combines a test with its cluster.
type world struct {
	*testing.T
	*clustertest.Cluster
}

// ring runs a test on n diskless nodes, "n1" and so on, that form one ring.
func ring(t *testing.T, n int, test func(*world)) {
	t.Helper()
	bubble(t, clustertest.Config{Node: noDisk}, n, test)
}

// standalone is like ring, but the nodes have not met each other.
func standalone(t *testing.T, n int, test func(*world)) {
	t.Helper()
	bubble(t, clustertest.Config{Node: noDisk}, 0, func(w *world) {
		for i := range n {
			w.Add(name(i))
		}
		test(w)
	})
}

// ringOnDisk is like ring, but the nodes save their state.
func ringOnDisk(t *testing.T, n int, test func(*world)) {
	t.Helper()
	bubble(t, clustertest.Config{}, n, test)
}

// bubble runs a test in a synctest bubble, on a ring of n nodes that are configured by c
// and run the given servers.
func bubble(t *testing.T, c clustertest.Config, n int, test func(*world), servers ...clustertest.StartFunc) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) { test(&world{t, c.New(t, n, servers...)}) })
}

func noDisk(c *membership.Config) { c.Dir = "" }

func name(i int) string { return "n" + string(rune('1'+i)) }

// ok fails the test if err is not nil. The message starts with what.
func (w *world) ok(what string, err error) {
	w.Helper()
	if err != nil {
		w.Fatalf("%s: %v", what, err)
	}
}

// meet calls Meet on node from with the address of node to.
func (w *world) meet(from, to string) {
	w.Helper()
	w.ok(from+" meets "+to, w.Node(from).Meet(w.Context(), to+":7022"))
}

// together runs the functions concurrently, and waits for all of them.
func together(fs ...func()) {
	var wait sync.WaitGroup
	for _, f := range fs {
		wait.Go(f)
	}
	wait.Wait()
}

// ids returns the IDs of a node's members, such as "n1 n2".
func ids(c *membership.Cluster) string {
	var ids []string
	for _, m := range c.Members() {
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, " ")
}

// wantRing waits until all nodes agree, and checks that the given nodes list exactly the
// members in want.
func (w *world) wantRing(want string, nodes ...string) {
	w.Helper()
	w.WaitAgree()
	for _, id := range nodes {
		if got := ids(w.Node(id)); got != want {
			w.Errorf("the ring of %s is %q, want %q", id, got, want)
		}
	}
}

// events returns the events of the given kinds that a node has emitted so far.
func events(c *membership.Cluster, kinds ...membership.EventKind) []membership.Event {
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	var events []membership.Event
	for e := range c.EventsSince(ctx, 0) {
		if slices.Contains(kinds, e.Kind) {
			events = append(events, e)
		}
	}
	return events
}

// elapse waits for d on the fake clock of a synctest bubble.
func elapse(d time.Duration) { <-time.After(d) }

func weight(c *membership.Cluster, id string) int {
	m, _ := c.Member(id)
	return m.Weight
}

// settlesIn is the longest pause of a seed search, and the time for a redial after it.
const settlesIn = 130 * time.Second
