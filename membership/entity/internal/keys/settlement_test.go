package keys_test

import (
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity/internal/keys"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// A host with a store that has settled alone may create any key. Once its node has met a host in
// memory mode, that permission must end, even if the table has yet to apply the change.
func TestMayCreateObservesAJoinThatIsNotAppliedYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := clustertest.New(t, 2)
		seed, node := cluster.Nodes()[0], cluster.Add("new")
		inMemory, stored := protocol.NewInstance("a", protocol.Memory, ""), protocol.NewInstance("b", protocol.Stored, "")
		if err := route.NewAnnouncer(seed).Announce(t.Context(), "kind", inMemory); err != nil {
			t.Fatal(err)
		}
		if err := route.NewAnnouncer(node).Announce(t.Context(), "kind", stored); err != nil {
			t.Fatal(err)
		}
		router := route.NewRouter(node, "kind")
		keys := keys.New(t.Context(), keys.Config{Self: node.ID(), Instance: stored}, router.Placement())
		if attempt, _, _ := keys.BeginSettlement(); !keys.Settle(attempt, nil, true) {
			t.Fatal("the standalone host did not settle")
		}

		if err := node.Meet(t.Context(), seed.Addr()); err != nil {
			t.Fatal(err)
		}
		cluster.WaitAgree()
		result := make(chan bool, 1)
		go func() {
			ok, _ := keys.MayCreate("key")
			result <- ok
		}()
		synctest.Wait()
		keys.Apply(router.Placement())
		if <-result {
			t.Error("MayCreate = true, although a host in memory mode may hold the key")
		}
	})
}
