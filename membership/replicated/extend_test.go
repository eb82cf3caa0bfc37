package replicated

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/disk"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// wantExtend extends a key for the given time from now.
func (c *cluster) wantExtend(s *Store, key string, lifetime time.Duration, want bool) {
	c.Helper()
	if found, err := s.Extend(c.Context(), key, time.Now().Add(s.pace.skew+lifetime)); found != want || err != nil {
		c.Fatalf("Extend of %q: got %v, %v, want %v", key, found, err, want)
	}
}

// wantDeadlines fails unless the values of a key have exactly the given deadlines, in any order.
func (c *cluster) wantDeadlines(s *Store, key string, want ...time.Time) {
	c.Helper()
	entry, _, err := s.GetEntry(c.Context(), key)
	c.ok(err)
	var got []time.Time
	for _, v := range entry.Values {
		got = append(got, v.Deadline)
	}
	slices.SortFunc(got, time.Time.Compare)
	if !slices.EqualFunc(got, want, func(a, b time.Time) bool { return a.Equal(b.Truncate(time.Millisecond)) }) {
		c.Fatalf("key %q: got the deadlines %v, want %v", key, got, want)
	}
}

func TestExtend(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		for _, s := range []*Store{c.store("n1"), c.addClient("front")} {
			ctx, now := c.Context(), time.Now()
			c.wantExtend(s, "k", time.Hour, false)
			absent := c.wantValues(s, "k")
			for _, deadline := range []time.Time{{}, now.Add(time.Second), now.Add(2 * time.Hour)} {
				_, err := s.PutUntil(ctx, "k", absent, nil, deadline)
				c.ok(err)
			}
			version := c.wantValues(s, "k", "", "", "")

			deadline := time.Now().Add(time.Hour)
			c.wantExtend(s, "k", time.Hour, true)
			c.wantExtend(s, "k", -time.Hour, true)
			elapse(2 * time.Second)
			c.wantDeadlines(s, "k", time.Time{}, deadline, now.Add(2*time.Hour))
			if found, err := s.Extend(ctx, "k", time.Time{}); !found || err != nil {
				c.Fatalf("got %v, %v", found, err)
			}
			c.wantDeadlines(s, "k", time.Time{}, time.Time{}, time.Time{})

			c.ok(s.Delete(ctx, "k", version)) // it still names them
			c.wantExtend(s, "k", time.Hour, false)
			c.setFor("n2", "k", "milk", time.Second)
			elapse(time.Second)
			c.wantExtend(s, "k", time.Hour, false)
			c.wantValues(s, "k")
		}
	})
}

func TestExtendsRaceWithAnUpdateAndASignOut(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.intercept(func(string, transport.RequestInfo) error { elapse(time.Millisecond); return nil })
		c.setFor("n1", "k", "admin", time.Minute)
		race := func(write func()) {
			var calls sync.WaitGroup
			for i := range 300 {
				calls.Go(func() {
					elapse(time.Duration(i) * 20 * time.Microsecond)
					if _, err := c.store(fmt.Sprint("n", 1+i%3)).Extend(c.Context(), "k", time.Now().Add(time.Hour)); err != nil {
						c.Error(err)
					}
				})
			}
			write()
			calls.Wait()
		}
		race(func() { c.setFor("n1", "k", "guest", time.Minute) })
		c.want("n2", "k", "guest")
		race(func() { c.ok(c.store("n1").Clear(c.Context(), "k")) })
		c.want("n2", "k")
	})
}

// A replica has missed the first extension, and another is down for the second.
func TestExtendNeedsOnlyAMajority(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setFor("n1", "k", "milk", time.Second)
		c.skipMerges("n3")
		c.wantExtend(c.store("n1"), "k", 5*time.Second, true)
		elapse(2 * time.Second)
		c.intercept(nil)
		c.kill("n1")
		c.wantExtend(c.store("n3"), "k", time.Hour, true)
		elapse(5 * time.Second)
		c.want("n2", "k", "milk")
	})
}

// The next extension comes after the first deadline, and cannot ask all replicas.
func TestExtendIsConfirmedWithoutItsCaller(t *testing.T) {
	const lifetime = time.Minute
	for name, extend := range map[string]func(*cluster){
		"it gives up": func(c *cluster) {
			ctx, cancel := context.WithCancel(c.Context())
			c.intercept(func(_ string, r transport.RequestInfo) error {
				if r.Event == eventMerge {
					cancel()
				}
				return nil
			})
			_, _ = c.store("n1").Extend(ctx, "k", time.Now().Add(lifetime))
			elapse(time.Second)
		},
		"its machine fails": func(c *cluster) { c.wantExtend(c.store("n1"), "k", lifetime, true) },
	} {
		t.Run(name, func(t *testing.T) {
			scenarioWith(t, options{nodes: 3, pace: defaultPace}, func(c *cluster) {
				c.setFor("n1", "k", "milk", 10*time.Second)
				c.delayLink(transporttest.Any, transporttest.Any, 5*time.Millisecond)
				extend(c)
				c.Partition("n1")
				c.kill("n1")

				elapse(15 * time.Second)
				c.wantExtend(c.store("n2"), "k", lifetime, true)
			})
		})
	}
}

// A value must live as long as asked, within 2 seconds.
func TestCrashAfterASmallExtensionCostsLittle(t *testing.T) {
	for _, gain := range []time.Duration{time.Second, 3 * time.Second} {
		scenario(t, 3, func(c *cluster) {
			const lifetime = 30 * time.Second
			c.setFor("n1", "k", "milk", lifetime-gain)
			c.wantExtend(c.store("n1"), "k", lifetime, true)
			c.kill("n1")
			elapse(lifetime - 2*time.Second)
			c.wantExtend(c.store("n2"), "k", lifetime, true)
		})
	}
}

// All replicas have a deadline that nobody has confirmed, and no write follows the handoff.
func TestAllReplicasConfirmADeadlineAfterAHandoff(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setFor("n1", "k", "milk", 10*time.Second)
		m := c.store("n1").member.Load()
		r, err := m.get(c.Context(), "k")
		c.ok(err)
		v, stored := m.view(), []byte(c.storageKey("k"))
		cells, _ := r.Raised(deadlineOf(time.Now().Add(time.Hour)), v.Number)
		defer m.startMerge(v, v.ReplicasOf(stored), disk.Amend(stored, record.Raise, cells)).close()

		elapse(10 * time.Second)
		c.awaitReclaimed()
		elapse(3 * testPace.minViewTime) // the store is idle now
		c.join("n4", "n1")
		c.settle("n1")
		elapse(2 * testPace.minViewTime)
		c.wantExtend(c.store("n1"), "k", 2*time.Hour, true)
	})
}

func TestFrequentExtendsShareAConfirmation(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		const lifetime, renewals = 12 * time.Second, 50
		c.setFor("n1", "k", "milk", lifetime)
		var merges atomic.Int32
		c.intercept(func(_ string, r transport.RequestInfo) error {
			if r.Event == eventMerge && r.Node == "n2" {
				merges.Add(1)
			}
			return nil
		})
		for range renewals {
			elapse(10 * time.Millisecond)
			c.wantExtend(c.store("n1"), "k", lifetime, true)
		}

		elapse(confirmDelay)
		if n := merges.Load(); n != renewals+1 {
			c.Errorf("got %d merges, want %d", n, renewals+1)
		}
		c.kill("n1")
		elapse(lifetime - confirmDelay - 5*time.Millisecond) // only the last deadline has yet to pass
		c.wantExtend(c.store("n2"), "k", lifetime, true)
	})
}

// Only n1 stores an extension, which fails. n2 then finds the value expired, and its deletion reaches only n3. The
// next extension finds the later deadline on n1, and must not rely on it.
func TestExtendDoesNotBuildOnAFailedOne(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		only := func(merges string, reads ...string) {
			c.intercept(func(_ string, r transport.RequestInfo) error {
				if r.Event == eventPull || r.Event == eventMerge && r.Node != merges && merges != "" || r.Event == eventRead && !slices.Contains(reads, r.Node) {
					return errInjected
				}
				return nil
			})
		}
		c.setFor("n1", "k", "milk", time.Second)
		elapse(time.Millisecond)
		only("n1", "n1", "n2", "n3")
		_, failed := c.store("n1").Extend(c.Context(), "k", time.Now().Add(time.Minute))
		only("n3", "n2", "n3")
		_, _, unfinished := c.store("n2").Get(c.Context(), "k")
		if failed == nil || unfinished == nil {
			c.Fatalf("got %v and %v, want two errors", failed, unfinished)
		}

		c.kill("n3")
		only("", "n1", "n2")
		if found, err := c.store("n1").Extend(c.Context(), "k", time.Now().Add(time.Hour)); !errors.Is(err, ErrUnavailable) {
			c.Errorf("got %v, %v, although n3 has deleted the value", found, err)
		}
		c.intercept(nil)
		c.restart("n3")
		c.settle("n1")
		c.wantExtend(c.store("n1"), "k", time.Hour, false)
	})
}

// The extension reaches the replicas in time, but their commits end only after the deadline.
func TestLateExtendIsDecidedByAllReplicas(t *testing.T) {
	for _, expires := range []bool{false, true} {
		scenario(t, 3, func(c *cluster) {
			c.setFor("n1", "k", "milk", time.Second)
			elapse(time.Second - 100*time.Millisecond)
			for _, storage := range c.storages {
				storage.inject(storageFaults{writeDelay: 300 * time.Millisecond})
			}
			var absent atomic.Bool
			var read sync.WaitGroup
			if expires {
				read.Go(func() {
					elapse(200 * time.Millisecond)
					values, _, err := c.store("n2").Get(c.Context(), "k")
					absent.Store(len(values) == 0 || err != nil)
				})
			}
			c.wantExtend(c.store("n1"), "k", time.Hour, true)
			if read.Wait(); absent.Load() {
				c.Error("a Get has reported the key absent")
			}
			c.want("n3", "k", "milk")
		})
	}
}

// A Get misses a failed extension, and its deletion arrives only after all replicas have agreed on a further one.
func TestLateExpirySparesAnExtendedValue(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setFor("n1", "k", "milk", time.Second)
		elapse(time.Millisecond)
		var reachesAll atomic.Bool
		c.intercept(func(from string, r transport.RequestInfo) error {
			switch {
			case r.Event == eventPull, r.Event == eventRead && from == "n2" && r.Node == "n1" && !reachesAll.Load():
				return errInjected
			case r.Event == eventMerge && from == "n2":
				elapse(time.Second)
			case r.Event == eventMerge && r.Node != "n1" && !reachesAll.Load():
				return errInjected
			}
			return nil
		})
		brief, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		if _, err := c.store("n1").Extend(brief, "k", time.Now().Add(time.Minute)); err == nil {
			c.Fatal("an extension on one replica has succeeded")
		}

		go c.store("n2").Get(c.Context(), "k")
		elapse(time.Second / 2)
		reachesAll.Store(true)
		c.wantExtend(c.store("n1"), "k", time.Hour, true)
		elapse(time.Second)
		c.want("n3", "k", "milk")
	})
}

func TestDelayedExtendRevivesNothing(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setFor("n1", "k", "milk", time.Second)
		var delayed atomic.Int32
		c.intercept(func(_ string, r transport.RequestInfo) error {
			if r.Event == eventMerge && delayed.Add(1) <= 3 {
				elapse(2 * time.Second)
			}
			return nil
		})
		elapse(time.Millisecond)
		delayed.Store(0)
		c.wantExtend(c.store("n1"), "k", time.Hour, false)
		c.want("n2", "k")
	})
}

// An expiry must see each extension that was stored before its time, however long the storage takes.
func TestReplyHasTheClockOfItsEffect(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.add("n1", "k", "milk")
		c.storages["n2"].inject(storageFaults{scanDelay: time.Second / 2, writeDelay: time.Second / 2})
		m := c.store("n1").member.Load()
		stored, _ := m.view().Locate("k")
		ops := slices.Repeat([]disk.Operation{{Key: stored, Record: record.Record{{Value: []byte("tea")}}.Encode()}}, 3)
		for _, event := range []string{eventRead, eventMerge} {
			start := m.now()
			r, err := m.callForResponse[[]disk.Result](c.Context(), m.view(), views.Replica{Node: "n2", Disk: c.diskOf("n2")}, event, ops)
			c.ok(err)
			if event == eventRead && r.Now > start+1 || event == eventMerge && r.Now < m.now()-1 {
				c.Errorf("a %s from %d to %d has the clock %d", event, start, m.now(), r.Now)
			}
		}
	})
}

func TestDeadlinesAreOnTheCallersClock(t *testing.T) {
	for _, wrong := range []string{"n1", "front"} {
		for _, skew := range []time.Duration{-50 * time.Second, time.Hour} {
			t.Run(fmt.Sprint(wrong, "=", skew), func(t *testing.T) {
				scenarioWith(t, options{nodes: 3, skews: map[string]time.Duration{wrong: skew}}, func(c *cluster) {
					stores := map[string]*Store{"n1": c.store("n1"), "n2": c.store("n2"), "front": c.addClient("front")}
					if wrong == "front" {
						stores[wrong].pace.skew = skew
					}
					checkDeadlines(c, stores)
				})
			})
		}
	}
}

// checkDeadlines lets each caller give some keys a life of 3 seconds by its own clock.
func checkDeadlines(c *cluster, stores map[string]*Store) {
	const lifetime = 3 * time.Second
	ctx := c.Context()
	var keys []string
	for id, s := range stores {
		for i := range 4 { // so that a client asks several members
			key, deadline := fmt.Sprint(id, "-", i), time.Now().Add(s.pace.skew+lifetime)
			c.ok(s.SetUntil(ctx, key, nil, deadline.Add(-time.Duration(i%2)*time.Second)))
			c.wantExtend(s, key, lifetime, true)
			for range 3 {
				entry, version, err := s.GetEntry(ctx, key)
				if err != nil || len(entry.Values) != 1 {
					c.Fatalf("%s reads %v, %v", id, entry, err)
				}
				_, err = s.PutUntil(ctx, key, version, nil, entry.Values[0].Deadline)
				c.ok(err)
			}
			keys = append(keys, key)
			if got, _, _ := s.GetEntry(ctx, key); len(got.Values) != 1 || got.Values[0].Deadline.Sub(deadline).Abs() > 100*time.Millisecond {
				c.Errorf("%s has written the deadline %v, and reads %v", id, deadline, got.Values)
			}
		}
	}

	for _, want := range [][]string{{""}, nil} {
		elapse(lifetime * 2 / 3)
		for i, key := range keys {
			if want == nil && i%2 == 0 {
				c.wantExtend(c.store("n1"), key, time.Minute, false)
			}
			c.want("n1", key, want...) // its own replica may be the one that is behind
		}
	}
}

// Two replicas with different clocks remain, so the members that are no replicas must decide.
func TestOtherMembersDecideAfterAJumpOfTheCallersClock(t *testing.T) {
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		for _, nodes := range []int{4, 5} {
			scenarioWith(t, options{nodes: nodes, pace: defaultPace}, func(c *cluster) {
				c.fill("n3")
				key := c.keyOn("n2", "n3", "n4")
				c.kill("n4")
				elapse(20 * time.Second)
				synctest.Wait() // so that no goroutine reads the clock meanwhile
				caller := c.store("n3")
				caller.pace.skew, caller.member.Load().pace.skew = skew, skew
				c.ok(caller.SetUntil(c.Context(), key, []byte("milk"), time.Now().Add(skew+time.Minute)))

				c.restart("n4")
				elapse(20 * time.Second)
				c.want("n1", key, "milk")
				elapse(time.Minute)
				c.want("n1", key)
			})
		}
	}
}

// The node's own clock jumps while n3 is down, so the last measurement of n3 says nothing.
func TestClockOfASilentNodeIsForgottenAfterAJump(t *testing.T) {
	const jump = 3_600_000
	v := &activeView{Map: &views.Map{Sorted: []views.Replica{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}}}}
	var clocks replicaClocks
	for _, r := range v.Sorted {
		clocks.note(v, r.Node, measurement{})
	}
	clocks.note(v, "n2", measurement{jump, jump})
	clocks.note(v, "n1", measurement{})
	if got := clocks.load().median(v.Sorted, jump); got != jump {
		t.Errorf("got the offset %d, want %d, on which n2 and the caller agree", got, jump)
	}
}

func TestImportNeedsAMajorityOfClocksToSkipAKey(t *testing.T) {
	scenarioWith(t, options{nodes: 3, skews: map[string]time.Duration{"n1": time.Hour}}, func(c *cluster) {
		c.kill("n3")
		c.restart("n1")
		elapse(20 * time.Second)
		entry := Entry{"k", []Value{{[]byte("milk"), time.Now().Add(time.Minute)}}}
		if written, err := c.store("n1").Import(c.Context(), entry, false); !written || err != nil {
			c.Errorf("got %v and %v", written, err)
		}
		c.want("n2", "k", "milk")
	})
}

// The first two members are slow, so the Extend is repeated without its clock, and that attempt is slow too.
func TestSuccessfulExtendSparesALaterValue(t *testing.T) {
	scenario(t, 5, func(c *cluster) {
		client, owners := c.addClient("client"), c.Node("n1").BalancedOwners("k", 3)
		c.ok(client.SetUntil(c.Context(), "k", nil, time.Now().Add(time.Minute)))
		c.delayLink("client", owners[0], 3*time.Second)
		c.delayLink("client", owners[1], 5*time.Millisecond)
		var calls atomic.Int32
		c.intercept(func(from string, r transport.RequestInfo) error {
			if from == owners[1] && r.Event == eventRead && calls.Add(1) == 1 {
				c.delayLink("client", owners[1], 3*time.Second)
			}
			return nil
		})
		c.wantExtend(client, "k", time.Hour, true)
		c.setFor(owners[2], "k", "brief", 10*time.Second)
		elapse(11 * time.Second)
		c.want(owners[2], "k")
	})
}

// n3 is down, and the clock of n2 has passed the deadline, so each Extend waits for n3 in vain.
func TestWaitingExtendsRefuseNoOtherWrite(t *testing.T) {
	scenarioWith(t, options{nodes: 3, skews: map[string]time.Duration{"n2": time.Hour}}, func(c *cluster) {
		s := c.store("n1")
		c.setFor("n1", "k", "milk", time.Minute)
		c.kill("n3")
		elapse(10 * time.Second)
		var renewals sync.WaitGroup
		defer renewals.Wait()
		for range 12 {
			renewals.Go(func() {
				if _, err := s.Extend(c.Context(), "k", time.Now().Add(time.Hour)); !errors.Is(err, errTooLate) {
					c.Errorf("got %v, want %v", err, errTooLate)
				}
			})
			elapse(time.Second)
		}
		c.ok(s.Set(c.within(time.Second), c.findKey("n1", func(key string, owners []string) bool {
			return key != "k" && owners[0] == c.ownerOf("k")
		}), nil))
	})
}

func TestSlowLinkKeepsDeadlinesExact(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		s := c.addClient("front")
		c.wantValues(s, "k")
		c.Network().Change("front", transporttest.Any, func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = 900*time.Millisecond, 900*time.Millisecond })
		deadline := time.Now().Add(time.Hour)
		c.ok(s.SetUntil(c.Context(), "k", nil, deadline))
		c.wantDeadlines(c.store("n1"), "k", deadline)
		c.wantDeadlines(s, "k", deadline)
	})
}

func TestExtremeDeadlines(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		s := c.store("n1")
		for _, largest := range []time.Time{time.Unix(1<<63-62135596801, 999999999), time.Unix(1<<62, 0), time.UnixMilli(never)} {
			c.ok(s.SetUntil(c.Context(), "k", nil, largest))
			c.wantDeadlines(s, "k", time.Time{})
		}
		c.ok(s.SetUntil(c.Context(), "k", nil, time.Unix(-1<<62+12345, 0)))
		c.wantDeadlines(s, "k")
	})
}

func TestExpiredSiblingsLeaveRoom(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.ok(c.store("n1").SetUntil(c.Context(), "k", make([]byte, MaxSize), time.Now().Add(time.Second)))
		elapse(time.Second)
		c.add("n2", "k", "milk")
		c.want("n3", "k", "milk")
	})
}

func TestListingIsNotSlowedByExpiredKeys(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		// The listing takes several pages, because the number of round trips for a single one varies with the scheduler.
		const count, writers = 8000, 200
		var writes sync.WaitGroup
		for w := range writers {
			writes.Go(func() {
				for i := w; i < count; i += writers {
					c.setFor("n1", fmt.Sprint(i), "milk", time.Duration(1+i%2)*time.Second)
				}
			})
		}
		writes.Wait()
		c.intercept(func(string, transport.RequestInfo) error { elapse(5 * time.Millisecond); return nil })
		list := func(want int) time.Duration {
			start := time.Now()
			if keys, err := listKeys(c.Context(), c.store("n1")); len(keys) != want || err != nil {
				c.Fatalf("got %d keys and %v, want %d", len(keys), err, want)
			}
			return time.Since(start)
		}

		live := list(count)
		elapse(time.Second)
		if took := list(count / 2); took > 2*live {
			c.Errorf("the listing took %v, and %v without expired keys", took, live)
		}
		c.kill("n3") // now each expired key needs a deletion
		if took := list(count / 2); took > 3*live {
			c.Errorf("without n3 the listing took %v, and %v without expired keys", took, live)
		}
	})
}

func TestImportTakesAKeyAboveTheLimits(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		s := c.addClient("front")
		for key, values := range map[string][]Value{
			"large": slices.Repeat([]Value{{Data: make([]byte, MaxSize)}}, 3),
			"many":  make([]Value, 3*MaxSiblings),
		} {
			for _, overwrite := range []bool{false, true} {
				if written, err := s.Import(c.Context(), Entry{key, values}, overwrite); !written || err != nil {
					c.Fatalf("%s: got %v, %v", key, written, err)
				}
			}
			if got, _, err := s.Get(c.Context(), key); len(got) != len(values) || err != nil {
				c.Errorf("%s: got %d values and %v, want %d", key, len(got), err, len(values))
			}
		}
	})
}

// Each replica has accepted another import, so the merged record fits in no message.
func TestClearRemovesAKeyThatIsTooLargeToRead(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		m, stored := c.store("n1").member.Load(), []byte(c.storageKey("k"))
		for nonce := range uint64(3) {
			v := m.view()
			r := record.Record{{Actor: record.Actor{Nonce: 1 + nonce}, Count: 1, Stamp: v.Number, Value: make([]byte, 6*MaxSize)}}
			merge := m.startMerge(v, v.ReplicasOf(stored), disk.Operation{Key: stored, Record: r.Encode()})
			c.ok(merge.awaitQuorum(newLimit(c.Context())))
			merge.close()
		}

		c.ok(c.store("n1").Clear(c.Context(), "k"))
		c.want("n2", "k")
	})
}
