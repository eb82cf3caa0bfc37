package stores_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	hosts          = 4
	clientsPerHost = 2
	keys           = 3
	kindName       = "list"
)

var errRefused = genserver.NewError("test-refused", "refused")

// A workload is one seeded run: clients on every host call a few entities while
// hosts are killed and partitioned. The seed fixes the plan of faults and each
// client's operations, but not the scheduling of goroutines.
type workload struct {
	seed     uint64
	store    entity.Store
	methods  bool // call methods instead of events; store must be a fullStore
	counts   *counts
	during   func()     // if not nil, injects a further fault in each round
	orders   orderTable // the default is a table in memory
	accounts int        // the default is keys

	history  history
	ledger   ledger
	finished atomic.Bool // ends the clients
	refusals sync.Map    // the reply of each refused operation, by ID
	wrapped  sync.Map    // the keys that a host has written through the adapter
	nodes    sync.Map    // the latest node with each ID
	running  sync.WaitGroup
	starts   uint64
	stop     map[string]context.CancelFunc // ends a host's clients and its link to the store
}

// run executes the workload on a fake clock, and returns the result of checking its history.
func (w *workload) run(t *testing.T) (err error) {
	w.history.reruns = w.methods
	testenv.Bubble(t, func(t *testing.T) {
		w.stop = map[string]context.CancelFunc{}
		c := clustertest.Config{Seed: w.seed}.New(t, hosts, func(node *membership.Cluster) (*genserver.Server, error) {
			return w.startHost(t.Context(), node)
		})
		stopApplication := func() {}
		if w.methods {
			stopApplication = w.startApplication(t.Context())
		}
		r := rand.New(rand.NewPCG(w.seed, 0))
		for _, fault := range r.Perm(4) {
			w.inject(c, r, fault)
		}
		w.readAll(t, c.Nodes()[0])
		w.finished.Store(true)
		stopApplication()
		if w.methods {
			err = w.audit(t)
		}
		for _, stop := range w.stop {
			stop()
		}
		w.running.Wait()
	})
	return errors.Join(w.history.check(), err)
}

// inject runs one round: a fault, and the recovery from it.
func (w *workload) inject(c *clustertest.Cluster, r *rand.Rand, fault int) {
	wait := func(least, most time.Duration) {
		pause(context.Background(), least+time.Duration(r.Int64N(int64(most-least))))
	}
	wait(2*time.Second, 4*time.Second)
	if w.during != nil {
		w.during()
	}
	// The victim owns a key, so that every fault moves an entity.
	victim := c.Nodes()[0].Owner(fmt.Sprint(r.IntN(keys)))
	side := []string{victim}
	if other := fmt.Sprint("n", 1+r.IntN(hosts)); fault == 1 && other != victim {
		side = append(side, other)
	}
	partition, kill := fault != 2, fault >= 2 // both: peers see only silence
	if partition {
		c.Partition(side...)
		w.counts.add("partitions", 1)
	}
	if kill {
		w.stop[victim]()
		c.Kill(victim)
		w.counts.add("kills", 1)
		wait(time.Second, 10*time.Second)
	} else {
		wait(15*time.Second, 25*time.Second) // long enough for both sides to run the same keys
	}
	c.Heal()
	if kill {
		c.Restart(victim)
	}
	c.WaitAgree()
}

func (w *workload) startHost(ctx context.Context, node *membership.Cluster) (*genserver.Server, error) {
	random := func() *rand.Rand {
		w.starts++
		return rand.New(rand.NewPCG(w.seed, w.starts))
	}
	life, stop := context.WithCancel(ctx)
	w.stop[node.ID()] = stop
	w.nodes.Store(node.ID(), node)
	store := &faultyStore{store: w.store, life: life, counts: w.counts, late: &w.running, rand: random()}
	var host *entity.Host
	var err error
	if w.methods {
		store := w.queuePath(node.ID(), faultyTxStore{faultyStore: store, tx: w.store.(fullStore)})
		host, err = entity.Start(ctx, node, entity.Kind[account]{Name: kindName, Handlers: w.handlers(), Document: summarize, Store: store})
	} else {
		host, err = entity.Start(ctx, node, entity.Kind[string]{Name: kindName, Init: w.init, Store: store})
	}
	if err != nil {
		return nil, err
	}
	events := mix
	if w.methods {
		events = methodMix
	}
	for range clientsPerHost {
		r := random()
		w.running.Go(func() {
			for pause(life, time.Duration(r.IntN(testenv.Size(500, 200, 200)))*time.Millisecond) && !w.finished.Load() {
				key := fmt.Sprint(r.IntN(keys))
				switch event := events[r.IntN(len(events))]; {
				case event == opTransfer:
					w.transfer(life, node, r)
				case w.methods:
					w.callMethod(life, node, key, event)
				case event == opGet:
					recordGet(life, w, node, key, func(list string) string { return list })
				default:
					w.call(life, host.Client(), key, event)
				}
			}
		})
	}
	return host.Server(), nil
}

// queuePath returns the store of one host. Two hosts use the native path, and the others the adapter, with
// leases and with claims. Those could hide a row that the native path has stranded, so half of the seeds have
// none, unless a real database needs the claims; see [faultyTxStore.Claim].
func (w *workload) queuePath(host string, claims faultyTxStore) entity.Store {
	if host <= "n2" || w.onlyNative() {
		return nativeStore{faultyLeaseStore{claims}}
	}
	claims.written = &w.wrapped
	if host == "n3" {
		return faultyLeaseStore{claims}
	}
	return claims
}

func (w *workload) onlyNative() bool {
	_, fakeClock := w.store.(*storetest.Memory)
	return fakeClock && w.seed%2 == 0
}

var mix = withGets(opAppend, opAppend, opAppend, opAppend, opAppend, opRead, opRead, opRead, opRefuse, opRefuse, opFence, opDelete)

// withGets returns a mix with the same proportions, in which half of the reads are opGet.
func withGets(events ...string) (mix []string) {
	for _, event := range events {
		if event == opRead {
			mix = append(mix, opRead, opGet)
		} else {
			mix = append(mix, event, event)
		}
	}
	return mix
}

func (w *workload) init(_ context.Context, e *entity.Entity[string]) error {
	for _, event := range []string{opAppend, opRead, opRefuse, opDelete, opFence} {
		register := entity.Update[string, int, reply]
		if event == opRead {
			register = entity.Read
		}
		register(e, event, func(ctx context.Context, list *string, id int) (r reply, err error) {
			w.history.handled(id)
			r.List = *list
			switch event {
			case opAppend:
				*list += entry(id)
			case opRefuse:
				*list += entry(id)
				w.refusals.Store(id, r)
				err = errRefused
			case opDelete:
				e.Delete()
			case opFence:
				r.Token, err = e.Fence(ctx)
			}
			return r, err
		})
	}
	return nil
}

// call runs and records one operation.
func (w *workload) call(ctx context.Context, c *entity.Client, key, event string) outcome {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	id := w.history.begin(key, event)
	r, err := entity.Call[reply](ctx, c, key, event, id)
	o, name := unknown, "unknown"
	switch {
	case err == nil:
		o, name = answered, "answered-"+event
	case errors.Is(err, errRefused):
		basis, _ := w.refusals.Load(id)
		o, name, r = answered, "answered-"+event, basis.(reply)
	case errors.Is(err, entity.ErrConflict):
		o, name = noEffect, "conflicts"
	case errors.Is(err, entity.ErrStore), transport.NotDelivered(err):
		o, name = noEffect, "not-executed"
	}
	w.history.end(id, o, r)
	w.counts.add(name, 1)
	w.counts.add("operations", 1)
	return o
}

// recordGet runs and records one opGet of a kind whose state has the type S.
func recordGet[S any](ctx context.Context, w *workload, node *membership.Cluster, key string, listOf func(S) string) outcome {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	id := w.history.begin(key, opRead)

	// A node reads the store of its host, or else k.Store, or else asks the owner.
	k := entity.Kind[S]{Name: kindName, Store: w.store}
	if !w.methods {
		k.Store = struct{ entity.Store }{w.store} // its other methods may not work
	}
	switch id % 4 {
	case 0:
		node = nil
	case 1, 2:
		k.Store = nil
	}

	state, err := k.Get(ctx, node, key)
	o, name := answered, "answered-"+opGet
	if err != nil {
		o, name = noEffect, "not-executed"
	}
	w.history.end(id, o, reply{List: listOf(state)})
	w.counts.add(name, 1)
	w.counts.add("operations", 1)
	return o
}

// readAll checks that every key is available again after the faults.
func (w *workload) readAll(t *testing.T, node *membership.Cluster) {
	client := entity.NewClient(t.Context(), node, kindName)
	read := func(key string) outcome {
		if w.methods {
			return w.callMethod(t.Context(), node, key, opRead)
		}
		return w.call(t.Context(), client, key, opRead)
	}
	for key := range keys {
		for attempt := 1; read(fmt.Sprint(key)) != answered; attempt++ {
			if attempt == 20 { // the store still fails a few calls
				t.Errorf("key %d is unavailable after the faults", key)
				break
			}
		}
	}
}
