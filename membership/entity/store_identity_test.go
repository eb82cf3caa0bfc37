package entity_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// writtenTo increments 30 new keys, and counts the acknowledged updates in each of the stores.
func (f *linkedFixture) writtenTo(prefix string, stores ...*storetest.Memory) []int {
	counts := make([]int, len(stores))
	for i := range 30 {
		key := fmt.Sprint(prefix, i)
		if _, err := f.callWithin(200*time.Millisecond, fmt.Sprint("n", 1+i%len(f.links)), key, "inc", 0); err != nil {
			continue
		}
		for j, s := range stores {
			if _, version, _ := s.Load(f.t.Context(), f.kind.Name, key); version > 0 {
				counts[j]++
			}
		}
	}
	return counts
}

func (f *linkedFixture) wantWritten(when string, original, copied int, other *storetest.Memory) {
	f.t.Helper()
	if got := f.writtenTo(when, f.store, other); got[0] != original || got[1] != copied {
		f.t.Errorf("%s, the original and the copy took %v updates, want [%d %d]", when, got, original, copied)
	}
}

// awaitSplitReport waits until a host has logged a split.
func (f *linkedFixture) awaitSplitReport(limit time.Duration) {
	f.t.Helper()
	for start := time.Now(); f.log.count("do not share one store") == 0; elapse(100 * time.Millisecond) {
		if time.Since(start) > limit {
			f.t.Fatalf("no host has reported the split within %v", limit)
		}
	}
}

func TestOnlyAMajorityContinuesAfterASplit(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	eachModel(t, func(t *testing.T, m model) {
		for _, tt := range []struct{ hosts, moved int }{{3, 1}, {8, 3}} {
			t.Run(fmt.Sprint(tt.moved, " of ", tt.hosts), func(t *testing.T) {
				withLinks(t, adapterPath, m, tt.hosts, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
					// A minority of the hosts is switched to a copy. Once that is noticed, all 30
					// updates must reach the original.
					other := f.copyOfStore()
					for i := range tt.moved {
						f.links[fmt.Sprint("n", i+1)].target.Store(other)
					}
					f.awaitSplitReport(2 * time.Minute)
					elapse(30 * time.Second)
					f.wantWritten("after the report", 30, 0, other)
					if s := f.host("n1").Stats(); !s.Withdrawn || !strings.Contains(s.StoreFault, "stopped using its store") {
						t.Errorf("a host of the minority reports %+v", s)
					}

					for _, l := range f.links {
						l.target.Store(f.store)
					}
					elapse(time.Minute)
					f.wantLines(tt.moved, "taking back")
					f.wantWritten("after the repair", 30, 0, other)
				})
			})
		}
	})
}

// The host n1 is on a copy, and is outvoted. It must write nothing even as the last host.
func TestOutvotedHostDoesNotTakeOver(t *testing.T) {
	withLinks(t, adapterPath, methodModel, 3, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		other := f.copyOfStore()
		f.links["n1"].target.Store(other)
		elapse(2 * time.Minute)
		f.host("n2").Close()
		f.host("n3").Close()
		elapse(5 * time.Minute)
		f.wantWritten("without the majority", 0, 0, other)

		f.kind.Store = f.links["n2"]
		f.start(f.Node("n2"))
		elapse(time.Minute)
		f.wantWritten("after its restart", 30, 0, other)
	})
}

// One host uses the original and one a copy, so neither has a majority. Both refuse updates until
// one has stopped; a partition is no proof of that.
func TestTieStopsBothSides(t *testing.T) {
	withLinks(t, adapterPath, methodModel, 2, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		other := f.copyOfStore()
		f.links["n2"].target.Store(other)
		f.awaitSplitReport(2 * time.Minute)
		elapse(time.Second)
		f.wantWritten("after the report", 0, 0, other)

		f.Partition("n2")
		elapse(2 * time.Minute)
		f.wantWritten("during a partition", 0, 0, other)
		f.Heal()
		elapse(2 * time.Minute)

		f.host("n2").Close()
		elapse(20 * time.Second)
		f.wantWritten("after one side has stopped", 30, 0, other)
	})
}

// A reconnectingLink counts its reconnections, as pgstore does.
type reconnectingLink struct {
	*storeLink
	count atomic.Uint64
}

func (l *reconnectingLink) Reconnects() uint64 { return l.count.Load() }

func TestReconnectionPromptsTheCheckForACopy(t *testing.T) {
	for name, reconnect := range map[string]func(*linkedFixture, *reconnectingLink){
		"silently": func(_ *linkedFixture, l *reconnectingLink) { l.count.Add(1) },
		"after one failure": func(f *linkedFixture, l *reconnectingLink) {
			l.fault.Store(refusing)
			f.load(time.Millisecond)
			l.fault.Store(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLinks(t, adapterPath, initModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				l := &reconnectingLink{storeLink: f.link("n2", f.store)}
				f.kind.Store = l
				f.start(f.member("n2"))
				elapse(5 * time.Second)

				// The link of n2 now leads to a copy. The periodic check would take a minute to
				// notice.
				l.target.Store(f.copyOfStore())
				reconnect(f, l)
				f.load(time.Millisecond)
				f.awaitSplitReport(5 * time.Second)
			})
		})
	}
}

func TestLoneHostRefusesAStoreWithAnotherID(t *testing.T) {
	withLinks(t, adapterPath, methodModel, 1, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		other := storetest.NewMemory()
		other.Swap(t.Context(), "$store", "id", 0, []byte("ABCDEFGH"))
		f.links["n1"].target.Store(other)
		f.wantWritten("on the other store", 0, 0, other)
		f.wantLines(1, "stopped using its entity store", "different ID")
	})
}

func TestCopyStoreSealsItsSource(t *testing.T) {
	eachModel(t, func(t *testing.T, m model) {
		withLinks(t, nativePath, m, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
			f.link("n1", f.store)
			f.kind.Store = f.store
			f.start(f.Add("n1"))
			f.wantNoFailures("before the copy", time.Second)
			to := storetest.NewMemory()
			if _, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: f.store, To: to}); err != nil {
				t.Fatal(err)
			}

			// The host has had no reason to read the store since.
			failures := f.load(time.Millisecond)
			if len(failures) != loadKeys || !strings.Contains(failures[0].Error(), "sealed") {
				t.Errorf("got the errors %v, want one about the seal for each key", failures)
			}
			elapse(time.Second)
			if s := f.host("n1").Stats(); !strings.Contains(s.StoreFault, "UnsealStore") {
				t.Errorf("the forgotten host reports %+v", s)
			}
			if _, err := entity.Start(t.Context(), f.member("n2"), f.kind); !errors.Is(err, entity.ErrConfig) || !strings.Contains(err.Error(), "sealed") {
				t.Errorf("Start on the source: got error %v, want ErrConfig about the seal", err)
			}

			for range 2 { // it is idempotent
				if err := entity.UnsealStore(t.Context(), f.store); err != nil {
					t.Fatal(err)
				}
			}
			elapse(15 * time.Second) // the host checks a sealed store every 10 to 12.5 seconds
			f.wantNoFailures("after the seal is removed", time.Second)
			f.wantLines(1, "stopped using its entity store")
			f.wantLines(1, "uses its entity store again")
		})
	})
}

// The source refuses the write that seals it. One refusal is retried. A lasting one still lets the
// copy succeed, with CopyStats.Unsealed.
func TestCopyStoreReportsASourceThatItCannotSeal(t *testing.T) {
	for refusals, unsealed := range map[int]bool{1: false, 100: true} {
		testenv.Bubble(t, func(t *testing.T) {
			from, swaps := &faultyStore{Memory: filledStore(t, 1)}, 0
			from.before(opSwap, func(context.Context, storeOp) error {
				swaps++
				if swaps <= refusals {
					return readOnly.err
				}
				return nil
			})
			got, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: storetest.NewMemory(), Logger: slog.New(slog.DiscardHandler)})
			if want := (entity.CopyStats{States: 1, Alarms: 1, Unsealed: unsealed}); got != want || err != nil {
				t.Errorf("with %d refusals, CopyStore = %v, %v, want %v", refusals, got, err, want)
			}
		})
	}
}

// backup returns a copy of all rows of the store.
func (f *linkedFixture) backup() *storetest.Memory {
	f.t.Helper()
	ctx := f.t.Context()
	records, _, recordsErr := f.store.ReadRecords(ctx, "")
	queue, _, queueErr := f.store.ReadQueue(ctx, "")
	other := storetest.NewMemory()
	if err := errors.Join(recordsErr, queueErr, other.WriteRows(ctx, entity.Rows{Records: records, Queue: queue})); err != nil {
		f.t.Fatal(err)
	}
	return other
}

// briefSplit calls prepare, and copies the store. It then calls diverge, moves n2 to the copy,
// calls stray, and moves n2 back once the split has stopped both hosts.
func (f *linkedFixture) briefSplit(prepare, diverge, stray func(key string)) {
	f.t.Helper()
	eachSplitKey(prepare)
	other := f.backup()
	eachSplitKey(diverge)
	f.links["n2"].target.Store(other)
	eachSplitKey(stray)
	f.awaitSplitReport(2 * time.Minute)
	elapse(15 * time.Second)
	f.links["n2"].target.Store(f.store)
	elapse(time.Minute)
}

// eachSplitKey visits enough keys for both hosts to own some.
func eachSplitKey(visit func(key string)) {
	for i := range 12 {
		visit(fmt.Sprint("k", i))
	}
}

// caller returns a function that calls a handler of a key, and repeats the call after a conflict.
func (f *linkedFixture) caller(event string, arg int) func(key string) {
	return func(key string) {
		_, err := f.call("n1", key, event, arg)
		if errors.Is(err, entity.ErrConflict) {
			_, err = f.call("n1", key, event, arg)
		}
		if err != nil {
			f.t.Fatalf("%s of %s: %v", event, key, err)
		}
	}
}

// Both databases count versions from the time of the copy, so an equal version proves nothing.
func TestStatesOfACopyDoNotOutlastTheFence(t *testing.T) {
	const padding = 1000
	eachModel(t, func(t *testing.T, m model) {
		for name, idle := range map[string]time.Duration{"active": time.Hour, "dormant": time.Second} {
			t.Run(name, func(t *testing.T) {
				withLinks(t, adapterPath, m, 2, entity.Kind[tally]{Idle: idle}, func(t *testing.T, f *linkedFixture) {
					inc := f.caller("inc", 0)
					f.briefSplit(inc, f.caller("pad", padding), inc)
					eachSplitKey(func(key string) {
						inc(key)
						if state, _, _ := f.store.Load(t.Context(), f.kind.Name, key); len(state) < padding {
							t.Errorf("the copy's state of %s has replaced an update that the original took", key)
						}
					})
				})
			})
		}
	})
}

// selfSending returns a kind whose method "send" sends its key a message, which fails until accepting is set.
func selfSending(accepting *atomic.Bool) entity.Kind[tally] {
	send, receive := tallyMethod("send"), tallyMethod("receive")
	return entity.Kind[tally]{Idle: 2 * time.Hour, Handlers: []entity.Handler[tally]{
		entity.Handle(send, func(_ context.Context, tx *entity.Tx[tally], _ int) (int, error) {
			receive.Send(tx, tx.Key(), 0)
			return 0, nil
		}),
		entity.Handle(receive, func(_ context.Context, tx *entity.Tx[tally], _ int) (int, error) {
			if !accepting.Load() {
				return 0, errTallyRefused
			}
			tx.State.N++
			return 0, nil
		}),
	}}
}

func (f *linkedFixture) wantOneMessage(key string) {
	if n, err := f.call("n1", key, "read", 0); n != 1 || err != nil {
		f.t.Errorf("%s has received %d messages, with the error %v, want 1", key, n, err)
	}
}

func TestMessageThatACopyConsumedRunsOnTheOriginal(t *testing.T) {
	var accepting atomic.Bool
	withLinks(t, adapterPath, methodModel, 2, selfSending(&accepting), func(t *testing.T, f *linkedFixture) {
		f.briefSplit(f.caller("send", 0), func(string) {}, func(string) { accepting.Store(true) })
		elapse(5 * time.Minute)
		eachSplitKey(f.wantOneMessage)
	})
}

// Nothing fences hosts that all move together, as to a standby that lacks the last commits.
func TestMessageThatARestoreBringsBackRunsAgain(t *testing.T) {
	var accepting atomic.Bool
	withLinks(t, adapterPath, methodModel, 1, selfSending(&accepting), func(t *testing.T, f *linkedFixture) {
		eachSplitKey(f.caller("send", 0))
		backup := f.backup()
		accepting.Store(true)
		elapse(time.Minute)
		eachSplitKey(f.wantOneMessage)

		f.links["n1"].target.Store(backup)
		elapse(75 * time.Minute) // the delay of each claim has doubled meanwhile
		eachSplitKey(f.wantOneMessage)
	})
}
