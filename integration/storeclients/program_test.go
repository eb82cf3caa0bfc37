package storeclients_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

const (
	members    = 3
	memberTrip = 500 * time.Microsecond
	key        = "status"

	// burst is the rate of writes that all begin at once.
	burst = 0
)

// A program is some clients that write one key.
type program struct {
	trip    time.Duration
	clients int
	size    int
	rate    int
	clears  bool // the last write is a Clear
}

// A result is what the callers of a program have seen.
type result struct {
	failed        int // in percent, rounded up
	median, worst int // in milliseconds, rounded up
	newest        string
}

func (p program) name() string {
	rate, op := fmt.Sprint(p.rate), "set"
	if p.rate == burst {
		rate = "burst"
	}
	if p.clears {
		op = "clear"
	}
	return fmt.Sprintf("%v %d %d %s %s", p.trip, p.clients, p.size, rate, op)
}

// writes returns the number of writes. Large values get fewer, because their bytes take real time.
func (p program) writes() int {
	switch {
	case p.size > 100_000 || p.rate == burst:
		return 20
	case p.size > 1000:
		return min(max(p.rate, 20), 250)
	}
	return max(p.rate, 20)
}

func (p program) pause() time.Duration {
	if p.rate == burst {
		return 0
	}
	return time.Second / time.Duration(p.rate)
}

// play runs a program on the fake clock.
func play(t *testing.T, p program) (r result) {
	synctest.Test(t, func(t *testing.T) {
		clients := p.start(t)
		took, errs := make([]time.Duration, p.writes()), make([]error, p.writes())
		var writes sync.WaitGroup
		for i := range p.writes() {
			writes.Go(func() {
				start := time.Now()
				errs[i] = p.write(t.Context(), clients[i%len(clients)], i)
				took[i] = time.Since(start)
			})
			time.Sleep(p.pause())
		}
		writes.Wait()
		time.Sleep(6 * time.Second) // a write that has failed can still take effect

		slices.Sort(took)
		failures := len(slices.DeleteFunc(errs, func(err error) bool { return err == nil }))
		r = result{
			failed: roundUp(100*failures, p.writes()),
			median: roundUp(took[len(took)/2], time.Millisecond),
			worst:  roundUp(took[len(took)-1], time.Millisecond),
			newest: p.findNewest(t, clients[0]),
		}
	})
	return r
}

func roundUp[N int | time.Duration](n, unit N) int { return int((n + unit - 1) / unit) }

// start starts the cluster, and returns clients that have already written the key.
func (p program) start(t *testing.T) (clients []*replicated.Store) {
	c := replicatedtest.New(t, members)
	for i := range p.clients {
		clients = append(clients, replicated.NewClient(c.AddClient(fmt.Sprint("web", i)), replicatedtest.ServerName))
	}
	c.WaitAgree()
	setOnEach(t, clients) // a slow dial would make a client choose another member

	for m := 1; m <= members; m++ {
		for other := 1; other < m; other++ {
			setRoundTrip(c, fmt.Sprint("n", m), fmt.Sprint("n", other), memberTrip)
		}
		for i := range clients {
			setRoundTrip(c, fmt.Sprint("n", m), fmt.Sprint("web", i), p.trip)
		}
	}

	setOnEach(t, clients)
	return clients
}

func setOnEach(t *testing.T, clients []*replicated.Store) {
	for _, client := range clients {
		if err := client.Set(t.Context(), key, make([]byte, 8)); err != nil {
			t.Fatal(err)
		}
	}
}

func setRoundTrip(c *replicatedtest.Cluster, a, b string, trip time.Duration) {
	delay := func(f *transporttest.Faults) { f.DelayMin, f.DelayMax, f.Buffer = trip/2, trip/2, 4<<20 }
	c.Network().Change(a, b, delay)
	c.Network().Change(b, a, delay)
}

// write makes the write with the given index. A value starts with that index.
func (p program) write(ctx context.Context, client *replicated.Store, index int) error {
	ctx, cancel := context.WithTimeout(ctx, max(8*p.trip, 500*time.Millisecond))
	defer cancel()
	if p.clears && index == p.writes()-1 {
		return client.Clear(ctx, key)
	}
	value := make([]byte, p.size)
	binary.BigEndian.PutUint64(value, uint64(index))
	return client.Set(ctx, key, value)
}

// findNewest returns the entry of the column "newest".
func (p program) findNewest(t *testing.T, client *replicated.Store) string {
	if p.pause() < 4*memberTrip {
		return "-"
	}
	values, _, err := client.Get(t.Context(), key)
	if err != nil {
		t.Error(err)
	}

	isLast := len(values) > 0 && binary.BigEndian.Uint64(values[0]) == uint64(p.writes()-1)
	if isLast || p.clears && len(values) == 0 {
		return "yes"
	}
	return "no"
}
