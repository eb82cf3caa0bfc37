package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A workload is requests of one kind through n1, on storages or links that take a limited number of bytes.
type workload struct {
	gets     bool
	size     int           // of a value
	rate     int           // bytes in a second
	deadline time.Duration // of a request
	spread   bool          // the requests go through all three nodes instead
}

func (w workload) String() string {
	return fmt.Sprintf("gets=%v,size=%d,rate=%d,deadline=%v,spread=%v", w.gets, w.size, w.rate, w.deadline, w.spread)
}

// start prepares the cluster, and returns a function that makes one request.
func (w workload) start(c *cluster) (request func() error) {
	value := make([]byte, w.size)
	var keys []string
	for i := 0; len(keys) < 20; i++ {
		if key := fmt.Sprint("k", i); !w.gets || !slices.Contains(c.Node("n1").Owners(key, defaultCopies), "n1") {
			keys = append(keys, key)
			c.ok(c.store("n1").Set(c.Context(), key, value))
		}
	}
	if w.gets {
		c.Network().Set(transporttest.Any, "n1", transporttest.Faults{Rate: w.rate})
	} else {
		for _, storage := range c.storages {
			storage.inject(storageFaults{rate: w.rate})
		}
	}

	var count atomic.Int64
	return func() (err error) {
		ctx, cancel := context.WithTimeout(c.Context(), w.deadline)
		defer cancel()
		n, via := count.Add(1), "n1"
		if w.spread {
			via = fmt.Sprint("n", 1+n%3)
		}
		if w.gets {
			_, _, err = c.store(via).Get(ctx, keys[n%20])
		} else {
			err = c.store(via).Set(ctx, fmt.Sprint("new", n), value)
		}
		return err
	}
}

// closedLoop returns the rate at which the requests of some callers succeed, and the number that fail.
func closedLoop(callers int, d time.Duration, request func() error) (rate float64, failed int64) {
	var succeeded, failures atomic.Int64
	var loops sync.WaitGroup
	start := time.Now()
	for i := range callers {
		loops.Go(func() {
			elapse(time.Duration(i) * 100 * time.Microsecond) // or all would share each batch
			for time.Since(start) < d {
				if request() == nil {
					succeeded.Add(1)
				} else {
					failures.Add(1)
					elapse(10 * time.Millisecond)
				}
			}
		})
	}
	loops.Wait()
	return float64(succeeded.Load()) / time.Since(start).Seconds(), failures.Load()
}

// An outcome counts the requests of an open loop.
type outcome struct{ succeeded, refused, refusedLate, failed atomic.Int64 }

// openLoop starts requests at a fixed rate for the time d, and counts those that end after its first second.
func openLoop(rate float64, d time.Duration, request func() error, running *sync.WaitGroup) *outcome {
	o, start := new(outcome), time.Now()
	for ; time.Since(start) < d; elapse(time.Duration(float64(time.Second) / rate)) {
		running.Go(func() {
			began := time.Now()
			switch err := request(); {
			case time.Since(start) < time.Second || time.Since(start) > d:
			case err == nil:
				o.succeeded.Add(1)
			case errors.Is(err, ErrOverloaded) && errors.Is(err, ErrUnavailable) && time.Since(began) <= maxWait:
				o.refused.Add(1)
			case errors.Is(err, ErrOverloaded):
				o.refusedLate.Add(1)
			default:
				o.failed.Add(1)
			}
		})
	}
	return o
}

func TestGoodputUnderOverload(t *testing.T) {
	const short, d = 300 * time.Millisecond, 16 * time.Second
	workloads := []workload{
		{size: 20 << 10, rate: 1 << 20, deadline: short},
		{size: 200, rate: 32 << 10, deadline: time.Minute, spread: true},
		{gets: true, size: 20 << 10, rate: 256 << 10, deadline: time.Minute},
		{size: 20 << 10, rate: 1 << 20, deadline: time.Minute},
		{size: 200, rate: 16 << 10, deadline: time.Minute},
		{size: 200, rate: 16 << 10, deadline: short},
		{size: 200, rate: 100 << 10, deadline: time.Minute, spread: true},
		{size: 200, rate: 100 << 10, deadline: short, spread: true},
		{size: 512 << 10, rate: 4 << 20, deadline: time.Minute},
		{gets: true, size: 20 << 10, rate: 1 << 20, deadline: short},
		{gets: true, size: 200, rate: 16 << 10, deadline: time.Minute},
		{gets: true, size: 200, rate: 16 << 10, deadline: short},
	}
	for _, w := range workloads[:testenv.Size(3, len(workloads), len(workloads))] {
		for _, factor := range testenv.Size([]float64{10}, []float64{2, 10}, []float64{2, 10}) {
			t.Run(fmt.Sprintf("%v,factor=%g", w, factor), func(t *testing.T) {
				nodes := 3
				if w.gets {
					nodes = 4 // so that n1 reads over its links
				}
				scenarioWith(t, options{nodes: nodes, pace: defaultPace}, func(c *cluster) {
					request := w.start(c)
					capacity, _ := closedLoop(6, d/4, request)

					var running sync.WaitGroup
					defer running.Wait()
					o := openLoop(factor*capacity, d, request, &running)
					goodput := float64(o.succeeded.Load()) / (d - time.Second).Seconds()
					t.Logf("capacity %.0f, goodput %.0f, refused %d in time and %d later, failed %d", capacity, goodput, o.refused.Load(), o.refusedLate.Load(), o.failed.Load())
					if goodput < 0.9*capacity || o.refused.Load() < 10*o.refusedLate.Load() {
						t.Error("the goodput is too low, or too many refusals are late")
					}

					elapse(time.Second)
					start := time.Now()
					if err := request(); err != nil || time.Since(start) > time.Second {
						t.Errorf("a second after the load, a request returned %v after %v", err, time.Since(start))
					}
				})
			})
		}
	}
}

// A long round trip, or a slow commit, is no overload, however many callers wait for it.
func TestNothingIsRefusedBelowTheCapacity(t *testing.T) {
	callers := testenv.Size(1000, 4000, 4000)
	for name, delay := range map[string]func(*cluster){
		"distant members": func(c *cluster) {
			c.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: 30 * time.Millisecond, DelayMax: 30 * time.Millisecond})
		},
		"slow commits": func(c *cluster) {
			for _, storage := range c.storages {
				storage.inject(storageFaults{writeDelay: 100 * time.Millisecond})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenarioWith(t, options{nodes: 3, pace: defaultPace}, func(c *cluster) {
				delay(c)
				var count atomic.Int64
				rate, failed := closedLoop(callers, time.Second, func() error { return c.store("n1").Set(c.Context(), fmt.Sprint(count.Add(1)%5000), nil) })
				if t.Logf("%.0f sets a second", rate); failed > 0 {
					t.Errorf("%d requests have failed", failed)
				}
			})
		})
	}
}

func TestRequestsOfANodeAreBounded(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.block(eventRead)
		value, load := make([]byte, MaxSize), &c.store("n1").member.Load().load
		var running sync.WaitGroup
		for i := range maxJobBytes / MaxSize {
			running.Go(func() { _ = c.store("n1").Set(c.Context(), fmt.Sprint(i), value) })
		}
		elapse(time.Second)
		if err := c.store("n1").Set(c.Context(), "k", value); !errors.Is(err, ErrOverloaded) {
			c.Errorf("got %v, want ErrOverloaded", err)
		}

		running.Wait()
		if load.jobs.Load() != 0 || load.bytes.Load() != 0 {
			c.Errorf("%d requests with %d bytes remain", load.jobs.Load(), load.bytes.Load())
		}
	})
}

// Three links of 1 MB/s bring the client 150 values a second, and it asks for twice as many.
func TestGoodputOfAClient(t *testing.T) {
	scenarioWith(t, options{nodes: 3, pace: defaultPace}, func(c *cluster) {
		client, value := c.addClient("client"), make([]byte, 20<<10)
		const keys, d = 60, 6 * time.Second
		for i := range keys {
			c.ok(client.Set(c.Context(), fmt.Sprint(i), value))
		}
		c.Network().Set(transporttest.Any, "client", transporttest.Faults{Rate: 1 << 20})

		var count atomic.Int64
		var running sync.WaitGroup
		defer running.Wait()
		request := func() error {
			ctx, cancel := context.WithTimeout(c.Context(), time.Second)
			defer cancel()
			_, _, err := client.Get(ctx, fmt.Sprint(count.Add(1)%keys))
			return err
		}
		openLoop(300, d, request, &running) // the connections first deliver what the client has asked for without a limit
		if goodput := float64(openLoop(300, d, request, &running).succeeded.Load()) / (d - time.Second).Seconds(); goodput < 135 {
			t.Errorf("%.0f gets a second succeed", goodput)
		}
	})
}

// The members are 60 ms apart, and their disks take 100 sets a second. Ten times as many arrive at an idle store.
func TestGoodputOfADistantCluster(t *testing.T) {
	scenarioWith(t, options{nodes: 3, pace: defaultPace}, func(c *cluster) {
		c.delayLink(transporttest.Any, transporttest.Any, 30*time.Millisecond)
		request := workload{size: 200, rate: 28 << 10, deadline: time.Second}.start(c)
		var running sync.WaitGroup
		defer running.Wait()
		const d = 5 * time.Second
		openLoop(1000, d, request, &running) // the disks first write what was admitted before any request had ended
		if goodput := float64(openLoop(1000, d, request, &running).succeeded.Load()) / (d - time.Second).Seconds(); goodput < 70 {
			t.Errorf("%.0f sets a second succeed", goodput)
		}
	})
}

// One section has no quorum, and a client keeps reading a key of it.
func TestDamagedSectionIsNoOverload(t *testing.T) {
	scenarioWith(t, options{nodes: 3, pace: defaultPace}, func(c *cluster) {
		client := c.addClient("client")
		c.skipMerges("n2")
		c.add("n1", "k", "milk")
		c.kill("n3")
		c.storages["n1"].flip(c.storageKey("k"), 30, 1)
		c.wantUnavailable("n1", "k")
		c.intercept(nil)
		c.delayLink(transporttest.Any, transporttest.Any, time.Millisecond)

		var requests sync.WaitGroup
		var failed atomic.Int64
		for i := range 400 {
			requests.Go(func() { _, _, _ = client.Get(c.Context(), "k") })
			if key := fmt.Sprint(i); views.SectionOf(c.storageKey(key)) != views.SectionOf(c.storageKey("k")) {
				requests.Go(func() {
					ctx, cancel := context.WithTimeout(c.Context(), time.Second)
					defer cancel()
					if _, _, err := client.Get(ctx, key); err != nil {
						failed.Add(1)
					}
				})
			}
			elapse(25 * time.Millisecond)
		}
		if requests.Wait(); failed.Load() > 0 {
			c.Errorf("%d reads of other sections have failed", failed.Load())
		}
	})
}

// However many requests wait for replicas that are down, each must say so.
func TestOutageIsNoOverload(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.kill("n2", "n3")
		c.wantUnavailable("n1", "k")
		var requests sync.WaitGroup
		for i := range firstLimit + 1 {
			requests.Go(func() {
				if _, _, err := c.store("n1").Get(c.Context(), fmt.Sprint(i)); !errors.Is(err, errNoQuorum) {
					c.Errorf("got %v", err)
				}
			})
		}
		requests.Wait()
	})
}

// The client's limit falls while all of its requests time out, and no request follows that could raise it.
func TestClientTakesABurstAfterAnOutage(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), "k", nil))
		c.delayLink(transporttest.Any, transporttest.Any, 30*time.Millisecond)
		burst := func() error {
			ctx, errs := c.within(time.Second), make([]error, 100)
			var writes sync.WaitGroup
			for i := range errs {
				writes.Go(func() { errs[i] = client.Set(ctx, fmt.Sprint(i), nil) })
			}
			writes.Wait()
			return cmp.Or(errs...)
		}

		for _, storage := range c.storages {
			storage.inject(storageFaults{hangWrites: true})
		}
		for range 4 {
			c.wantError(burst(), "unavailable")
		}
		c.healStorages()
		elapse(2 * requestTimeout)
		c.ok(burst())
	})
}

// The writes of the popular key wait for each other, which says nothing about the other keys of its member.
func TestPopularKeyOfAClientDelaysNoOther(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client, other := c.addClient("client"), "k"
		for c.ownerOf(other) != c.ownerOf("popular") {
			other += "k"
		}
		_, version, err := client.Get(c.Context(), "popular")
		c.ok(err)
		for _, storage := range c.storages {
			storage.inject(storageFaults{writeDelay: 30 * time.Millisecond})
		}

		var writes sync.WaitGroup
		defer writes.Wait()
		for range 4 * firstLimit {
			writes.Go(func() {
				if err := client.Delete(c.Context(), "popular", version); err != nil {
					c.Error(err)
				}
			})
		}
		for range 10 {
			elapse(50 * time.Millisecond)
			c.ok(client.Set(c.within(200*time.Millisecond), other, nil))
		}
	})
}
