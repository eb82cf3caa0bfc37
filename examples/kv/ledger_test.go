package main

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/vectorclock"
)

var (
	firstSchedule = flag.Uint64("first-schedule", 1, "first seed of the ledger test")
	scheduleCount = flag.Uint64("schedules", 0, "number of seeds of the ledger test; the default depends on -long")
)

const (
	ledgerKeys = 30

	// The clients by number: ordinary ones, then unlucky ones that take a ring for each request, that keep
	// one for seconds, and that stall in each write.
	firstUnlucky, firstOutdated, firstStalling, clients = 2, 5, 7, 24
)

// Clients read and write while an operator changes the ring, one settled change at a time, and faults
// occur. No read may miss a write that was acknowledged before it. A seed fixes the operator's and the
// clients' choices, but not the order in which goroutines run.
func TestLedger(t *testing.T) {
	count := cmp.Or(*scheduleCount, testenv.Size[uint64](1, 10, 200))
	steps := 8
	if *scheduleCount == 0 && !testenv.Long() {
		steps = 3
	}
	for seed := *firstSchedule; seed < *firstSchedule+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			var counts map[string]int
			synctest.Test(t, func(t *testing.T) { counts = playLedger(t, seed, steps) })
			for name, n := range counts {
				t.Attr(name, strconv.Itoa(n))
			}
		})
	}
	t.Attr("schedules", fmt.Sprint(count))
}

// A tally is the value of a key: the number of the latest write of each client.
type tally [clients]int

// tallyOf merges concurrent values.
func tallyOf(state versions) (all tally) {
	for _, text := range state.Values() {
		var t tally
		_ = json.Unmarshal([]byte(text), &t) // a corrupt value counts as a lost one
		all = all.merge(t)
	}
	return all
}

func (t tally) merge(o tally) tally {
	for i := range t {
		t[i] = max(t[i], o[i])
	}
	return t
}

func (t tally) covers(o tally) bool { return t.merge(o) == t }

// A ledger is a cluster with the record of what its clients have been told.
type ledger struct {
	*cluster
	rng     *rand.Rand
	did     []string
	backups map[string]func()

	mu      sync.Mutex
	entries []*membership.Cluster // where clients connect, including nodes that are out
	acked   [ledgerKeys]tally
	counts  map[string]int
}

func playLedger(t *testing.T, seed uint64, steps int) map[string]int {
	configure := func(c *membership.Config) {
		c.Layout.Points = 2 + int(seed%3)
		if seed%2 == 1 {
			c.Zone = fmt.Sprint(c.ID[len(c.ID)-1] % 3)
		}
	}
	l := &ledger{rng: rand.New(rand.NewPCG(seed, 0)), backups: make(map[string]func()), counts: make(map[string]int)}
	l.cluster = newCluster(t, 5, clustertest.Config{Seed: seed, Node: configure})
	l.reconnect()
	defer func() {
		if t.Failed() {
			t.Logf("it did: %s", strings.Join(l.did, "; "))
		}
	}()

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer elapse(2 * callTimeout) // for the last calls of ask
	defer running.Wait()
	defer stop()
	for client := range clients {
		running.Go(func() { l.load(ctx, client, rand.New(rand.NewPCG(seed, uint64(client+1)))) })
	}
	for step := range steps {
		l.step(step)
	}
	stop()
	running.Wait()

	l.WaitAgree()
	elapse(2 * callTimeout)
	ring := l.Node("n1").Ring()
	l.checkDropped(ring)
	l.checkCopies(membersOf(ring), quorum)
	elapse(repairInterval)
	l.checkCopies(membersOf(ring), copies)
	if l.counts["writes"] < 10*steps {
		t.Errorf("only %d writes have succeeded", l.counts["writes"])
	}
	return l.counts
}

func (l *ledger) count(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts[name]++
}

func (l *ledger) countOf(name string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[name]
}

// checkCopies checks that each acknowledged write is on at least some of the given nodes, running or not.
func (l *ledger) checkCopies(ids []string, least int) {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(ids)
	ids = slices.Compact(ids)
	for key, want := range l.acked {
		var holders [clients]int
		for _, id := range ids {
			state, _ := l.stored(id, fmt.Sprint(key))
			for client, n := range tallyOf(state) {
				if n >= want[client] {
					holders[client]++
				}
			}
		}
		if got := slices.Min(holders[:]); got < least {
			l.Errorf("violation: a write of key %d is on %d nodes, want at least %d", key, got, least)
		}
	}
}

// checkDropped checks that each key is only on its replicas.
func (l *ledger) checkDropped(ring *hashring.Snapshot) {
	for i := range ledgerKeys {
		key := fmt.Sprint(i)
		for _, id := range membersOf(ring) {
			if _, has := l.stored(id, key); has && !slices.Contains(ring.AppendZoneOwners(nil, key, copies), id) {
				l.Errorf("violation: %s has not dropped key %s", id, key)
			}
		}
	}
}

// A coordinator reads and writes for a client.
type coordinator interface {
	get(ctx context.Context, key string) (versions, error)
	put(ctx context.Context, key, value string, seen vectorclock.Clock) error
}

// An ordinary coordinator is that of the program.
type ordinary struct{ node *membership.Cluster }

func (o ordinary) get(ctx context.Context, key string) (versions, error) {
	return get(ctx, o.node, key)
}

func (o ordinary) put(ctx context.Context, key, value string, seen vectorclock.Clock) error {
	return put(ctx, o.node, key, value, seen)
}

// An unlucky coordinator is the worst that a correct one can be: it has stalled since it took its ring, and
// its message to one replica is lost. It does no read repair, which would hide faults.
type unlucky struct {
	node *membership.Cluster
	ring *hashring.Snapshot
	rng  *rand.Rand

	stall func() error // runs between the acknowledgments of a write's two replicas
}

// pick returns a random quorum of a key's replicas.
func (u unlucky) pick(key string) []string {
	ids := u.ring.AppendZoneOwners(nil, key, copies)
	u.rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids[:min(len(ids), quorum)]
}

func (u unlucky) get(ctx context.Context, key string) (all versions, err error) {
	replies, err := ask(ctx, u.node, u.pick(key), quorum, "get", request{Ring: nameOf(u.ring), Key: key})
	for _, r := range replies {
		all.Sync(&r.Siblings)
	}
	return all, err
}

func (u unlucky) put(ctx context.Context, key, value string, seen vectorclock.Clock) error {
	ids := u.pick(key)
	replies, err := ask(ctx, u.node, ids[:1], 1, "put", request{Ring: nameOf(u.ring), Key: key, Value: value, Seen: seen})
	if err != nil {
		return err
	}
	if u.stall != nil {
		if err := u.stall(); err != nil {
			return err
		}
	}
	_, err = ask(ctx, u.node, ids[1:], 1, "merge", request{Ring: nameOf(u.ring), Key: key, State: replies[0]})
	return err
}

// stall returns the function that delays a write which begins now, for some seconds. That exceeds callTimeout,
// on which the program relies if a replica loses the write: by a restore, or by a drop before its ring
// returns. A write that spans one of those therefore fails.
func (l *ledger) stall(rng *rand.Rand) func() error {
	changes, restores := l.countOf("changes"), l.countOf("restores")
	return func() error {
		elapse(time.Duration(rng.IntN(6000)) * time.Millisecond)
		if l.countOf("restores") > restores || l.countOf("changes") > changes+1 {
			return errQuorum
		}
		return nil
	}
}

// load runs one client until ctx ends.
func (l *ledger) load(ctx context.Context, client int, rng *rand.Rand) {
	var ring *hashring.Snapshot
	stalls := client >= firstStalling
	for n := 1; sleep(ctx, 40*time.Millisecond); n++ {
		l.mu.Lock()
		node, key := l.entries[rng.IntN(len(l.entries))], rng.IntN(ledgerKeys)
		l.mu.Unlock()
		if node.CheckRouting() != nil {
			continue
		}
		if ring == nil || client < firstOutdated || stalls || rng.IntN(30) == 0 {
			ring = node.Ring()
		}

		var c coordinator = unlucky{node: node, ring: ring, rng: rng}
		switch {
		case client < firstUnlucky:
			c = ordinary{node}
		case stalls:
			c = unlucky{node, ring, rng, l.stall(rng)}
		}

		state, err := l.read(ctx, c, key)
		if err == nil && (stalls || rng.IntN(6) == 0) {
			next := tallyOf(state)
			next[client] = n
			err = l.write(ctx, c, key, next, state.Context())
		}
		if err != nil {
			l.count("failed-requests")
		}
		if err != nil && stalls {
			elapse(time.Second)
		}
	}
}

// read reads a key, and compares it with all that was acknowledged before.
func (l *ledger) read(ctx context.Context, c coordinator, key int) (versions, error) {
	l.mu.Lock()
	want := l.acked[key]
	l.mu.Unlock()
	state, err := c.get(ctx, fmt.Sprint(key))
	if err != nil {
		return state, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts["reads"]++
	got := tallyOf(state)
	if !got.covers(want) && !l.Failed() {
		l.Errorf("violation: a read of key %d returned %v, after %v was acknowledged", key, got, want)
	}
	if _, repairs := c.(ordinary); repairs {
		l.acked[key] = l.acked[key].merge(got) // no later read may return less
	}
	return state, nil
}

func (l *ledger) write(ctx context.Context, c coordinator, key int, value tally, seen vectorclock.Clock) error {
	text, _ := json.Marshal(value)
	if err := c.put(ctx, fmt.Sprint(key), string(text), seen); err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts["writes"]++
	l.acked[key] = l.acked[key].merge(value)
	return nil
}
