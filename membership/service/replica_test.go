package service_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/roster"
	"github.com/clusterluck/clusterluck/membership/service"
)

func TestReplicasComeAndGoWithoutWarnings(t *testing.T) {
	inFleet(t, func(f *fleet) {
		// A host warns of a store that is a wrapper, as a dbConn is.
		f.change = func(c *service.Config) { c.Kinds = []service.Kind{service.Host(storedCounter("x", f.db))} }
		f.within(2*time.Second, func() { f.start(5) })
		f.settle(time.Second)
		f.pass(time.Minute)
		for len(f.live) > 0 {
			f.within(3*time.Second, func() { f.stop(f.live[0]) })
			f.settle(time.Second)
		}
		if got := f.warnings(); got != "" {
			f.Error(got)
		}
	})
}

func TestDeadReplicasDisappear(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.start(6)
		f.settle(time.Second)
		f.vanish(f.live[:3]...)
		f.within(10*time.Second, func() { f.servesAllKeys(f.live[0].Node()) })
		f.settle(45 * time.Second)

		f.vanish(f.live...)
		f.within(3*time.Second, func() { f.servesAllKeys(f.start(1)[0].Node()) })
		f.settle(45 * time.Second)
		if got := f.warnings(); strings.Contains(got, "cannot be reached") || strings.Contains(got, "stays in the ring") {
			f.Errorf("the log asks for an operator:\n%s", got)
		}
	})
}

func TestOutageAndPartitionEvictNobody(t *testing.T) {
	inFleet(t, func(f *fleet) {
		all := f.start(4)
		f.settle(time.Second)
		between(all[:2], all[2:], f.network.Cut)
		for _, down := range []bool{false, true, false} {
			setOutage(all, down)
			f.pass(time.Minute)
			f.wantMembers(4)
		}
		between(all, all, f.network.Heal)
		f.settle(time.Minute)
	})
}

// Each side in turn loses the database, and is evicted by the other.
func TestForkedReplicasReunite(t *testing.T) {
	inFleet(t, func(f *fleet) {
		all := f.start(4)
		f.settle(time.Second)
		between(all[:2], all[2:], f.network.Cut)
		for side := range slices.Chunk(all, 2) {
			setOutage(side, true)
			f.pass(time.Minute)
			setOutage(side, false)
		}
		f.wantMembers(2)
		between(all, all, f.network.Heal)
		f.settle(time.Minute)
	})
}

func TestReplicasOutlastARestoredRecord(t *testing.T) {
	inFleet(t, func(f *fleet) {
		first := f.start(1)[0]
		backup := f.record()
		f.start(3)
		f.stop(first)
		f.restore(backup)
		f.pass(6 * time.Second)
		f.wantMembers(3)
		f.settle(time.Minute)
	})
}

func TestDismissedReplicaStaysOut(t *testing.T) {
	inFleet(t, func(f *fleet) {
		first, others := f.start(1)[0], f.start(2)
		f.must(others[0].Node().Remove(f.Context(), first.Node().ID()))
		f.forget(first)
		f.pass(time.Minute)
		f.settle(0)
		wantStatus(f.T, first, "healthz", 503)
		if err := first.Close(); !errors.Is(err, membership.ErrOut) {
			f.Errorf("Close = %v, want ErrOut", err)
		}
	})
}

func TestOnlyRunningReplicasCountTowardTheLimit(t *testing.T) {
	for running, refused := range map[int]bool{0: false, service.MaxReplicas - 1: false, service.MaxReplicas: true} {
		inFleet(t, func(f *fleet) {
			renew := func(n int, beat uint64) {
				r := f.record()
				for i := range n {
					r.Put(roster.Entry{ID: fmt.Sprint(i), Beat: beat})
				}
				f.restore(r)
			}
			renew(roster.MaxEntries, 0)
			time.AfterFunc(time.Second, func() { renew(running, 1) })
			r := f.next()
			began := time.Now()
			err := r.start()
			if errors.Is(err, membership.ErrConfig) != refused || running == 0 && time.Since(began) > 3*time.Second {
				f.Errorf("beside %d running replicas: %v after %v", running, err, time.Since(began))
			}
			if !refused {
				f.must(err)
				f.stop(r)
			}
		})
	}
}

func TestReplacementsLeaveFewIDs(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.start(3)
		ends := []func(...*replica){f.kill, f.vanish, func(r ...*replica) { f.stop(r[0]) }}
		most := 0
		for i := range testenv.Size(12, 200, 200) {
			f.start(1)
			ends[i%3](f.live[0])
			f.pass(10 * time.Second)
			f.serves()
			most = max(most, f.live[0].Node().State().IDs)
		}
		f.settle(time.Minute)
		f.pass(5 * time.Minute)
		last := f.live[0].Node().State().IDs
		f.Logf("at most %d IDs, and finally %d", most, last)
		// Twice ForgetAfter spans 24 replacements, and members that are down delay a collection.
		if most > 50 || last > 6 {
			f.Error("too many IDs")
		}
	})
}

func TestReplicasHealAfterRandomFaults(t *testing.T) {
	for seed := range testenv.Size[uint64](2, 200, 1000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				rng := rand.New(rand.NewPCG(seed, 1))
				f.start(4)
				backup := f.record()
				const steps = 12
				for range steps {
					f.must(add("x").Enqueue(f.Context(), f.db, "mail", 1))
					f.disturb(rng, backup)
					f.pass([]time.Duration{0, 3 * time.Second, 50 * time.Second, 2 * time.Minute}[rng.IntN(4)])
				}
				between(f.live, f.live, f.network.Heal)
				setOutage(f.live, false)
				f.settle(2 * time.Minute)
				f.pass(time.Minute)
				if got, err := add("x").Call(f.Context(), f.live[0].Node(), "mail", 0); got != steps || err != nil {
					f.Errorf("%d of %d messages were applied: %v", got, steps, err)
				}
			})
		})
	}
}

// disturb takes one random step, which leaves at least one instance running.
func (f *fleet) disturb(rng *rand.Rand, backup roster.Record) {
	all := slices.Clone(f.live)
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	n := rng.IntN(len(all))
	some, others := all[:n], all[n:]
	switch rng.IntN(11) {
	case 0, 1, 2:
		f.start(min(1+rng.IntN(2), 6-len(all)))
	case 3:
		f.kill(some...)
	case 4:
		f.vanish(some...)
	case 5:
		between(some, others, f.network.Cut)
	case 6, 7:
		between(some, others, f.network.Cut)
		fallthrough
	case 8:
		setOutage(some, true)
		setOutage(others, false)
	case 9:
		between(all, all, f.network.Heal)
	case 10:
		f.restore(backup)
	}
}
