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
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// These tests check that the handlers for which a drain waits can still call other entities.

var (
	fillOrder  = entity.Method[time.Duration, int]{Kind: "order", Name: "fill"} // works, and then reads both kinds
	readOrder  = entity.View[struct{}, int]{Kind: "order", Name: "read"}
	quoteOrder = entity.View[struct{}, int]{Kind: "order", Name: "quote"} // reads a price
	readPrice  = entity.View[struct{}, int]{Kind: "price", Name: "read"}
)

// shopOrders is the number of keys that run a job when the drains begin.
const shopOrders = 12

// A shop is a cluster that hosts orders and prices.
type shop struct {
	*clustertest.Cluster
	t      *testing.T
	store  *storetest.Memory
	prices mode
	hosts  map[string]*entity.Host // by names such as "n1/order"
	runs   atomic.Int64            // of fillOrder

	finished  atomic.Int64 // the runs that have read their price
	readPrice atomic.Pointer[func(context.Context) error]
}

// withShop runs test on the nodes n1 to n3 with the named hosts.
func withShop(t *testing.T, prices mode, hosts []string, test func(*testing.T, *shop)) {
	testenv.Bubble(t, func(t *testing.T) {
		s := &shop{Cluster: clustertest.Config{}.New(t, 3), t: t, store: storetest.NewMemory(), prices: prices, hosts: make(map[string]*entity.Host)}
		s.readPrice.Store(new(viewPrice))
		s.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond})
		for _, name := range hosts {
			s.start(name)
		}
		elapse(2 * time.Second)
		test(t, s)
	})
}

func (s *shop) start(name string) {
	node, kind, _ := strings.Cut(name, "/")
	read := func(_ context.Context, n *int, _ struct{}) (int, error) { return *n, nil }
	k := entity.Kind[int]{Name: kind, Store: s.store}
	if kind == fillOrder.Kind {
		quote := func(ctx context.Context, _ *int, _ struct{}) (int, error) { return 0, viewPrice(ctx) }
		k.MaxAttempts = 1
		k.Handlers = []entity.Handler[int]{entity.HandleView(readOrder, read), entity.HandleView(quoteOrder, quote), entity.Handle(fillOrder, s.fill)}
	} else {
		k.Handlers = []entity.Handler[int]{entity.HandleView(readPrice, read)}
		if s.prices == memoryMode {
			k.Store = nil
		}
	}
	s.hosts[name] = testenv.Must(entity.Start(s.t.Context(), s.Node(node), k))
}

func (s *shop) fill(ctx context.Context, tx *entity.Tx[int], work time.Duration) (int, error) {
	s.runs.Add(1)
	*tx.State++
	if err := spend(ctx, work); err != nil {
		return 0, err
	}
	_, orderErr := readOrder.Call(ctx, tx.Node(), "before "+tx.Key(), struct{}{})
	priceErr := (*s.readPrice.Load())(ctx)
	if priceErr == nil {
		s.finished.Add(1)
	}
	return *tx.State, errors.Join(orderErr, priceErr)
}

// startJobs gives each key a running job, and one that waits.
func (s *shop) startJobs(work time.Duration) {
	for i := range 2 * shopOrders {
		if err := fillOrder.Enqueue(s.t.Context(), s.store, fmt.Sprint(i%shopOrders), work); err != nil {
			s.t.Fatal(err)
		}
	}
	elapse(time.Second)
	s.wantJobs(shopOrders, 2*shopOrders)
}

// wantJobs checks the number of jobs that have started, and of the rows that remain in the store.
func (s *shop) wantJobs(runs, rows int) {
	s.t.Helper()
	gotRuns, gotRows := int(s.runs.Load()), len(allPages(s.t, s.store.ReadQueue))
	if gotRuns != runs || gotRows != rows {
		s.t.Errorf("got %d runs and %d rows, want %d and %d", gotRuns, gotRows, runs, rows)
	}
}

func (s *shop) drain(name string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	if err := s.hosts[name].Drain(ctx); err != nil {
		s.t.Errorf("%s: %v", name, err)
	}
}

// stop starts the drains in order, the given time apart, and closes each node once its hosts have drained.
func (s *shop) stop(hosts []string, gap, timeout time.Duration) {
	var nodes sync.WaitGroup
	for _, node := range s.Nodes() {
		nodes.Go(func() {
			var drains sync.WaitGroup
			for i, name := range hosts {
				if strings.HasPrefix(name, node.ID()) {
					drains.Go(func() {
						elapse(time.Duration(i) * gap)
						s.drain(name, timeout)
					})
				}
			}
			drains.Wait()
			node.Close()
		})
	}
	nodes.Wait()
}

// All hosts drain while jobs of orders are running, each of which has yet to read a price.
func TestStopLetsItsJobsReadOtherEntities(t *testing.T) {
	const everywhere = "n1/order n1/price n2/order n2/price n3/order n3/price"
	for name, tt := range map[string]struct {
		hosts   string // in the order of their drains
		prices  mode
		gap     time.Duration
		timeout time.Duration
	}{
		"one node":                    {"n1/order n1/price", storeMode, 0, time.Minute},
		"one kind after the other":    {"n1/price n1/order", storeMode, time.Second, time.Minute},
		"a deadline of seconds":       {"n1/order n1/price", storeMode, 0, 4500 * time.Millisecond},
		"all nodes at once":           {everywhere, storeMode, 0, time.Minute},
		"all nodes in turn":           {everywhere, storeMode, 300 * time.Millisecond, time.Minute},
		"prices elsewhere":            {"n1/order n2/price n3/price", storeMode, 0, time.Minute},
		"prices in memory":            {everywhere, memoryMode, 0, time.Minute},
		"prices in memory, drained":   {"n1/price n1/order", memoryMode, time.Second, time.Minute},
		"prices in memory, elsewhere": {"n1/order n2/price", memoryMode, time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			hosts := strings.Fields(tt.hosts)
			withShop(t, tt.prices, hosts, func(t *testing.T, s *shop) {
				s.startJobs(4 * time.Second)

				began := time.Now()
				s.stop(hosts, tt.gap, tt.timeout)
				if took := time.Since(began); took > 6*time.Second {
					t.Errorf("the stop took %v, want little more than the 3 s that its jobs had left", took)
				}

				// The running job of each order has finished, and its waiting one is still in the
				// store.
				s.wantJobs(shopOrders, shopOrders)
			})
		})
	}
}

func TestDrainOfTheLastHostKeepsItsDeadline(t *testing.T) {
	withShop(t, storeMode, []string{"n1/order", "n2/price"}, func(t *testing.T, s *shop) {
		s.startJobs(50 * time.Second)
		var drains sync.WaitGroup
		drains.Go(func() { s.drain("n1/order", 20*time.Second) })
		drains.Go(func() { s.drain("n2/price", 10*time.Second) })
		drains.Wait()

		// The interrupted attempts do not count, so no job is parked.
		s.start("n3/price")
		s.start("n3/order")
		elapse(2 * time.Minute)
		s.wantJobs(3*shopOrders, 0)
	})
}

func TestDrainOfTheLastHostFinishesItsCallAndStartsNoOther(t *testing.T) {
	withShop(t, storeMode, []string{"n1/order", "n1/price"}, func(t *testing.T, s *shop) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		// Three calls of 3 seconds start a second apart. The drain begins after the first.
		var calls sync.WaitGroup
		client := s.Node("n2")
		for i := range 3 {
			calls.Go(func() {
				elapse(time.Duration(i) * time.Second)
				if n, err := fillOrder.Call(ctx, client, fmt.Sprint(i), 3*time.Second); n != 1 || err != nil {
					t.Errorf("call %d = %d, %v, want 1", i, n, err)
				}
			})
		}

		elapse(500 * time.Millisecond)
		s.drain("n1/order", 4*time.Second)
		s.wantJobs(1, 0)

		// The other two have waited for a new host.
		s.start("n2/order")
		calls.Wait()
		s.wantJobs(3, 0)
	})
}

func TestLongJobOfADrainingHostDelaysNoOtherKey(t *testing.T) {
	for name, takeOver := range map[string]func(*shop) error{
		"another host starts": func(s *shop) error { s.start("n2/order"); return nil },
		"the host resumes":    func(s *shop) error { return s.hosts["n1/order"].Resume(s.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, storeMode, []string{"n1/order", "n1/price"}, func(t *testing.T, s *shop) {
				s.startJobs(20 * time.Second)
				go s.hosts["n1/order"].Drain(t.Context())
				elapse(time.Second)

				// While the drain waits for those jobs, a host becomes ready, and new keys get
				// instant jobs.
				err := takeOver(s)
				for i := range shopOrders {
					err = errors.Join(err, fillOrder.Enqueue(t.Context(), s.store, fmt.Sprint("new", i), 0))
				}
				if err != nil {
					t.Fatal(err)
				}

				// The new jobs have run. Each old key still has the rows of its running and its
				// waiting job.
				elapse(3 * time.Second)
				s.wantJobs(2*shopOrders, 2*shopOrders)
				elapse(40 * time.Second)
				s.wantJobs(3*shopOrders, 0)
			})
		})
	}
}

// Unlike a transaction, a handler of Init may update another entity.
func TestDrainLetsAHandlerOfInitUpdateAnotherEntity(t *testing.T) {
	var client *entity.Client
	k := entity.Kind[tally]{Store: storetest.NewMemory(), Init: func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Update(e, "relay", func(ctx context.Context, _ *tally, _ int) (int, error) {
			elapse(2 * time.Second)
			return entity.Call[int](ctx, client, "other", "inc", 0)
		})
		return nil
	}}
	withFixture(t, 1, k, func(t *testing.T, f *fixture) {
		client = f.host("n1").Client()
		var call sync.WaitGroup
		call.Go(func() { f.want("n1", "k", "relay", 1) })
		elapse(time.Second)
		f.drain("n1")
		call.Wait()
	})
}
