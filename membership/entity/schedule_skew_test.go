package entity_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
)

const (
	skewWindow = 20 * time.Second      // in which the runs are compared
	skewTick   = 10 * time.Millisecond // the resolution of the comparison
)

// A skew is the shape of an uneven load. Each also has a trickle of messages to idle keys on all hosts.
type skew string

var skews = []skew{hugeBacklogs, manyBacklogs, slowHost, stalledHost, fastThenSlow}

const (
	hugeBacklogs skew = "huge backlogs"  // on fewer keys than there are slots
	manyBacklogs skew = "many backlogs"  // on more keys than there are slots
	slowHost     skew = "slow host"      // its handlers take 20 times as long
	stalledHost  skew = "stalled host"   // long jobs fill its slots, and hundreds of its keys wait
	fastThenSlow skew = "fast then slow" // short jobs leave a reserve that is too large for the next ones
)

// Under uneven loads, the hosts stay close to an ideal scheduler, which has no latency, and gives the keys of
// each host turns. Random loads rarely starve a key, so these are built to.
func TestSchedulesOfSkewedLoadsAreNearlyIdeal(t *testing.T) {
	first, last := seedRange(testenv.Size[uint64](uint64(len(skews)), 200, 200))
	for seed := first; seed <= last; seed++ {
		shape := skews[seed%uint64(len(skews))]
		t.Run(fmt.Sprintf("%s,seed=%d", shape, seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			r := rand.New(rand.NewPCG(seed, 3))
			l := &skewedLoad{rand: r, slots: []int{2, 4, 8}[r.IntN(3)], hosts: make(map[string][]*skewedKey)}
			k := entity.Kind[account]{MaxDeliveries: l.slots, Handlers: []entity.Handler[account]{entity.Handle(runSkewed, l.handle)}}
			withBank(t, 2+r.IntN(3), storeMode, k, func(t *testing.T, b *bank) {
				l.bank = b
				for i, n := range b.Nodes() {
					b.restart(n.ID(), pathOf(t, seed).link(t, b.store, i))
				}
				elapse(time.Second)
				l.run(shape)
				l.check()
			})
		})
	}
}

// runSkewed takes the index of its key.
var runSkewed = entity.Method[int, struct{}]{Kind: "account", Name: "skewed"}

type skewedLoad struct {
	*bank
	rand  *rand.Rand
	slots int
	began time.Time
	names int // the keys that have been tried

	mu    sync.Mutex
	keys  []*skewedKey
	hosts map[string][]*skewedKey
}

// A skewedKey receives all its messages at once. Its times count from the beginning of the load.
type skewedKey struct {
	name     string
	messages int
	arrival  time.Duration
	work     time.Duration // of each message
	grace    time.Duration // until its rows are due, and take turns at a full host
	starts   []time.Duration
}

// at reports whether the key runs a handler at the given time, or else has a message that waits.
func (k *skewedKey) at(now time.Duration) (running, waiting bool) {
	started, _ := slices.BinarySearch(k.starts, now+1)
	running = started > 0 && now < k.starts[started-1]+k.work
	return running, !running && now >= k.arrival && started < k.messages
}

// busy returns the time that the key's handlers have run by the given time.
func (k *skewedKey) busy(now time.Duration) (total time.Duration) {
	for _, start := range k.starts {
		total += max(min(k.work, now-start), 0)
	}
	return total
}

func (l *skewedLoad) handle(ctx context.Context, tx *accountTx, index int) (struct{}, error) {
	l.mu.Lock()
	k := l.keys[index]
	k.starts = append(k.starts, time.Since(l.began))
	l.mu.Unlock()
	tx.State.Balance++
	return struct{}{}, spend(ctx, k.work)
}

func (l *skewedLoad) run(shape skew) {
	l.began = time.Now()
	work := time.Duration(2+l.rand.IntN(4)) * 100 * time.Millisecond
	switch shape {
	case hugeBacklogs:
		l.send("n1", 1, 1500, work)
	case slowHost:
		l.send("n1", 3*l.slots, 20, 20*work)
	case stalledHost:
		l.send("n1", l.slots, 1, 2*skewWindow)
		elapse(time.Second)
		l.send("n1", 600, 2, work)
	case fastThenSlow:
		l.send("n1", 1, 10, time.Duration(1+l.rand.IntN(5))*time.Millisecond)
		elapse(time.Second)
		l.send("n1", 25*l.slots, 2, work)
		elapse(3 * time.Second)
		if n := l.leasedRows(); n > 2*l.slots {
			l.t.Errorf("n1 holds %d rows for %d slots", n, l.slots)
		}
	}
	nodes := l.Nodes()
	for _, n := range nodes[1:] {
		if shape == manyBacklogs {
			l.send(n.ID(), 3*l.slots, 30, work)
		} else {
			l.send(n.ID(), l.slots/2, 100, work)
		}
	}
	for time.Since(l.began) < skewWindow/2 {
		elapse(time.Duration(l.rand.IntN(1000)) * time.Millisecond)
		l.send(nodes[l.rand.IntN(len(nodes))].ID(), 1, 1, work)
	}
	elapse(skewWindow - time.Since(l.began))
}

// send sends messages to each of some new keys of a host, from outside or from an entity. Their rows all
// have the same due time, so that no page can advance by that alone.
func (l *skewedLoad) send(host string, keys, messages int, work time.Duration) {
	outside := messages > entity.MaxMessages || l.rand.IntN(2) == 0
	for range keys {
		k := &skewedKey{name: l.newKey(host), messages: messages, arrival: time.Since(l.began), work: work}
		if !outside {
			k.grace = 2 * time.Second
		}
		l.mu.Lock()
		index := len(l.keys)
		l.keys = append(l.keys, k)
		l.hosts[host] = append(l.hosts[host], k)
		l.mu.Unlock()

		var err error
		if outside {
			for range messages {
				err = cmp.Or(err, runSkewed.Enqueue(l.t.Context(), l.store, k.name, index))
			}
		} else {
			_, err = l.bank.run("sender", func(_ context.Context, tx *accountTx) ([]byte, error) {
				for range messages {
					runSkewed.Send(tx, k.name, index)
				}
				return nil, nil
			})
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *skewedLoad) newKey(host string) string {
	for {
		l.names++
		if key := fmt.Sprint("k", l.names); l.Node(host).Owner(key) == host {
			return key
		}
	}
}

func (l *skewedLoad) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for host, keys := range l.hosts {
		if err := cmp.Or(checkIdleSlots(keys, l.slots), compareWithIdeal(keys, l.slots)); err != nil {
			l.t.Errorf("%s, with %d slots: %v", host, l.slots, err)
		}
	}
}

// checkIdleSlots returns an error if an idle key has waited for over a second while its host had a free slot.
func checkIdleSlots(keys []*skewedKey, slots int) error {
	wasted := make([]time.Duration, len(keys))
	for now := time.Duration(0); now < skewWindow; now += skewTick {
		free := freeSlots(keys, slots, now)
		if free < 0 {
			return fmt.Errorf("%d handlers ran at %v", slots-free, now)
		}
		for i, k := range keys {
			wasted[i] += skewTick
			if _, waiting := k.at(now); !waiting || free == 0 {
				wasted[i] = 0
			}
			if wasted[i] > time.Second {
				return fmt.Errorf("at %v, a key has waited for over a second beside a free slot: %+v", now, *k)
			}
		}
	}
	return nil
}

func freeSlots(keys []*skewedKey, slots int, now time.Duration) int {
	for _, k := range keys {
		if running, _ := k.at(now); running {
			slots--
		}
	}
	return slots
}

// compareWithIdeal returns an error unless a host has done 90% of the ideal work, and started each run at
// most two rounds and a second later than 110% of its ideal time. The order within a round is free, and a key
// that arrives can just miss its turn.
func compareWithIdeal(keys []*skewedKey, slots int) error {
	var round, longest time.Duration
	for _, k := range keys {
		round += k.work / time.Duration(slots)
		longest = max(longest, k.work)
	}
	slack := 2*max(round, longest) + time.Second
	var got, want time.Duration
	for i, ideal := range idealSchedule(keys, slots) {
		k := keys[i]
		got += k.busy(skewWindow)
		want += ideal.busy(skewWindow - time.Second) // the first poll may take as long
		for n, start := range ideal.starts {
			limit := start + (start-k.arrival)/10 + slack + k.grace
			if limit < skewWindow && (n >= len(k.starts) || k.starts[n] > limit) {
				return fmt.Errorf("run %d of a key would ideally start at %v, and had not by %v: %+v", n+1, start, limit, *k)
			}
		}
	}
	if got < want*9/10 {
		return fmt.Errorf("the handlers ran for %v, and under an ideal scheduler for %v", got, want)
	}
	return nil
}

// idealSchedule returns copies of the keys of one host, with the starts of a round-robin scheduler.
func idealSchedule(keys []*skewedKey, slots int) (ideal []*skewedKey) {
	for _, k := range keys {
		ideal = append(ideal, &skewedKey{messages: k.messages, arrival: k.arrival, work: k.work})
	}
	next := 0
	for now := time.Duration(0); now < skewWindow; now += skewTick {
		free := freeSlots(ideal, slots, now)
		for tried := 0; free > 0 && tried < len(ideal); tried++ {
			k := ideal[next]
			next = (next + 1) % len(ideal)
			if _, waiting := k.at(now); waiting {
				k.starts = append(k.starts, now)
				free--
			}
		}
	}
	return ideal
}
