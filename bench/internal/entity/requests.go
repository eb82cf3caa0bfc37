package entity

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
)

// requestTrials returns the comparisons of request IDs and large states with SQL.
func requestTrials(quick bool) []trial {
	most, spread, calls := 100_000, 500, 3200
	if quick {
		most, spread, calls = 2500, 50, 320
	}
	hot := []goal{{throughput, minRatio, 0.3}, {walWritten, maxValue, 2}}
	large := largeState(100_000)
	return []trial{
		requests{keys: 1, callers: 1, calls: 150, held: 1800}.idTrial(hot...),
		requests{keys: 1, callers: 1, calls: 150, held: most}.idTrial(hot...),
		requests{keys: 64, callers: 16, calls: calls, held: spread}.idTrial(goal{throughput, minRatio, 0.6}, goal{metric: walWritten}),
		requests{keys: 1, callers: 1, calls: 50, data: large, delta: 1}.trial("100 kB state, changed",
			"the SQL rewrites the same bytes, with the server's default compression",
			goal{serverTime, maxRatio, 0.5}, goal{metric: walWritten}),
		requests{keys: 1, callers: 1, calls: 50, data: large, withID: true}.trial("100 kB state, unchanged",
			"each call has a request ID, so it must commit",
			goal{walWritten, maxValue, 3}, goal{totalTime, maxRatio, 3.5}),
	}
}

// largeState returns size bytes that compress like a list of records.
func largeState(size int) []byte {
	r := rand.New(rand.NewPCG(1, 1))
	var data []byte
	for len(data) < size {
		data = fmt.Appendf(data, `{"sku":"%x","quantity":%d,"cents":%d}`, r.Uint64(), r.IntN(100), r.IntN(1e6))
	}
	return data[:size]
}

// requests describes calls that add to counters on one host.
type requests struct {
	keys, callers, calls int

	delta  int // 1, or 0 for calls that change nothing
	withID bool
	held   int    // request IDs that each key holds beforehand
	data   []byte // the rest of each state
}

func (r requests) idTrial(goals ...goal) trial {
	r.delta, r.withID = 1, true
	name := fmt.Sprintf("%d request IDs each, keys %d, callers %d", r.held, r.keys, r.callers)
	return r.trial(name, "the SQL updates the count, and inserts the ID with its reply, in one statement", goals...)
}

func (r requests) trial(name, method string, goals ...goal) trial {
	if !slices.ContainsFunc(goals, func(g goal) bool { return g.metric == totalTime }) {
		goals = append(goals, goal{metric: totalTime})
	}
	return trial{name: name, method: method, goals: goals, rival: "SQL", ours: r.onEntities, theirs: r.onSQL}
}

func (r requests) onEntities(b *testbed) (outcome, error) {
	stores, err := b.newStores(1)
	if err != nil {
		return nil, err
	}
	if err := b.host(counterKind(true, r.data), stores); err != nil {
		return nil, err
	}
	node := b.hosts.nodes[0]
	keys := node.ownedKeys(r.keys)
	c := r.newCounter("clusterluck", func(ctx context.Context, _, key int) (int, error) {
		if !r.withID {
			return addMethod.Call(ctx, node.Cluster, keys[key], r.delta)
		}
		return addMethod.CallWithID(ctx, node.Cluster, keys[key], cryptorand.Text(), r.delta)
	})
	// Many callers share commits, so they store the IDs quickly.
	if err := r.call(c, 256, r.keys*r.held); err != nil {
		return nil, err
	}
	return r.measure(b, c)
}

func (r requests) onSQL(b *testbed) (outcome, error) {
	b.keys, b.padding = make([]string, r.keys), r.data
	t, err := b.createTable("counts", hostConns)
	if err != nil {
		return nil, err
	}
	t.exec(`CREATE TABLE requests (key integer, id text, reply bigint, created timestamptz DEFAULT now(), PRIMARY KEY (key, id))`)
	t.exec(`CREATE INDEX ON requests (created)`) // for expiry
	t.exec(`INSERT INTO requests SELECT id, upper(md5(random()::text)), 0 FROM $table, generate_series(1, $1)`, r.held)
	rewrite := t.prepare(`UPDATE $table SET n = n + $2, padding = $3 WHERE id = $1 RETURNING n`)
	// A repeated ID would violate the primary key, which undoes the update.
	once := t.prepare(`WITH updated AS (UPDATE $table SET n = n + $2 WHERE id = $1 RETURNING id, n)
		INSERT INTO requests SELECT id, $3, n FROM updated RETURNING reply`)
	if t.err != nil {
		return nil, t.err
	}
	return r.measure(b, r.newCounter("SQL", func(_ context.Context, _, key int) (int, error) {
		if !r.withID {
			return queryCount(rewrite, key, r.delta, r.data)
		}
		return queryCount(once, key, r.delta, cryptorand.Text())
	}))
}

func (r requests) newCounter(name string, op operation) *counter {
	c := &counter{name: name, add: op, calls: make([]atomic.Int64, r.keys), sums: make([]atomic.Int64, r.keys)}
	if r.delta == 0 {
		c.read = op
	}
	return c
}

func (r requests) measure(b *testbed, c *counter) (outcome, error) {
	// The first calls open connections and plan statements.
	if err := r.call(c, r.callers, 10*r.callers); err != nil {
		return nil, err
	}
	return b.measure(r.calls, func() error { return r.call(c, r.callers, r.calls) })
}

// call makes n calls, to each key in turn, and checks their replies.
func (r requests) call(c *counter, callers, n int) error {
	step := c.increment
	if c.read != nil {
		step = c.view
	}
	var begun atomic.Int64
	_, err := c.run(callers, step, func(*rand.Rand) (int, bool) {
		i := int(begun.Add(1))
		return i % r.keys, i <= n
	})
	return err
}
