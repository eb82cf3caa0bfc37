package entity_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// No call from a node outside the ring may fail, or wait for the next poll, while every host restarts.
func TestClientNodeFollowsARollingRestart(t *testing.T) {
	withBanks(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		web := b.AddClient("web")
		b.WaitAgree()
		if _, err := entity.Start(t.Context(), web, b.kind); !errors.Is(err, membership.ErrClient) {
			t.Errorf("Start on a client: got error %v, want ErrClient", err)
		}

		// Each of six callers counts up its own key, with a short deadline.
		var stop atomic.Bool
		var callers sync.WaitGroup
		var deposits [6]int
		for i := range deposits {
			callers.Go(func() {
				for ; !stop.Load(); elapse(40 * time.Millisecond) {
					deposits[i]++
					if got, err := deposit.Call(b.within(400*time.Millisecond), web, strconv.Itoa(i), 1); got != deposits[i] || err != nil {
						t.Errorf("deposit %d = %d, %v", deposits[i], got, err)
						return
					}
				}
			})
		}

		// A watch follows the first key.
		var watched atomic.Int64
		watching, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			for n, err := range balance.Watch(watching, web, "0", struct{}{}) {
				if err == nil {
					watched.Store(int64(n))
				}
			}
		}()

		// Restart the hosts in turn.
		for i, id := range []string{"n1", "n2", "n3"} {
			elapse(300 * time.Millisecond)
			b.drain(id)
			if err := b.Node(id).Close(); err != nil {
				t.Error(err)
			}
			c := b.Restart(id)
			if err := c.Meet(t.Context(), b.Nodes()[(i+1)%3].Addr()); err != nil {
				t.Error(err)
			}
			b.start(c)
		}
		stop.Store(true)
		callers.Wait()
		elapse(time.Second)

		// A view, the watch and a scan all agree with the callers' counts.
		if got, err := balance.Call(t.Context(), web, "0", struct{}{}); got != deposits[0] || watched.Load() != int64(got) || err != nil {
			t.Errorf("the view has %d, %v, and the watch %d, want %d", got, err, watched.Load(), deposits[0])
		}
		scanned := 0
		for item, err := range b.kind.Scan(t.Context(), web) {
			if i, _ := strconv.Atoi(item.Key); err != nil || item.State.Balance != deposits[i] {
				t.Errorf("scanned %v, %v, want the balance %d", item, err, deposits[i])
			}
			scanned++
		}
		if scanned != len(deposits) {
			t.Errorf("scanned %d keys, want %d", scanned, len(deposits))
		}
	})
}

func TestClientNodeFailsOverFromASilentHost(t *testing.T) {
	withBank(t, 3, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		web, key := b.AddClient("web"), b.keyOf("n2")
		b.WaitAgree()
		for want := 1; want <= 2; want++ {
			if got, err := deposit.Call(b.within(10*time.Second), web, key, 1); got != want || err != nil {
				t.Errorf("deposit = %d, %v, want %d", got, err, want)
			}
			b.Partition("n2")
		}
	})
}
