package pages_test

import (
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// This test is shown in docs/how-to/test-a-cluster.md.
func TestPoolHealsAfterAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3) // n1, n2 and n3; further arguments start your servers on each
		for _, node := range c.Nodes() {
			if err := node.Pool("workers").Register(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		pool := c.Node("n1").Pool("workers")

		c.Partition("n3")
		c.WaitAgree() // until each side has declared the other down
		if n := pool.Ring().Len(); n != 2 {
			t.Errorf("n1 sees %d workers during the partition, want 2", n)
		}

		c.Heal()
		c.WaitAgree()
		if n := pool.Ring().Len(); n != 3 {
			t.Errorf("n1 sees %d workers after the partition, want 3", n)
		}
	})
}
