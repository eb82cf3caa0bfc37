package entity_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// These tests cover a parcel whose receiver fails. After a rollout, hosts in store mode may still hold
// messages in memory, so they send parcels too.

// longestBackoff is the time within which every failing message in memory runs again, with its jitter.
const longestBackoff = 30 * time.Second

// withParcel runs test in both modes. The host n2 holds five failing deposits to the key to, and its
// only heir is n3.
func withParcel(t *testing.T, test func(t *testing.T, b *bank, to string)) {
	for _, m := range []mode{memoryMode, storeMode} {
		t.Run(string(m), func(t *testing.T) {
			withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, from, to string) {
				b.duringDeposits(func(*accountTx) error { return errOverdrawn })
				b.sendDeposits(from, to, 5)
				if m == storeMode {
					for _, id := range []string{"n1", "n2", "n3"} {
						elapse(time.Second)
						b.addStore(id)
					}
				}
				b.drain("n1")
				b.drain("n3")
				b.hosts["n3"].Close()
				b.start(b.Node("n3"))
				elapse(time.Second)
				if n := b.hosts["n2"].MessagesInMemory(); n != 5 {
					t.Fatalf("n2 holds %d messages in memory, want 5", n)
				}
				test(t, b, to)
			})
		})
	}
}

// startDrain starts to drain a host, and returns a channel for the result.
func (b *bank) startDrain(id string, timeout time.Duration) <-chan error {
	host, ctx := b.hosts[id], b.within(timeout)
	drained := make(chan error, 1)
	go func() { drained <- host.Drain(ctx) }()
	return drained
}

// The receiver is cut off for long enough to be declared down, but for less than the failover delay.
func TestParcelOutlastsAnOutageOfItsReceiver(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const outage = 12 * time.Second
	for _, timeout := range []time.Duration{time.Minute, 16 * time.Second, 10 * time.Second} {
		t.Run(timeout.String(), func(t *testing.T) {
			withParcel(t, func(t *testing.T, b *bank, to string) {
				b.Partition("n3")
				drained := b.startDrain("n2", timeout)
				elapse(outage)
				if m, _ := b.Node("n2").Member("n3"); m.Status != membership.StatusDown {
					t.Errorf("n3 is %v, want it down", m.Status)
				}
				b.Heal()

				const cause = "waiting for the failover delay of a member that is down: 5 undelivered messages"
				switch err := <-drained; {
				case timeout > outage && err != nil:
					t.Error(err)
				case timeout < outage && (err == nil || !strings.Contains(err.Error(), cause)):
					t.Errorf("got error %v, want one that contains %q", err, cause)
				}
				b.onDeposit.Store(nil)
				elapse(2 * time.Minute)
				b.wantBalance(to, 5)
			})
		})
	}
}

func TestParcelDoesNotWaitForAReceiverThatHasCrashed(t *testing.T) {
	withParcel(t, func(t *testing.T, b *bank, _ string) {
		// The drain's own withdrawal can cancel the first parcel. Its messages are then retried at once unless
		// they are postponed, and one that is in flight would miss the next parcel.
		b.duringDeposits(func(*accountTx) error { return entity.RetryAfter(time.Hour) })
		elapse(longestBackoff)
		b.Partition("n3")
		drained := b.startDrain("n2", time.Minute)
		elapse(5 * time.Second)
		if n := b.hosts["n2"].MessagesInMemory(); n != 5 {
			t.Errorf("n2 holds %d messages before the crash, want 5", n)
		}
		b.Kill("n3")
		b.Heal()
		elapse(3 * time.Second)
		if n := b.hosts["n2"].MessagesInMemory(); n != 0 {
			t.Errorf("n2 still holds %d messages", n)
		}
		<-drained // in memory mode it fails, because no host remains for the states
	})
}

// postponeDeposits returns when every failing deposit is postponed for 0.5 to 1.2 s more.
//
// A drain's own withdrawal can cancel its first parcel. A message that is not postponed is then sent to its
// key at once, and misses the next parcel.
func (b *bank) postponeDeposits() {
	// The jitter grows with the delay, so the backoff is shortened first.
	b.duringDeposits(func(*accountTx) error { return entity.RetryAfter(time.Second) })
	elapse(longestBackoff)

	due := time.Now().Add(2500 * time.Millisecond)
	b.duringDeposits(func(*accountTx) error { return entity.RetryAfter(time.Until(due)) })
	elapse(2 * time.Second)
}

// The receiver adopts and delivers the messages, but is replaced before its reply arrives.
func TestParcelInDoubtIsNotSentToAReplacement(t *testing.T) {
	replacements := map[string]func(*bank){
		"new host":    func(b *bank) { b.hosts["n3"].Close(); b.start(b.Node("n3")) },
		"new process": func(b *bank) { b.Kill("n3"); b.start(b.Restart("n3")) },
	}
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			withParcel(t, func(t *testing.T, b *bank, to string) {
				b.postponeDeposits()
				network := b.Network()
				network.Refuse(transporttest.Any) // no relay can carry the reply
				network.Change("n3", "n2", func(f *transporttest.Faults) { f.Hold = true })
				var deposits atomic.Int64
				b.duringDeposits(func(*accountTx) error {
					deposits.Add(1)
					return nil
				})
				drained := b.startDrain("n2", time.Minute)
				elapse(2 * time.Second)
				if n := deposits.Load(); n != 5 {
					t.Fatalf("n3 has run %d deposits, want 5", n)
				}

				network.Reset("n2", "n3")
				network.Heal("n2", "n3")
				network.Allow(transporttest.Any)
				replace(b)
				if err := <-drained; err != nil {
					t.Error(err)
				}
				elapse(2 * time.Minute)
				if n := deposits.Load(); n != 5 {
					t.Errorf("%d deposits have run, want 5", n)
				}
			})
		})
	}
}
