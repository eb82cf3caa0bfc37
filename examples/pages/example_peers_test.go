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
