package entity_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

var slowDeposit = entity.Method[time.Duration, int]{Kind: "account", Name: "slow"}

// slowAccounts returns a kind whose method slowDeposit takes the requested time, unless its context
// ends first.
func slowAccounts(runs *atomic.Int64) entity.Kind[account] {
	return entity.Kind[account]{Handlers: []entity.Handler[account]{
		entity.Handle(slowDeposit, func(ctx context.Context, tx *accountTx, d time.Duration) (int, error) {
			runs.Add(1)
			select {
			case <-time.After(d):
			case <-ctx.Done():
				return 0, ctx.Err()
			}
			tx.State.Balance++
			return tx.State.Balance, nil
		}),
	}}
}

func TestPlannedMoveLetsARunningHandlerFinish(t *testing.T) {
	call := func(b *bank, key string, d time.Duration) {
		go slowDeposit.Call(b.within(time.Minute), b.Node("n1"), key, d)
	}
	send := func(b *bank, key string, d time.Duration) {
		b.change(b.keyOf("n1"), func(tx *accountTx) { slowDeposit.Send(tx, key, d) })
	}
	for _, tt := range []struct {
		name  string
		start func(*bank, string, time.Duration)
		takes time.Duration
	}{
		{"call", call, 4 * time.Second},
		{"message", send, 4 * time.Second},
		{"message within its minute", send, 40 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var runs atomic.Int64
			withBanks(t, 2, slowAccounts(&runs), func(t *testing.T, b *bank) {
				runs.Store(0)
				key := b.keyOf("n2")
				tt.start(b, key, tt.takes)

				// The key's owner drains while the handler runs.
				elapse(500 * time.Millisecond)
				b.drain("n2")
				elapse(2 * time.Minute)
				b.wantBalance(key, 1)
				if runs.Load() != 1 {
					t.Errorf("the handler ran %d times, want once", runs.Load())
				}
			})
		})
	}
}

// The handler runs on a host that stays, but its message is delivered by one that leaves.
func TestDrainOfASenderLetsItsMessageFinish(t *testing.T) {
	var runs atomic.Int64
	withBanks(t, 2, slowAccounts(&runs), func(t *testing.T, b *bank) {
		runs.Store(0)
		key := b.keyOf("n1")
		b.change(b.keyOf("n2"), func(tx *accountTx) { slowDeposit.Send(tx, key, 20*time.Second) })
		elapse(500 * time.Millisecond)
		b.drain("n2")
		b.Node("n2").Close()
		elapse(2 * time.Minute)
		b.wantBalance(key, 1)
		if runs.Load() != 1 {
			t.Errorf("the handler ran %d times, want once", runs.Load())
		}
	})
}

// A relay that closes ends the calls through it that outlast its drain. That cancels the handler of a
// slow message, which must then run again, and take effect once.
func TestMessageOutlastsItsRelay(t *testing.T) {
	var runs atomic.Int64
	withBanks(t, 3, slowAccounts(&runs), func(t *testing.T, b *bank) {
		runs.Store(0)
		b.drain("n3")
		from, to := b.keyOf("n1"), b.keyOf("n2")
		b.Network().Cut("n1", "n2")
		elapse(10 * time.Second)
		if p, _ := b.Node("n1").Kernel().Peer("n2"); p.Via != "n3" {
			t.Fatalf("the link from n1 to n2 has the relay %q, want n3", p.Via)
		}

		b.change(from, func(tx *accountTx) { slowDeposit.Send(tx, to, 20*time.Second) })
		elapse(500 * time.Millisecond)
		b.Network().Heal("n1", "n2")
		b.Node("n3").Close()
		elapse(2 * time.Minute)
		b.wantBalance(to, 1)
		if runs.Load() > 2 {
			t.Errorf("the handler ran %d times, want at most twice", runs.Load())
		}
	})
}

// Waiting for a message's handler must not cost the key's state.
func TestDrainKillsASlowMessageBeforeItsDeadline(t *testing.T) {
	withBanks(t, 2, slowAccounts(new(atomic.Int64)), func(t *testing.T, b *bank) {
		key := b.keyOf("n2")
		b.deposit(key, 10, 10)
		b.change(b.keyOf("n1"), func(tx *accountTx) { slowDeposit.Send(tx, key, 50*time.Second) })
		elapse(500 * time.Millisecond)
		if err := b.hosts["n2"].Drain(b.within(20 * time.Second)); err != nil {
			t.Error(err)
		}
		if got := b.stored()[key]; got != 10 {
			t.Errorf("the balance is %d after the drain, want 10", got)
		}
	})
}
