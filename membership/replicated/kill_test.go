package replicated

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A test cluster holds back the OnStop functions of a killed node, so the store must end without them.
func TestKilledStoreReleasesItsStorage(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		stores := make(map[string]*Store)
		c := clustertest.New(t, 3, func(node *membership.Cluster) (*genserver.Server, error) {
			if stores[node.ID()] == nil {
				stores[node.ID()] = New(newMemory(nil))
			}
			return genserver.Start(node.Kernel(), serverName, stores[node.ID()].Init)
		})
		if err := stores["n1"].Create(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		elapse(5 * time.Second)
		if err := stores["n2"].Set(t.Context(), "k", []byte("v")); err != nil {
			t.Fatal(err)
		}

		storage := stores["n2"].storage.(*memory)
		writes := func() int {
			synctest.Wait()
			storage.mu.Lock()
			defer storage.mu.Unlock()
			return storage.writes
		}
		before := writes()
		c.Kill("n2")
		elapse(5 * time.Second)
		if n := writes() - before; n != 0 {
			t.Errorf("the killed store has made %d writes", n)
		}

		c.Restart("n2")
		c.WaitAgree()
		if values, _, err := stores["n2"].Get(t.Context(), "k"); len(values) != 1 || err != nil {
			t.Errorf("after the restart, got %q, %v, want one value", values, err)
		}
	})
}
