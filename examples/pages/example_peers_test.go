package pages_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// followPeers passes the live peers to publish, at once and after each change,
// until ctx ends or the node closes.
func followPeers(ctx context.Context, node *membership.Cluster, publish func(map[string]membership.Member)) {
	for {
		// Take the channel first, so that a change during the read is not missed.
		updated := node.Updated()

		peers := make(map[string]membership.Member)
		for _, m := range node.Members() {
			live := m.Status == membership.StatusAlive || m.Status == membership.StatusSuspect
			if live && m.ID != node.ID() {
				peers[m.ID] = m
			}
		}
		publish(peers)

		select {
		case <-updated:
		case <-node.Kernel().Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// This test covers the code of docs/how-to/switch-from-memberlist.md.
func TestPeerTableFollowsTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3)
		node := c.Node("n1")
		var table atomic.Pointer[map[string]membership.Member]

		// The context never ends, so the bubble fails unless the node's closing ends the loop.
		go followPeers(context.Background(), node, func(peers map[string]membership.Member) { table.Store(&peers) })

		wantPeers := func(step, want string) {
			t.Helper()
			time.Sleep(30 * time.Second)
			got := strings.Join(slices.Sorted(maps.Keys(*table.Load())), " ")
			if got != want {
				t.Fatalf("after %s, the peers are %q, want %q", step, got, want)
			}
		}
		wantPeers("the start", "n2 n3")

		c.Kill("n2")
		wantPeers("a crash", "n3")

		c.Restart("n2")
		if err := c.Add("n4").Meet(t.Context(), node.Addr()); err != nil {
			t.Fatal(err)
		}
		wantPeers("a restart and a join", "n2 n3 n4")

		if err := c.Node("n4").SetMeta(t.Context(), map[string]string{"role": "cache"}); err != nil {
			t.Fatal(err)
		}
		wantPeers("a change of metadata", "n2 n3 n4")
		if got := (*table.Load())["n4"].Meta["role"]; got != "cache" {
			t.Errorf("the role of n4 is %q, want cache", got)
		}

		if _, err := c.Node("n3").Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantPeers("a peer's departure", "n2 n4")

		if _, err := node.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantPeers("the node's own departure", "")
	})
}

// notifyPeers calls the functions of a memberlist.EventDelegate, until ctx ends or the node closes.
func notifyPeers(ctx context.Context, node *membership.Cluster, join, leave func(membership.Member), update func(old, now membership.Member)) {
	var known map[string]membership.Member
	followPeers(ctx, node, func(peers map[string]membership.Member) {
		for id, old := range known {
			if _, live := peers[id]; !live {
				leave(old)
			}
		}
		for id, now := range peers {
			switch old, wasLive := known[id]; {
			case !wasLive:
				join(now)
			case old.Addr != now.Addr || !maps.Equal(old.Meta, now.Meta):
				update(old, now)
			}
		}
		known = peers
	})
}

func TestCallbacksHaveTheOldMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 2)
		calls := make(chan string, 10)
		go notifyPeers(context.Background(), c.Node("n1"),
			func(m membership.Member) { calls <- "join " + m.ID },
			func(m membership.Member) { calls <- "leave " + m.Meta["role"] },
			func(old, now membership.Member) { calls <- old.Meta["role"] + ">" + now.Meta["role"] })

		for _, role := range []string{"cache", "queue"} {
			time.Sleep(5 * time.Second)
			if err := c.Node("n2").SetMeta(t.Context(), map[string]string{"role": role}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		c.Kill("n2")

		for _, want := range []string{"join n2", ">cache", "cache>queue", "leave queue"} {
			if got := <-calls; got != want {
				t.Fatalf("got the call %q, want %q", got, want)
			}
		}
	})
}

// startMeta returns the Config.Meta that oldest needs. Its values sort by time.
func startMeta() map[string]string {
	return map[string]string{"started": time.Now().UTC().Format("2006-01-02T15:04:05.000Z")}
}

// oldest returns the ID of the live member that started first. Call WaitConverged before it.
func oldest(node *membership.Cluster) (id string) {
	var first string
	for _, m := range node.Members() { // sorted by ID, which breaks ties
		live := m.Status == membership.StatusAlive || m.Status == membership.StatusSuspect
		if live && (id == "" || m.Meta["started"] < first) {
			id, first = m.ID, m.Meta["started"]
		}
	}
	return id
}

func TestRestartedMemberIsNoLongerTheOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Config{Node: func(c *membership.Config) { c.Meta = startMeta() }}.New(t, 3)
		if got := oldest(c.Node("n3")); got != "n1" {
			t.Errorf("the oldest member is %q, want n1", got)
		}
		c.Restart("n1")
		c.WaitAgree()
		if got := oldest(c.Node("n1")); got != "n2" {
			t.Errorf("after a restart of n1, the oldest member is %q, want n2", got)
		}
	})
}
