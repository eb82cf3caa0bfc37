package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func newSlowStore(latency time.Duration) *faultyStore {
	s := newFaultyStore()
	s.latency.Store(int64(latency))
	return s
}

func TestSlowStoreServesCallsMessagesAndAlarms(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, tt := range []struct {
		latency, storeTimeout time.Duration
		healthy               bool
	}{
		{latency: 4 * time.Second, healthy: true},
		{latency: 9 * time.Second, healthy: false}, // too slow for the probes
		{latency: 100 * time.Second, storeTimeout: 5 * time.Minute, healthy: true},
	} {
		t.Run(tt.latency.String(), func(t *testing.T) {
			k := entity.Kind[account]{StoreTimeout: tt.storeTimeout, Timeout: 20 * tt.latency, MaxAttempts: 3}
			withBank(t, 0, storeMode, k, func(t *testing.T, b *bank) {
				b.kind.Store = newSlowStore(tt.latency)
				b.start(b.Add("n1"))
				for _, id := range []string{"n2", "n3"} {
					node := b.Add(id)
					if err := node.Meet(t.Context(), b.Node("n1").Addr()); err != nil {
						t.Fatal(err)
					}
					b.start(node)
				}
				var runs atomic.Int64
				long := func(*accountTx) error { runs.Add(1); elapse(10 * tt.latency); return nil }
				b.onAlarm.Store(&long)

				// Each key receives 3, pays 1 to "sum", and sets an alarm whose handler is slow.
				const keys = 6
				var callers sync.WaitGroup
				for i := range keys {
					callers.Go(func() {
						ctx, key := b.within(20*tt.latency), fmt.Sprint("k", i)
						_, first := deposit.Call(ctx, b.Node("n1"), key, 3)
						_, second := pay.Call(ctx, b.Node("n1"), key, payment{To: "sum", Amount: 1})
						_, third := remind.Call(ctx, b.Node("n1"), key, 3*tt.latency)
						if err := errors.Join(first, second, third); err != nil {
							t.Error(err)
						}
					})
				}
				callers.Wait()
				elapse(40 * tt.latency)

				got := b.stored()
				if got["sum"] != keys || got["k0"] != 3-1+alarmCredit || runs.Load() != keys {
					t.Errorf("got the balances %v after %d runs of alarms, want a sum of %d and as many runs", got, runs.Load(), keys)
				}

				// A host may report a store that is too slow for its probes, but must then name the
				// setting.
				for id, h := range b.hosts {
					s := h.Stats()
					explained := s.StoreFault == "" || !tt.healthy && strings.Contains(s.StoreFault, "Kind.StoreTimeout")
					if !explained || s.Withdrawn || s.Parked > 0 {
						t.Errorf("%s reports %+v", id, s)
					}
				}
			})
		})
	}
}

func TestStoreBeyondItsTimeoutNamesTheSetting(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		s := newSlowStore(0)
		b.restart("n1", s)
		s.latency.Store(int64(100 * time.Second))
		s.operations.Store(0)
		elapse(10 * time.Minute)
		if fault := b.hosts["n1"].Stats().StoreFault; !strings.Contains(fault, "Kind.StoreTimeout") {
			t.Errorf("got the fault %q, want the name of the setting", fault)
		}
		if n := s.operations.Load(); n > 600 {
			t.Errorf("the host sent %d operations in 10 minutes, want at most one a second", n)
		}
		b.hosts["n1"].Close()
		_, err := entity.Start(t.Context(), b.Node("n1"), b.kind)
		if !errors.Is(err, entity.ErrStore) || !strings.Contains(err.Error(), "Kind.StoreTimeout") {
			t.Errorf("Start returned %v, want ErrStore with the name of the setting", err)
		}
	})
}

func TestCopyToASlowStore(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := entity.CopyConfig{From: filledStore(t, 3), To: newSlowStore(10 * time.Minute)}
		if _, err := entity.CopyStore(t.Context(), c); err == nil || !strings.Contains(err.Error(), "CopyConfig.StoreTimeout") {
			t.Errorf("got error %v, want the name of the setting", err)
		}
		c.StoreTimeout = 11 * time.Minute
		if stats, err := entity.CopyStore(t.Context(), c); err != nil || stats.States != 3 {
			t.Errorf("copied %v with error %v, want 3 states", stats, err)
		}
	})
}

// Start tests whether a wrapped store can lease rows. Only a store that does not support leases may
// make the host fall back to Claim; an outage must not.
func TestCheckOfLeasesOutlastsPassingErrors(t *testing.T) {
	const always = 1000 // more failures than Start makes attempts
	for _, tt := range []struct {
		name                  string
		failures              int64
		err                   error
		wantStart, wantClaims bool
	}{
		{name: "one error", failures: 1, err: errors.New("connection reset"), wantStart: true},
		{name: "an outage of a few seconds", failures: 6, err: entity.ErrStore, wantStart: true},
		{name: "an outage", failures: always, err: entity.ErrStore, wantStart: false},
		{name: "a wrapper that forbids leases", failures: always, err: errors.ErrUnsupported, wantStart: true, wantClaims: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withBank(t, 0, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				s := newFaultyStore().adapter()
				s.before(opChange, func(context.Context, storeOp) error {
					if s.changes.Load() <= tt.failures {
						return tt.err
					}
					return nil
				})

				b.kind.Store = s
				_, err := entity.Start(t.Context(), b.Add("n1"), b.kind)
				if tt.wantStart && err != nil || !tt.wantStart && !errors.Is(err, entity.ErrStore) {
					t.Errorf("Start returned %v", err)
				}
				elapse(time.Minute)
				if claimed := s.claims.Load() > 0; claimed != tt.wantClaims {
					t.Errorf("the host called Claim: %t, want %t", claimed, tt.wantClaims)
				}
			})
		})
	}
}

func TestHostThatIsCutOffGivesUpItsKeysInTime(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, fault := range storeFaults {
		t.Run(fault.name, func(t *testing.T) {
			withLinks(t, nativePath, methodModel, 3, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
				f.wantNoFailures("before the fault", time.Second)
				link := f.links["n3"]
				for range 3 { // as while new connections are slow
					link.fault.Store(fault)
					time.AfterFunc(11*time.Second, func() { link.fault.Store(nil) })
					f.load(30 * time.Second)
				}
				f.wantLines(0, "giving up")

				link.fault.Store(fault)
				time.AfterFunc(16*time.Second, func() {
					if !f.host("n3").Stats().Withdrawn {
						t.Error("the host has its keys after 16 s")
					}
				})
				f.load(time.Minute)
				f.wantLines(1, "giving up")
				f.wantLines(0, "taking back")
			})
		})
	}
}
