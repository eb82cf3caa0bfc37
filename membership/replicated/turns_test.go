package replicated

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/clusterluck/clusterluck/transport/transporttest"
)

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
		const count = 1200
		var writes sync.WaitGroup
		for i := range count {
			writes.Go(func() {
				if err := client.Set(c.within(400*time.Millisecond), "k", fmt.Append(nil, i)); err != nil {
					c.Error(err)
				}
			})
			elapse(time.Millisecond / 8)
		}
		writes.Wait()

		values, _, err := client.Get(c.Context(), "k")
		if last := fmt.Append(nil, count-1); err != nil || !slices.ContainsFunc(values, func(v []byte) bool { return slices.Equal(v, last) }) {
			c.Errorf("got %q and %v, want the last value among them", values, err)
		}
	})
}

func TestOverlappingSetsOfLargeValuesFitTheirKey(t *testing.T) {
	tests := []struct {
		clients, size int
		pause         time.Duration
	}{
		{1, MaxSize / 5, 0},
		{1, MaxSize * 3 / 5, 5 * time.Millisecond},
		{4, MaxSize / 3, 0},
		{4, MaxSize, 0},
	}
	for _, tt := range tests {
		scenario(t, 3, func(c *cluster) {
			var clients []*Store
			for i := range tt.clients {
				id := fmt.Sprint("client", i)
				clients = append(clients, c.addClient(id))
				c.ok(clients[i].Set(c.Context(), "k", nil))
				c.Network().Change(id, transporttest.Any, func(f *transporttest.Faults) {
					f.Buffer, f.DelayMin, f.DelayMax = 64<<20, 60*time.Millisecond, 60*time.Millisecond
				})
			}
			for _, storage := range c.storages {
				storage.inject(storageFaults{writeDelay: 10 * time.Millisecond}) // so that the writes overlap there
			}

			var writes sync.WaitGroup
			for i := range 10 {
				writes.Go(func() {
					if err := clients[i%len(clients)].Set(c.Context(), "k", make([]byte, tt.size>>(i%5/4))); err != nil {
						c.Errorf("%+v: %v", tt, err)
					}
				})
				elapse(tt.pause)
			}
			writes.Wait()
		})
	}
}

func TestSetsToASilentMemberDoNotDelayLaterOnes(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), "k", nil))
		c.Partition(c.ownerOf("k"))
		var writes sync.WaitGroup
		defer writes.Wait()
		for range 2 * overwritesPerKey {
			writes.Go(func() { _ = client.Set(c.Context(), "k", nil) })
		}
		elapse(3 * time.Second)
		c.ok(client.Set(c.within(time.Second), "k", nil))
	})
}

func TestTurnsStartWritesInOrderAndMergeOverwrites(t *testing.T) {
	// Each letter is a write that needs the whole key: s is a Set and p a Put. A capital one fails, and x is a Set
	// that gives up while it waits.
	tests := []struct {
		name, writes   string
		sent, replaced []int
	}{
		{"the newest Set replaces the others", "ssss", []int{0, 3}, []int{1, 2}},
		{"a failed Set replaces none", "sssS", []int{0, 3, 2}, []int{1}},
		{"nor does one that has given up", "sssx", []int{0, 2}, []int{1}},
		{"a Set does not overtake a Put", "ssspss", []int{0, 2, 3, 5}, []int{1, 4}},
		{"Puts keep their order", "ppPp", []int{0, 1, 2, 3}, nil},
		{"nobody is left", "sxx", []int{0}, nil},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			var all turns
			var writes sync.WaitGroup
			var mu sync.Mutex
			var sent, replaced []int
			note := func(list *[]int, i int) {
				mu.Lock()
				defer mu.Unlock()
				*list = append(*list, i)
			}
			for i, kind := range tt.writes {
				writes.Go(func() {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					if kind == 'x' {
						cancel()
					}

					own := &turn{key: "k", share: keyCapacity, overwrites: unicode.ToLower(kind) != 'p'}
					switch wasReplaced, err := all.take(ctx, own); {
					case wasReplaced:
						note(&replaced, i)
					case err == nil:
						note(&sent, i)
						elapse(time.Second)
						all.end(own, unicode.IsLower(kind))
					}
				})
				elapse(time.Millisecond)
			}
			writes.Wait()

			slices.Sort(replaced)
			if !slices.Equal(sent, tt.sent) || !slices.Equal(replaced, tt.replaced) || len(all.keys) > 0 {
				t.Errorf("%s: sent %v and replaced %v, and %d keys remain; want %v and %v", tt.name, sent, replaced, len(all.keys), tt.sent, tt.replaced)
			}
		})
	}
}

// The disks can take 270 writes of a key in a second, and the clients make 2,000.
func TestManyClientsSetOneKeyOnSlowDisks(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		var clients []*Store
		for i := range 5 {
			clients = append(clients, c.addClient(fmt.Sprint("client", i)))
			c.ok(clients[i].Set(c.Context(), "k", nil))
		}
		for _, storage := range c.storages {
			storage.inject(storageFaults{writeDelay: 30 * time.Millisecond})
		}

		var writes sync.WaitGroup
		defer writes.Wait()
		for i := range 1000 {
			writes.Go(func() {
				if err := clients[i%len(clients)].Set(c.within(300*time.Millisecond), "k", nil); err != nil {
					c.Error(err)
				}
			})
			elapse(time.Millisecond / 2)
		}
	})
}
