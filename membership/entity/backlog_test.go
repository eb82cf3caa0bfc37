package entity_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

const slowBacklogSize = 1000

// slowBacklog sends slowBacklogSize deposits of 1 from n1 to a key. The first half are quick, which
// opens the sender's window, and the others call slow. It returns once those have begun.
func (b *bank) slowBacklog(key string, slow func(*accountTx) error) {
	var runs atomic.Int64
	b.onDeposit.Store(new(func(tx *accountTx) error {
		if runs.Add(1) <= slowBacklogSize/2 {
			return nil
		}
		return slow(tx)
	}))
	b.change(b.keyOf("n1"), func(tx *accountTx) {
		for range slowBacklogSize {
			deposit.Send(tx, key, 1)
		}
	})
	elapse(3500 * time.Millisecond)
}

func takeASecond(*accountTx) error {
	elapse(time.Second)
	return nil
}

func TestCallOvertakesSlowMessages(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		key := b.keyOf("n2")
		b.slowBacklog(key, takeASecond)
		for range 5 {
			began := time.Now()
			if _, err := balance.Call(b.within(time.Hour), b.Node("n1"), key, struct{}{}); err != nil || time.Since(began) > 2100*time.Millisecond {
				t.Errorf("the call returned %v after %v, want a wait for at most two handlers", err, time.Since(began))
			}
		}
		b.onDeposit.Store(nil)
		elapse(10 * time.Second)
		b.wantBalance(key, slowBacklogSize)
	})
}

func TestCallsDoNotStarveMessages(t *testing.T) {
	withBanks(t, 2, slowAccounts(new(atomic.Int64)), func(t *testing.T, b *bank) {
		key, node := b.keyOf("n2"), b.Node("n1")
		var messages atomic.Int64
		b.slowBacklog(key, func(tx *accountTx) error { messages.Add(1); return takeASecond(tx) })

		// Four callers keep the key busy for a minute. The messages take a second each, so a fair
		// share is about 30.
		busy := b.within(time.Minute)
		var callers sync.WaitGroup
		for range 4 {
			callers.Go(func() {
				for busy.Err() == nil {
					slowDeposit.Call(busy, node, key, 250*time.Millisecond)
				}
			})
		}
		callers.Wait()
		if n := messages.Load(); n < 25 {
			t.Errorf("%d messages ran in a minute, want one after each second of calls", n)
		}

		// Let the backlog finish.
		b.onDeposit.Store(nil)
		elapse(10 * time.Second)
	})
}

// An entity sets slow messages aside so that calls can overtake them. If it then ends, none of
// those messages may be lost, or be charged an attempt.
func TestPostponedMessagesSurviveTheirEntity(t *testing.T) {
	for name, end := range map[string]func(b *bank, stuck *atomic.Bool){
		"drain": func(b *bank, _ *atomic.Bool) { b.drain("n2") },
		"kill": func(_ *bank, stuck *atomic.Bool) {
			stuck.Store(true)
			elapse(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 2, impatient, func(t *testing.T, b *bank) {
				key := b.keyOf("n2")
				var stuck, ended atomic.Bool
				var repeated atomic.Int64
				b.slowBacklog(key, func(tx *accountTx) error {
					if tx.Attempt() > 1 {
						repeated.Add(1)
					}

					// This exceeds the kind's HangTimeout, so the entity is killed.
					if stuck.Swap(false) {
						elapse(30 * time.Second)
					}
					if !ended.Load() {
						elapse(time.Second)
					}
					return nil
				})

				end(b, &stuck)
				ended.Store(true)
				elapse(2 * time.Minute)
				b.wantBalance(key, slowBacklogSize)
				if repeated.Load() > 3 { // the killed one, or those whose commits conflict during the move
					t.Errorf("%d messages were charged an attempt, want only those that have run", repeated.Load())
				}
			})
		})
	}
}

// Fifty messages reach one key at once, so its entity sets some aside and runs them later. Each
// calls its own key, which must fail as a cycle instead of deadlocking.
func TestPostponedMessageCannotCallItsOwnEntity(t *testing.T) {
	probe := entity.Method[struct{}, struct{}]{Kind: "account", Name: "probe"}
	var cycles atomic.Int64
	k := entity.Kind[account]{Handlers: []entity.Handler[account]{
		entity.Handle(probe, func(ctx context.Context, tx *accountTx, none struct{}) (struct{}, error) {
			elapse(2 * time.Millisecond)
			if _, err := balance.Call(ctx, tx.Node(), tx.Key(), none); errors.Is(err, transport.ErrCallCycle) {
				cycles.Add(1)
			}
			return none, nil
		}),
	}}

	withBanks(t, 1, k, func(t *testing.T, b *bank) {
		cycles.Store(0)
		b.change("a", func(tx *accountTx) {
			for range 50 {
				probe.Send(tx, "b", struct{}{})
			}
		})
		elapse(time.Second)
		if cycles.Load() != 50 {
			t.Errorf("%d of 50 calls failed as cycles", cycles.Load())
		}
	})
}
