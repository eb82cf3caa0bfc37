package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestSharedOutageIsReportedAndMovesNoKey(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, fault := range append(storeFaults, nearlyFull) {
		t.Run(fault.name, func(t *testing.T) {
			eachModel(t, func(t *testing.T, m model) {
				withLinks(t, nativePath, m, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
					f.wantNoFailures("before the outage", time.Second)

					// Both hosts lose the store. The checks begin once they have had 30 seconds to
					// notice.
					for _, l := range f.links {
						l.fault.Store(fault)
					}
					f.load(30 * time.Second)
					failures := f.load(15 * time.Second)
					if len(failures) == 0 {
						t.Fatal("no call failed")
					}
					for _, err := range failures {
						if !strings.Contains(err.Error(), fault.cause) {
							t.Fatalf("the error does not name the cause: %v", err)
						}
						if fault.err != diskFull.err && !entity.SafeToRetry(err) {
							t.Fatalf("a call that had no effect is not safe to retry: %v", err)
						}
					}
					for id := range f.links {
						s := f.host(id).Stats()
						if !strings.Contains(s.StoreFault, fault.cause) || s.StoreErrors == 0 {
							t.Errorf("during the outage, %s reports %+v, want the fault and its errors", id, s)
						}
						if want := fault.reads && m == methodModel; s.BacklogUnknown != want {
							t.Errorf("%s has BacklogUnknown = %v, want %v", id, s.BacklogUnknown, want)
						}
					}

					f.links["n1"].fault.Store(nil)
					f.load(8 * time.Second) // hosts do not all reconnect at once
					f.links["n2"].fault.Store(nil)
					f.load(10 * time.Second)
					f.wantNoFailures("after the outage", 15*time.Second)
					for id := range f.links {
						if s := f.host(id).Stats(); s.StoreFault != "" || s.BacklogUnknown {
							t.Errorf("after the outage, %s reports %+v, want no fault and a known backlog", id, s)
						}
					}

					// Each host has logged the start and the end once, and neither has withdrawn.
					f.wantLines(2, "store is failing", fault.cause)
					f.wantLines(2, "store has recovered")
					f.wantLines(0, "giving up")
					f.wantLines(0, "failed to claim", "level=WARN")
				})
			})
		})
	}
}

// Each attempt runs the handler and asks the store, so calls that wait out an outage must not multiply the load.
func TestCallsBackOffWhileTheStoreFails(t *testing.T) {
	for _, fault := range []*storeFault{readOnly, diskFull} { // a write has had no effect, or is in doubt
		t.Run(fault.name, func(t *testing.T) {
			withLinks(t, nativePath, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				link := f.links["n1"]
				link.fault.Store(fault)
				began := time.Now()
				if _, err := f.callWithin(time.Minute, "n1", "k", "inc", 0); err == nil {
					t.Fatal("a call succeeded during the outage")
				}
				if waited := time.Since(began); waited < time.Minute-time.Second {
					t.Errorf("the call gave up after %v of its minute", waited)
				}
				// Pauses of at least a second allow 60 attempts, and those at both ends are shorter.
				if attempts := f.host("n1").Stats().Calls; attempts < 10 || attempts > 75 {
					t.Errorf("the call made %d attempts in a minute, want 10 to 75", attempts)
				}

				const outage = 30 * time.Second
				time.AfterFunc(outage, func() { link.fault.Store(nil) })
				began = time.Now()
				if _, err := f.callWithin(time.Minute, "n1", "k", "inc", 0); err != nil {
					t.Fatalf("a call did not outlast the outage: %v", err)
				}
				if late := time.Since(began) - outage; late > 2100*time.Millisecond {
					t.Errorf("the call succeeded %v after the outage, want at most 2 s", late)
				}
			})
		})
	}
}

// The errors of pgx have a line for each attempt to connect, and commands show the fault in a table.
func TestStoreFaultIsOneLine(t *testing.T) {
	withLinks(t, nativePath, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.links["n1"].fault.Store(&storeFault{reads: true, writes: true, err: errors.New("failed to connect:\n\trefused")})
		elapse(30 * time.Second)
		if got, want := f.host("n1").Stats().StoreFault, "failed to connect: refused"; got != want {
			t.Errorf("got the fault %q, want %q", got, want)
		}
	})
}

// Observers and the live page see the fault, and a store's error may name the key of a write.
func TestStoreFaultNamesNoKey(t *testing.T) {
	withLinks(t, nativePath, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.links["n1"].fault.Store(namingKey)
		for range 30 {
			f.callWithin(time.Second, "n1", "ro", "inc", 0)
			elapse(time.Second)
		}
		if got, want := f.host("n1").Stats().StoreFault, "write KEY to tally/KEY: no room"; got != want {
			t.Errorf("got the fault %q, want %q", got, want)
		}
	})
}

func TestIdleHostNoticesAnOutage(t *testing.T) {
	eachModel(t, func(t *testing.T, m model) {
		withLinks(t, nativePath, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			before := f.links["n1"].writes.Load()
			elapse(10 * time.Minute)
			if n := f.links["n1"].writes.Load() - before; n > 20 {
				t.Errorf("an idle host wrote %d times in 10 minutes, want at most twice a minute", n)
			}
			f.links["n1"].fault.Store(refusing)
			elapse(30 * time.Second)
			if s := f.host("n1").Stats(); s.StoreFault == "" {
				t.Errorf("30 s into an outage, the host reports %+v", s)
			}
		})
	})
}

func TestHostThatAloneLosesTheStoreGivesUpItsKeys(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, fault := range storeFaults {
		t.Run(fault.name, func(t *testing.T) {
			eachModel(t, func(t *testing.T, m model) {
				withLinks(t, nativePath, m, 3, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
					// Calls to the keys of n3 fail at first, and then the other hosts take those
					// keys.
					f.links["n3"].fault.Store(fault)
					if len(f.load(40*time.Second)) == 0 {
						t.Fatal("no call failed")
					}
					f.wantNoFailures("40 s after one host lost the store", 5*time.Second)
					if s := f.host("n3").Stats(); !s.Withdrawn || s.Draining || s.Active > 0 {
						t.Errorf("the host without a store reports %+v, want it withdrawn and empty, but not draining", s)
					}

					f.links["n3"].fault.Store(nil)
					f.wantNoFailures("while the host returns", 30*time.Second)
					if s := f.host("n3").Stats(); s.Withdrawn || s.Active == 0 {
						t.Errorf("after the repair, the host reports %+v", s)
					}
				})
			})
		})
	}
}

func TestFlappingStoreLinkRarelyMovesKeys(t *testing.T) {
	withLinks(t, nativePath, methodModel, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		for range 10 {
			f.links["n2"].fault.Store(refusing)
			elapse(30 * time.Second)
			f.links["n2"].fault.Store(nil)
			elapse(30 * time.Second)
		}
		f.wantLines(3, "giving up") // held for 10, 20 and then 40 s, which outlasts each repair
	})
}

func TestWithdrawnHostReturnsWhenItIsNeeded(t *testing.T) {
	// withdrawn runs test on two hosts, after n1 has lost the store and given up its keys.
	withdrawn := func(t *testing.T, test func(*testing.T, *linkedFixture)) {
		withLinks(t, nativePath, methodModel, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			f.links["n1"].fault.Store(refusing)
			elapse(30 * time.Second)
			if !f.host("n1").Stats().Withdrawn {
				t.Fatal("the host has not withdrawn")
			}
			test(t, f)
		})
	}
	announced := func(f *linkedFixture) bool {
		m, _ := f.Node("n1").Member("n1")
		return m.Hosts("tally")
	}

	t.Run("the other host closes", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			// As the last host, n1 returns, so that callers get the cause instead of ErrNoHost.
			f.host("n2").Close()
			elapse(5 * time.Second)
			if _, err := f.callWithin(time.Second, "n1", "k", "inc", 0); !errors.Is(err, entity.ErrStore) {
				t.Errorf("got error %v, want that of the store", err)
			}
		})
	})

	t.Run("the fault moves to the other host", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			f.links["n1"].fault.Store(nil)
			f.links["n2"].fault.Store(refusing)
			elapse(30 * time.Second)
			f.wantNoFailures("after 30 s", time.Second)
		})
	})

	t.Run("a resume does not announce it", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			f.drain("n1")
			if err := f.host("n1").Resume(t.Context()); err != nil || announced(f) {
				t.Errorf("Resume returned %v, and announced = %v", err, announced(f))
			}
		})
	})

	t.Run("a repair does not undo a drain", func(t *testing.T) {
		withdrawn(t, func(t *testing.T, f *linkedFixture) {
			f.drain("n1")
			f.links["n1"].fault.Store(nil)
			elapse(time.Minute)
			if announced(f) {
				t.Error("the drained host is announced")
			}
			f.wantLines(0, "taking back")
		})
	})
}

// A copy has the ID of its original, as a restored backup does. The hosts must still tell the two
// apart.
func TestHostsProveThatTheyShareALiveStore(t *testing.T) {
	eachModel(t, func(t *testing.T, m model) {
		t.Run("a host starts on a copy", func(t *testing.T) {
			withLinks(t, adapterPath, m, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.kind.Store = f.link("n3", f.copyOfStore())
				_, err := entity.Start(t.Context(), f.member("n3"), f.kind)
				if !errors.Is(err, entity.ErrConfig) || !strings.Contains(err.Error(), "copy") {
					t.Errorf("got error %v, want ErrConfig about a copy", err)
				}
			})
		})

		t.Run("a running host is switched to a copy", func(t *testing.T) {
			withLinks(t, adapterPath, m, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.links["n2"].target.Store(f.copyOfStore())
				elapse(3 * time.Minute)
				if s := f.host("n2").Stats(); !strings.Contains(s.StoreFault, "copy") {
					t.Errorf("the host reports %+v", s)
				}
				f.wantLines(2, "do not share one store")
				f.links["n2"].target.Store(f.store)
				elapse(time.Minute)
				if s := f.host("n2").Stats(); s.StoreFault != "" {
					t.Errorf("after the repair, the host reports %+v", s)
				}
			})
		})

		t.Run("a lost database returns after its copy has taken over", func(t *testing.T) {
			withLinks(t, adapterPath, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.links["n1"].fault.Store(refusing)
				f.kind.Store = f.link("n2", f.copyOfStore())
				f.start(f.member("n2"))
				elapse(time.Minute)
				f.wantNoFailures("on the copy", time.Second)

				// The original is reachable again, but out of date, so n1 must stay withdrawn.
				f.links["n1"].fault.Store(nil)
				elapse(10 * time.Minute)
				if s := f.host("n1").Stats(); !s.Withdrawn || !strings.Contains(s.StoreFault, "copy") {
					t.Errorf("the host on the earlier database reports %+v, want it withdrawn because of a copy", s)
				}
				f.wantLines(0, "taking back")

				// An outage of either database does not show that they are the same.
				for _, id := range []string{"n2", "n1"} {
					f.links[id].fault.Store(refusing)
					elapse(time.Minute)
					f.links[id].fault.Store(nil)
					elapse(time.Minute)
					f.wantLines(0, "taking back")
				}
			})
		})
	})
}

// A laggingStore serves each read with the record as it was a while ago, like a replica.
type laggingStore struct {
	entity.Store
	lag time.Duration

	mu    sync.Mutex
	first map[string]time.Time // by state: when a read first found it
}

func (s *laggingStore) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	state, version, err := s.Store.Load(ctx, kind, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first[string(state)].IsZero() {
		s.first[string(state)] = time.Now()
	}
	if time.Since(s.first[string(state)]) < s.lag {
		return nil, 0, err
	}
	return state, version, err
}

// A host that starts asks the others to read a mark that it has written. A peer that cannot read it
// yet is no proof of another store.
func TestCopyCheckLetsAHealthyHostStart(t *testing.T) {
	start := func(f *linkedFixture, limit time.Duration) {
		f.t.Helper()
		f.kind.Store = f.link("new", f.store)
		node := f.member("new")
		ctx, cancel := context.WithTimeout(f.t.Context(), limit)
		defer cancel()
		if _, err := entity.Start(ctx, node, f.kind); err != nil {
			f.t.Error(err)
		}
	}

	t.Run("the store of another host is silent", func(t *testing.T) {
		eachModel(t, func(t *testing.T, m model) {
			withLinks(t, nativePath, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.links["n1"].fault.Store(blackhole)
				start(f, 3*time.Second)
			})
		})
	})

	t.Run("the reads of another host lag", func(t *testing.T) {
		withLinks(t, nativePath, initModel, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			f.kind.Store = &laggingStore{Store: f.store, lag: 1500 * time.Millisecond, first: make(map[string]time.Time)}
			f.start(f.Add("n1"))
			start(f, time.Minute)
			elapse(5 * time.Minute)
			f.wantLines(0, "do not share one store")
		})
	})
}

// Before the probes existed, a kind without handlers gave its Store no other kind than its own.
func TestStoreThatRejectsTheProbesStillCountsAsHealthy(t *testing.T) {
	withLinks(t, nativePath, initModel, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.kind.Store = f.link("n1", f.store)
		f.links["n1"].fault.Store(ownKindsOnly)
		f.start(f.Add("n1"))
		f.kind.Store = f.link("n2", f.store)
		f.links["n2"].fault.Store(ownKindsOnly)
		f.start(f.member("n2"))
		f.wantNoFailures("at the start", time.Second)
		elapse(5 * time.Minute)
		f.wantLines(0, "entity store")

		f.links["n1"].fault.Store(refusing)
		elapse(30 * time.Second)
		if s := f.host("n1").Stats(); !strings.Contains(s.StoreFault, refusing.cause) {
			t.Errorf("during an outage, the host reports %+v", s)
		}
		f.links["n1"].fault.Store(ownKindsOnly)
		elapse(30 * time.Second)
		if s := f.host("n1").Stats(); s.StoreFault != "" || s.Withdrawn {
			t.Errorf("after the outage, the host reports %+v", s)
		}
	})
}

func TestOneHostTakesOverFromAllOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withLinks(t, nativePath, methodModel, 7, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		for id, l := range f.links {
			if id != "n7" {
				l.fault.Store(refusing)
			}
		}
		f.load(45 * time.Second)
		f.wantNoFailures("with one host left", time.Second)

		// The hosts that have given up their keys cannot replace it.
		o := membership.Operator{Kernel: f.Node("n7").Kernel(), Node: "n7"}
		if err := o.Drain(t.Context()); !errors.Is(err, membership.ErrLastHost) {
			t.Errorf("the operator's drain returned %v, want ErrLastHost", err)
		}
		f.wantNoFailures("after the refused drain", time.Second)
	})
}

func TestRolloutOutlastsAnOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	eachModel(t, func(t *testing.T, m model) {
		withLinks(t, nativePath, m, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			const keys = 30
			f.kind.Store = nil
			f.start(f.Add("n1"))
			f.start(f.member("n2"))
			f.WaitAgree()
			for i := range keys {
				f.want("n1", fmt.Sprint("k", i), "inc", 1)
			}
			for _, id := range []string{"n3", "n4"} {
				f.kind.Store = f.link(id, f.store)
				f.start(f.member(id))
			}

			// Only n3 fails, so it would give up its keys if no host were in memory mode.
			f.links["n3"].fault.Store(refusing)
			time.AfterFunc(time.Minute, func() { f.links["n3"].fault.Store(nil) })
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			for _, id := range []string{"n1", "n2"} {
				if err := f.host(id).Drain(ctx); err != nil {
					t.Fatal(err)
				}
			}
			elapse(2 * time.Minute)
			f.wantLines(1, "store is failing")
			f.wantLines(0, "giving up")
			for i := range keys {
				f.want("n4", fmt.Sprint("k", i), "inc", 2)
			}
		})
	})
}

func TestHostDrainsDuringAnOutage(t *testing.T) {
	for _, fault := range storeFaults {
		t.Run(fault.name, func(t *testing.T) {
			withLinks(t, nativePath, methodModel, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.wantNoFailures("before the outage", time.Second)
				for _, l := range f.links {
					l.fault.Store(fault)
				}
				f.load(5 * time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
				defer cancel()
				if err := f.host("n2").Drain(ctx); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestAlarmAllowsForTheStoresClock(t *testing.T) {
	for _, ahead := range []time.Duration{-12 * time.Minute, -45 * time.Second, 45 * time.Second} {
		t.Run(ahead.String(), func(t *testing.T) {
			// The first increment sets an alarm for the time due. Its handler records how late it
			// runs.
			var due time.Time
			var late atomic.Int64
			late.Store(-1)
			when := func(s *tally) time.Time {
				if s.N == 1 {
					return due
				}
				return time.Time{}
			}
			k := entity.Kind[tally]{Handlers: []entity.Handler[tally]{entity.Alarm(when, func(_ context.Context, tx *entity.Tx[tally]) error {
				tx.State.N++
				late.Store(int64(time.Since(due)))
				return nil
			})}}
			withLinks(t, adapterPath, methodModel, 1, k, func(t *testing.T, f *linkedFixture) {
				// The host measures the offset of the store's clock.
				f.links["n1"].ahead.Store(int64(ahead))
				elapse(2 * time.Minute)
				if got := f.host("n1").Stats().StoreClockOffset; (got - ahead).Abs() > 10*time.Millisecond {
					t.Errorf("got an offset of %v, want %v", got, ahead)
				}

				// By the host's clock, the alarm is punctual, and is never reported as late.
				due = time.Now().Add(15 * time.Minute) // the entity is dormant by then
				f.want("n1", "k", "inc", 1)
				for range 16 * 60 / 5 {
					elapse(5 * time.Second)
					if s := f.host("n1").Stats(); s.OldestAlarm > 2*time.Second {
						t.Fatalf("%v before it is due, the alarm is reported %v late", time.Until(due), s.OldestAlarm)
					}
				}
				if d := time.Duration(late.Load()); d < 0 || d > 2*time.Second {
					t.Errorf("the alarm ran %v late; -1ns stands for never", d)
				}

				f.wantLines(1, "clocks", "differ")
				if b, _ := f.store.Backlog(t.Context(), "$store"); b.LateAlarms > 0 {
					t.Error("the measurement has left its alarm in the queue")
				}
			})
		})
	}
}

// A host leases an alarm by its stored time, which it derives from the offset. If the noise of each
// measurement changed the offset, the lease would fail, and the alarm would wait for a search.
func TestClockOffsetIgnoresNoise(t *testing.T) {
	withLinks(t, adapterPath, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		measure := func(ahead time.Duration) time.Duration {
			f.links["n1"].ahead.Store(int64(ahead))
			elapse(2 * time.Minute)
			return f.host("n1").Stats().StoreClockOffset
		}
		first := measure(-45 * time.Second)
		if got := measure(-45*time.Second + 20*time.Millisecond); got != first {
			t.Errorf("20 ms of noise changed the offset from %v to %v", first, got)
		}
		if got := measure(-44 * time.Second); (got + 44*time.Second).Abs() > 10*time.Millisecond {
			t.Errorf("got an offset of %v, want -44s", got)
		}
	})
}

func TestSilentReadDoesNotHoldItsKeyForTheCallersDeadline(t *testing.T) {
	withLinks(t, nativePath, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		f.links["n1"].fault.Store(blackhole)
		time.AfterFunc(time.Second, func() { f.links["n1"].fault.Store(nil) })
		began := time.Now()
		if _, err := f.callWithin(time.Hour, "n1", "k", "inc", 0); err != nil || time.Since(began) > 11*time.Second {
			t.Errorf("the call returned %v after %v, want success after the read's limit of 10 s", err, time.Since(began))
		}
	})
}

func TestUnreadableStateIsLoggedAndCounted(t *testing.T) {
	eachModel(t, func(t *testing.T, m model) {
		withLinks(t, nativePath, m, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			for _, key := range []string{"first", "second"} {
				if _, err := f.store.Swap(t.Context(), "tally", key, 0, []byte{0xff}); err != nil {
					t.Fatal(err)
				}
				for range 3 {
					f.wantErr("n1", key, "inc", 0, entity.ErrBadState)
				}
				f.wantLines(1, "cannot read the state", "key="+key)
			}
			synctest.Wait()
			if s := f.host("n1").Stats(); s.BadStates != 6 || s.StoreErrors != 0 {
				t.Errorf("after 6 calls to unreadable states, the host reports %+v", s)
			}
		})
	})
}
