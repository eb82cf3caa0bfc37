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

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// delayLink sets the time that the messages from one node to another take.
func (c *cluster) delayLink(from, to string, d time.Duration) {
	c.Network().Change(from, to, func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = d, d })
}

// The request, or only its confirmation, arrives after its call has timed out and another write was acknowledged.
func TestLateWriteOfAClientKeepsALaterValue(t *testing.T) {
	writes := map[string]func(context.Context, *Store) error{
		opSet:   func(ctx context.Context, s *Store) error { return s.Set(ctx, "k", []byte("late")) },
		opClear: func(ctx context.Context, s *Store) error { return s.Clear(ctx, "k") },
		opImport: func(ctx context.Context, s *Store) error {
			_, err := s.Import(ctx, Entry{Key: "k", Values: []Value{{Data: []byte("late")}}}, true)
			return err
		},
	}
	scenario(t, 3, func(c *cluster) {
		node, member := c.AddClient("client"), c.ownerOf("k")
		admin := NewAdmin(membership.Operator{Kernel: node.Kernel(), Node: member}, serverName)
		for op, write := range writes {
			for _, delay := range []time.Duration{700 * time.Millisecond, 1500 * time.Millisecond} {
				for _, s := range []*Store{NewClient(node, serverName), admin} {
					c.ok(s.Set(c.Context(), "k", []byte("first")))
					c.delayLink("client", member, delay)
					if write(c.within(time.Second), s) == nil {
						c.Fatalf("the %s has not timed out", op)
					}
					c.ok(c.store("n1").Set(c.Context(), "k", []byte("later")))

					elapse(3 * time.Second)
					c.delayLink("client", member, 0)
					values, _, err := c.store("n1").Get(c.Context(), "k")
					if !slices.ContainsFunc(values, func(v []byte) bool { return string(v) == "later" }) {
						c.Errorf("after a %s that was %v late, got %q, %v", op, delay, values, err)
					}
				}
			}
		}
	})
}

// The requests for a confirmation are on their way when the callers give up.
func TestAbandonedWritesGiveUpTheirTurns(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client, member := c.addClient("client"), c.ownerOf("k")
		c.ok(client.Set(c.Context(), "k", []byte("first")))
		c.delayLink(member, "client", 200*time.Millisecond)

		ctx, cancel := context.WithCancel(c.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		var writes sync.WaitGroup
		for range writesPerKey {
			writes.Go(func() {
				if err := client.Set(ctx, "k", []byte("abandoned")); !errors.Is(err, context.Canceled) {
					c.Errorf("got %v, want a cancellation", err)
				}
			})
		}
		writes.Wait()
		c.want(member, "k", "first")
		c.ok(c.store(member).Set(c.within(confirmPatience/2), "k", []byte("next")))
	})
}

func TestConcurrentSetsOfADistantClientSucceed(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), "k", nil))
		c.delayLink("client", transporttest.Any, 60*time.Millisecond)
		var writes sync.WaitGroup
		for i := range 200 {
			writes.Go(func() {
				if err := client.Set(c.Context(), "k", fmt.Append(nil, i)); err != nil {
					c.Error(err)
				}
			})
		}
		writes.Wait()
	})
}

func TestDistantClientSetsAKeyMoreOftenThanItHasTurns(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), "k", nil))
		c.delayLink("client", transporttest.Any, 60*time.Millisecond)
		const count = 600
		var writes sync.WaitGroup
		for i := range count {
			writes.Go(func() {
				if err := client.Set(c.within(400*time.Millisecond), "k", fmt.Append(nil, i)); err != nil {
					c.Error(err)
				}
			})
			elapse(2 * time.Millisecond)
		}
		writes.Wait()

		values, _, err := client.Get(c.Context(), "k")
		if last := fmt.Append(nil, count-1); err != nil || !slices.ContainsFunc(values, func(v []byte) bool { return slices.Equal(v, last) }) {
			c.Errorf("got %q and %v, want the last value among them", values, err)
		}
	})
}

func TestOverlappingSetsOfLargeValuesFitTheirKey(t *testing.T) {
	for _, size := range []int{MaxSize / 5, MaxSize * 3 / 5} {
		scenario(t, 3, func(c *cluster) {
			client := c.addClient("client")
			c.ok(client.Set(c.Context(), "k", nil))
			c.Network().Change("client", transporttest.Any, func(f *transporttest.Faults) {
				f.Buffer, f.DelayMin, f.DelayMax = 64<<20, 60*time.Millisecond, 60*time.Millisecond
			})
			var writes sync.WaitGroup
			for i := range 20 {
				writes.Go(func() {
					if err := client.Set(c.Context(), "k", make([]byte, size>>(i%5/4))); err != nil {
						c.Error(err)
					}
				})
				elapse(5 * time.Millisecond)
			}
			writes.Wait()
		})
	}
}

// The writes of a client that has lost its power would fill a lane.
func TestSilentClientDoesNotBlockOtherKeys(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client, member := c.addClient("client"), c.ownerOf("k")
		var keys []string
		for i := 0; len(keys) < firstLimit; i++ {
			if key := fmt.Sprint(i); c.ownerOf(key) == member {
				keys = append(keys, key)
				c.add(member, key, "milk")
			}
		}
		c.ok(client.Set(c.Context(), "k", nil))
		c.store(member).member.Load().limiterOf("k", true).limit = firstLimit
		c.delayLink(member, "client", time.Minute)

		var writes sync.WaitGroup
		defer elapse(requestTimeout)
		defer writes.Wait()
		for _, key := range keys {
			writes.Go(func() { _ = client.Set(c.Context(), key, nil) })
		}
		elapse(50 * time.Millisecond)
		c.ok(c.store(member).Set(c.within(time.Second), "k", nil))
	})
}

func TestSetsToASilentMemberDoNotDelayLaterOnes(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), "k", nil))
		c.Partition(c.ownerOf("k"))
		var writes sync.WaitGroup
		defer writes.Wait()
		for range 2 * writesPerKey {
			writes.Go(func() { _ = client.Set(c.Context(), "k", nil) })
		}
		elapse(3 * time.Second)
		c.ok(client.Set(c.within(time.Second), "k", nil))
	})
}

// The bubble would panic if the member's goroutine outlasted it.
func TestStopEndsTheWaitForAConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, options{nodes: 3})
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), "k", nil))
		c.delayLink(c.ownerOf("k"), "client", time.Second)
		go client.Set(c.Context(), "k", nil)
		elapse(100 * time.Millisecond)
	})
}

func TestOnlyASuccessReplacesWaitingOverwrites(t *testing.T) {
	for _, succeeds := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var o overwrites
			var writes sync.WaitGroup
			var sent, replaced atomic.Int32
			for i := range writesPerKey + 3 {
				writes.Go(func() {
					wasReplaced, _ := o.run(t.Context(), "k", 1, func() bool {
						sent.Add(1)
						elapse(time.Second)
						return succeeds || i < writesPerKey
					})
					if wasReplaced {
						replaced.Add(1)
					}
				})
				elapse(time.Millisecond)
			}
			writes.Wait()

			want := map[bool]int32{true: 2, false: 0}[succeeds]
			if replaced.Load() != want || sent.Load() != writesPerKey+3-want || len(o.keys) > 0 {
				t.Errorf("%d were sent and %d replaced, and %d keys remain; want %d replaced", sent.Load(), replaced.Load(), len(o.keys), want)
			}
		})
	}
}

// The writes of a client that has died or stalled hold all turns of their key, and wait for their confirmations.
func TestSilentClientDoesNotBlockItsKey(t *testing.T) {
	for _, dies := range []bool{true, false} {
		scenario(t, 3, func(c *cluster) {
			client, member := c.addClient("client"), c.ownerOf("k")
			c.ok(client.Set(c.Context(), "k", []byte("first")))
			c.delayLink(member, "client", 3*time.Second)

			var writes sync.WaitGroup
			defer elapse(requestTimeout) // for the writes that block no other
			defer writes.Wait()
			for range writesPerKey {
				writes.Go(func() {
					if err := client.Set(c.Context(), "k", []byte("slow")); err != nil && !dies {
						c.Errorf("a write that has lost its turn has failed: %v", err)
					}
				})
			}
			elapse(100 * time.Millisecond)
			c.delayLink(member, "client", 0)
			if dies {
				c.Kill("client")
			}
			c.ok(c.store(member).Set(c.within(1500*time.Millisecond), "k", []byte("next")))
		})
	}
}
