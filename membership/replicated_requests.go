package membership

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// ReplicatedRequestStats counts the requests of one operation of a replicated store, since the node started. A
// member counts those that it coordinates, for its own callers and for clients. A client counts those that no
// member has answered. The sum over all nodes thus has each request once, unless it has failed over or has timed out.
type ReplicatedRequestStats struct {
	// Store is the name of the store.
	Store string
	// Op is "get", "get-entry", "set", "put", "extend", "clear", "delete", "keys", "export" or "import".
	Op string
	// Results holds the number of requests by their result: "ok", "invalid" for a limit or a version, "overloaded",
	// "canceled" or "unavailable".
	Results map[string]uint64
	// Duration is the sum of their durations.
	Duration time.Duration
	// Within holds the number of requests that took at most a given time, for times from 100 microseconds to 10 seconds.
	Within map[time.Duration]uint64
}

// ReplicatedRequests returns the statistics of the requests to replicated stores, sorted by store and operation.
func (c *Cluster) ReplicatedRequests() (all []ReplicatedRequestStats) {
	for _, counter := range c.requests.Range {
		all = append(all, counter.(*requestCounter).stats())
	}
	slices.SortFunc(all, func(a, b ReplicatedRequestStats) int {
		return cmp.Or(cmp.Compare(a.Store, b.Store), cmp.Compare(a.Op, b.Op))
	})
	return all
}

// CountRequests returns the function that records a request of an operation. The given results are reported
// before they first occur, so that a monitor sees their first increase.
func (r reporter) CountRequests(store, op string, results []string) func(result string, took time.Duration) {
	fresh := &requestCounter{store: store, op: op, results: make(map[string]uint64)}
	for _, result := range results {
		fresh.results[result] = 0
	}
	counter, _ := r.c.requests.LoadOrStore([2]string{store, op}, fresh)
	return counter.(*requestCounter).record
}

// latencyBounds holds the upper bounds of the buckets of a requestCounter.
var latencyBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// A requestCounter collects one [ReplicatedRequestStats].
type requestCounter struct {
	store, op string

	mu       sync.Mutex
	results  map[string]uint64
	duration time.Duration
	buckets  [len(latencyBounds) + 1]uint64 // the last has no bound
}

func (c *requestCounter) record(result string, took time.Duration) {
	bucket, _ := slices.BinarySearch(latencyBounds[:], took)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.results[result]++
	c.duration += took
	c.buckets[bucket]++
}

func (c *requestCounter) stats() ReplicatedRequestStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := ReplicatedRequestStats{
		Store: c.store, Op: c.op, Results: maps.Clone(c.results), Duration: c.duration,
		Within: make(map[time.Duration]uint64),
	}
	var total uint64
	for i, bound := range latencyBounds {
		total += c.buckets[i]
		s.Within[bound] = total
	}
	return s
}
