package entity_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A host that loses its ring by an eviction may have the only copy of a state.
//
// Merge is a maximum, because a state can arrive twice: the host starts to hand it over when the
// partition heals, and the notice of its eviction may close the link before the reply.
func TestStatesSurviveAnEviction(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	tests := []struct {
		name     string
		eviction membership.Eviction
	}{
		{"fork that seeds merge", membership.Eviction{Side: membership.AnyStays, Readmit: true}},
		{"fork that an operator merges", membership.Eviction{Side: membership.AnyStays}},
		{"minority that rejoins", membership.Eviction{Readmit: true}},
		{"minority that an operator adds again", membership.Eviction{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				f := &fixture{t: t, hosts: make(map[string]*entity.Host)}
				f.kind = entity.Kind[tally]{
					Name: "tally", Merge: func(here *tally, arrived tally) { here.N = max(here.N, arrived.N) },
					Init: func(_ context.Context, e *entity.Entity[tally]) error { f.register(e); return nil },
				}
				f.Cluster = clustertest.Config{Node: func(c *membership.Config) {
					c.Eviction, c.Join = tt.eviction, []string{"n1:7022"}
					c.Eviction.After = 15 * time.Second
				}}.New(t, 5)
				for _, n := range f.Nodes() {
					f.start(n)
				}
				elapse(5 * time.Second)
				before, during := f.keysOf("n5", 2), f.keysOf("n1", 1)[0]
				for _, key := range before {
					f.want("n1", key, "inc", 1)
				}

				f.Partition("n4", "n5")
				elapse(90 * time.Second)
				f.want("n1", before[0], "inc", 1) // both sides now have this key
				f.want("n1", before[0], "inc", 2)
				f.want("n4", during, "inc", 1)
				f.Heal()
				elapse(2 * time.Minute)
				for _, id := range []string{"n4", "n5"} {
					if tt.eviction.Readmit {
						break
					}
					if err := f.Node(id).Meet(t.Context(), "n1:7022"); err != nil {
						t.Fatal(err)
					}
					elapse(30 * time.Second)
				}

				for key, want := range map[string]int{before[0]: 2, before[1]: 1, during: 1} {
					f.want("n2", key, "read", want)
				}
			})
		})
	}
}

// Entities must not depend on the side that wins a fork, because that choice is approximate. In memory, a key
// that both sides have written keeps one state. Nothing else may be lost.
func TestEitherSideOfAForkCanWin(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, m := range []mode{memoryMode, storeMode} {
		for _, winner := range []string{"larger", "smaller"} {
			t.Run(string(m)+","+winner, func(t *testing.T) {
				k := entity.Kind[tally]{FailoverDelay: 15 * time.Second} // the default, which the fixture would disable
				if m == storeMode {
					k.Store = storetest.NewMemory()
				}
				withCluster(t, clustertest.Config{Node: likeADeployment}, methodModel, 5, k, func(t *testing.T, f *fixture) {
					mergeFork(t, f, winner == "smaller")
				})
			})
		}
	}
}

// likeADeployment applies the settings of deploy/service, with an earlier eviction.
func likeADeployment(c *membership.Config) {
	c.Dir = ""
	c.Join = []string{"n1:7022", "n2:7022", "n3:7022", "n4:7022", "n5:7022"}
	c.Eviction = membership.Eviction{After: 30 * time.Second, Side: membership.QuorumStays, Quorum: 2, Readmit: true}
	c.ForgetAfter = time.Hour
}

// mergeFork forks five hosts into sides of three and two, and merges those under load.
func mergeFork(t *testing.T, f *fixture, smallerWins bool) {
	larger, smaller := []string{"n1", "n2", "n3"}, []string{"n4", "n5"}
	all := slices.Concat(larger, smaller)

	// Each group of keys has every owner.
	var idle, ofLarger, ofSmaller, ofBoth, busy []string
	for _, id := range all {
		keys := f.keysOf(id, 20)
		for i, group := range []*[]string{&idle, &ofLarger, &ofSmaller, &ofBoth, &busy} {
			*group = append(*group, keys[4*i:4*i+4]...)
		}
	}
	increment := func(from string, keys ...[]string) {
		for _, key := range slices.Concat(keys...) {
			if _, err := f.call(from, key, "inc", 0); err != nil {
				t.Fatalf("inc of key %q from %s: %v", key, from, err)
			}
		}
	}
	increment("n1", idle)
	f.Partition(smaller...)
	elapse(time.Minute)
	if a, b := len(f.Node("n1").Members()), len(f.Node("n4").Members()); a != len(larger) || b != len(smaller) {
		t.Fatalf("got rings of %d and %d members, want a fork", a, b)
	}
	increment("n1", ofLarger, ofBoth)
	increment("n4", ofSmaller, ofBoth)

	losers := smaller
	if smallerWins {
		// A second partition overlaps the first, so that each node of the larger side counts only itself.
		losers = larger
		f.Partition("n1")
		f.Partition("n2")
		elapse(20 * time.Second)
	}
	stop := f.keepIncrementing(all, busy)
	began := time.Now()
	if smallerWins {
		for _, a := range larger {
			for _, b := range smaller {
				f.Network().Heal(a, b)
			}
		}
		f.awaitMembers(len(all), "n4")
	}
	f.Heal()
	f.awaitMembers(len(all), all...)
	f.WaitAgree()
	took := time.Since(began)
	elapse(20 * time.Second)
	acked, errs := stop()

	for _, id := range all {
		ousted := slices.ContainsFunc(f.Node(id).Why(id).Evidence, func(e membership.Event) bool { return e.Kind == membership.Ousted })
		if want := slices.Contains(losers, id); ousted != want {
			t.Errorf("%s changed sides: got %t, want %t", id, ousted, want)
		}
	}
	for _, key := range slices.Concat(idle, ofLarger, ofSmaller) {
		f.want("n2", key, "read", 1)
	}
	stored := f.kind.Store != nil
	kept := 1
	if stored {
		kept = 2
	}
	for _, key := range ofBoth {
		f.want("n2", key, "read", kept)
	}
	calls, lost := len(errs), 0
	for _, key := range busy {
		n, err := f.call("n2", key, "read", 0)
		if err != nil {
			t.Fatal(err)
		}
		calls += acked[key]
		lost += max(acked[key]-n, 0)
	}
	if stored && lost > 0 {
		t.Errorf("the store lacks %d acknowledged updates", lost)
	}
	for _, err := range errs {
		if !errors.Is(err, membership.ErrOut) {
			t.Errorf("a call failed on a node that was not changing sides: %v", err)
		}
	}
	t.Logf("one ring after %v; %d of %d calls failed, and %d updates were lost", took, len(errs), calls, lost)
}

// keepIncrementing makes each of the hosts increment the keys in turn, ten times a second. Stop returns the number of
// acknowledged calls by key, and the errors of the others.
func (f *fixture) keepIncrementing(hosts, keys []string) (stop func() (map[string]int, []error)) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var (
		calls sync.WaitGroup
		mu    sync.Mutex
		acked = make(map[string]int)
		errs  []error
	)
	call := func(from, key string) {
		_, err := f.call(from, key, "inc", 0)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			errs = append(errs, err)
			return
		}
		acked[key]++
	}
	calls.Go(func() {
		for round := 0; ctx.Err() == nil; round++ {
			for i, from := range hosts {
				calls.Go(func() { call(from, keys[(round+i)%len(keys)]) })
			}
			elapse(100 * time.Millisecond)
		}
	})
	return func() (map[string]int, []error) {
		cancel()
		calls.Wait()
		return acked, errs
	}
}

// awaitMembers waits until each of the nodes lists n members.
func (f *fixture) awaitMembers(n int, ids ...string) {
	f.t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for _, id := range ids {
		for len(f.Node(id).Members()) != n {
			if time.Now().After(deadline) {
				f.t.Fatalf("%s lists %d members, want %d", id, len(f.Node(id).Members()), n)
			}
			elapse(10 * time.Millisecond)
		}
	}
}
