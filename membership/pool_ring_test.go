package membership

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// BenchmarkRingAfterAJoin measures the first lookup after the 512th member has joined the cluster and its
// pool. The goal for Pool.Ring is at most twice the time of Cluster.Ring.
func BenchmarkRingAfterAJoin(b *testing.B) {
	meta, _ := marshalMeta(map[string]string{hostmeta.PoolPrefix + "p": "1"})
	author := placement.NewAuthor(rand.New(rand.NewPCG(1, 2)))
	before, after := new(view), new(view)
	for i := range 512 {
		id := fmt.Sprint("n", i)
		before, after = after, &view{entries: after.entries.Clone(), recs: after.recs.Clone()}
		after.entries.Set(author.Write(time.Now(), nil, id, placement.Op{Reason: placement.Met, By: id, Weight: DefaultWeight}))
		after.recs.Set(&liveness.Rec{Node: id, Meta: meta})
		after.members, after.digest.Placement = after.entries.All(), after.entries.Sum()
	}

	c := &Cluster{cfg: Config{ID: "n0"}}
	pool := &Pool{c: c, name: "p"}
	var spent [2]time.Duration
	for b.Loop() {
		for i, ring := range []func() *hashring.Snapshot{c.Ring, pool.Ring} {
			c.view.Store(before)
			ring()
			c.view.Store(after)
			began := time.Now()
			if n := ring().Len(); n != 512 {
				b.Fatalf("the ring has %d nodes", n)
			}
			spent[i] += time.Since(began)
		}
	}
	b.ReportMetric(float64(spent[1])/float64(b.N), "ns/op")
	b.ReportMetric(float64(spent[1])/float64(spent[0]), "pool/cluster")
}
