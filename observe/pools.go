package observe

import "github.com/clusterluck/clusterluck/membership"

var (
	mPoolMembers = gauge("pool_members", "Live members of a pool, as seen by this node.", "pool")
	mPoolShare   = gauge("pool_owned_ratio", "Fraction of a pool's keys that this node owns.", "pool")
	mPoolDrained = gauge("pool_drained", "1 if an operator's drain keeps this node out of a pool.", "pool")
	mPoolFailing = gauge("pool_failing", "1 if a pool is empty, and a request of this node has failed for that reason within a minute.", "pool")
	mServerDead  = gauge("server_dead", "1 if a GenServer has crashed permanently or is not running, and fails this node's share of a pool's requests.", "server")

	mServerOverloaded = gauge("server_overloaded", "1 if a GenServer keeps refusing calls or letting them time out, or has more casts than a stop could finish.", "server")
)

// poolGauges holds the values of one label. Those of several pools are added up only under the label other.
type poolGauges struct {
	members, share, drained, failing float64
}

// pools reports each pool that a scrape has seen. One that has disappeared stays, with no members.
func (c *collector) pools(put putter, members []membership.Member, health membership.PoolHealth) {
	gauges := map[string]*poolGauges{other: {}} // so that the families exist without pools
	of := func(pool string) *poolGauges {
		label := c.poolLabels.admit(pool, maxPools)
		if gauges[label] == nil {
			gauges[label] = new(poolGauges)
		}
		return gauges[label]
	}
	for label := range c.poolLabels.values.Range {
		of(label.(string))
	}

	for _, name := range health.Failing {
		of(name).failing = 1
	}
	for _, name := range health.Drained {
		of(name).drained = 1
	}
	for _, m := range members {
		for _, name := range m.Pools() {
			of(name).members++
			if m.ID == c.cluster.ID() {
				of(name).share += ownedShare(c.cluster.Pool(name).Ring(), m.ID)
			}
		}
	}

	for label, g := range gauges {
		put(mPoolMembers, g.members, label)
		put(mPoolShare, g.share, label)
		put(mPoolDrained, g.drained, label)
		put(mPoolFailing, g.failing, label)
	}
}

// markServers reports a gauge that is 1 for the given servers.
func (c *collector) markServers(put putter, m metric, names []string) {
	values := map[string]float64{other: 0}
	for _, name := range names {
		values[c.serverLabels.admit(name, maxServers)] = 1
	}
	for label, value := range values {
		put(m, value, label)
	}
}
