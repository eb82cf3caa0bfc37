package service_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A workshop is three instances whose counters "x" take 10 ms for each run.
type workshop struct {
	*fleet
	runs atomic.Int64
}

// A slowPauses is a store that delays its replies to reads of a pause.
type slowPauses struct {
	*storetest.Memory
	delay atomic.Int64 // in seconds
}

func (s *slowPauses) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	r, err := s.Memory.Fetch(ctx, kind, key)
	if strings.HasPrefix(key, "paused/") {
		<-time.After(time.Duration(s.delay.Load()) * time.Second)
	}
	return r, err
}

// inEachNetwork runs a test with all, some and none of the paths between the instances.
func inEachNetwork(t *testing.T, maxRate float64, test func(w *workshop, separated bool)) {
	inEachNetworkWith(t, maxRate, func(db *storetest.Memory) entity.Store { return db }, test)
}

// inEachNetworkWith is like inEachNetwork, but the kind uses the store that wrap returns.
func inEachNetworkWith(t *testing.T, maxRate float64, wrap func(*storetest.Memory) entity.Store, test func(w *workshop, separated bool)) {
	for _, network := range []string{"whole", "partitioned", "none"} {
		t.Run(network, func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				w := &workshop{fleet: f}
				kind := entity.Kind[int]{Name: "x", Store: wrap(f.db), MaxRate: maxRate, Handlers: []entity.Handler[int]{
					entity.Handle(add("x"), func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
						w.runs.Add(1)
						w.pass(10 * time.Millisecond)
						*tx.State += n
						return *tx.State, nil
					}),
				}}
				f.change = func(c *service.Config) { c.Kinds, c.Token = []service.Kind{service.Host(kind)}, pageToken }
				if network == "none" {
					f.network.Cut(transporttest.Any, transporttest.Any)
				}
				all := f.start(3)
				if network == "partitioned" {
					between(all[:1], all[1:], f.network.Cut)
				}
				f.pass(25 * time.Second)
				test(w, network != "whole")
			})
		})
	}
}

func (w *workshop) enqueue(messages, keys int) {
	for i := range messages {
		w.must(add("x").Enqueue(w.Context(), w.db, fmt.Sprint(i%keys), 1))
	}
}

func (w *workshop) runsIn(d time.Duration) int64 {
	w.runs.Store(0)
	w.pass(d)
	return w.runs.Load()
}

func TestReplicasShareTheRate(t *testing.T) {
	inEachNetwork(t, 5, func(w *workshop, _ bool) {
		w.enqueue(400, 400)
		if got := w.runsIn(20 * time.Second); got < 85 || got > 103 {
			w.Errorf("%d runs in 20 s with a MaxRate of 5", got)
		}
	})
}

func TestReplicasObeyAPauseOnceItReturns(t *testing.T) {
	inEachNetwork(t, 30, func(w *workshop, _ bool) {
		node := w.live[0].Node()
		admin := entity.Admin{Kernel: node.Kernel(), Node: node.ID()}
		for _, state := range []string{"idle", "busy"} {
			w.within(2*time.Second, func() { w.must(admin.Pause(w.Context(), "x")) })
			w.enqueue(600, 600)
			if got := w.runsIn(15 * time.Second); got > 0 {
				w.Errorf("%s replicas started %d handlers during a pause", state, got)
			}
			w.must(admin.Resume(w.Context(), "x"))
			w.pass(12 * time.Second)
			if got := w.runsIn(2 * time.Second); got < 50 {
				w.Errorf("%d runs in 2 s after the pause, want about 60", got)
			}
		}
	})
}

func TestSlowReadDoesNotOutlastAPause(t *testing.T) {
	var store *slowPauses
	wrap := func(db *storetest.Memory) entity.Store {
		store = &slowPauses{Memory: db}
		return store
	}
	inEachNetworkWith(t, 5, wrap, func(w *workshop, separated bool) {
		admin := entity.StoreAdmin{Store: w.db}
		w.enqueue(300, 300)
		w.pass(3 * time.Second)
		store.delay.Store(4)
		w.pass(2 * time.Second)
		w.must(admin.Pause(w.Context(), "x"))
		if got := w.runsIn(15 * time.Second); got > 0 {
			w.Errorf("%d handlers started during a pause", got)
		}

		// If every read is slow, only instances that a request would reach can go on.
		w.must(admin.Resume(w.Context(), "x"))
		stalled := w.runsIn(30*time.Second) == 0
		warned := strings.Contains(w.warnings(), "too slow")
		if stalled != separated || warned != separated {
			w.Errorf("with slow reads, stalled is %t and warned is %t, want %t", stalled, warned, separated)
		}
		store.delay.Store(0)
		if w.runsIn(10*time.Second) == 0 {
			w.Error("no handler starts after the store has recovered")
		}
	})
}

// The calls compete with the messages for one key.
func TestReplicasRepeatConflictsPromptly(t *testing.T) {
	inEachNetwork(t, 0, func(w *workshop, _ bool) {
		for i := range 60 {
			w.enqueue(3, 1)
			_, err := add("x").Call(w.Context(), w.live[i%3].Node(), "0", 1)
			w.must(err)
		}
		w.pass(10 * time.Second)
		if got, err := add("x").Call(w.Context(), w.live[0].Node(), "0", 0); got != 240 || err != nil {
			w.Errorf("after 10 s, the total is %d, %v, want 240", got, err)
		}
		if strings.Contains(w.warnings(), "service.Start") {
			w.Errorf("replicas are told to become replicas:\n%s", w.warnings())
		}
	})
}

func TestReplicasNameThoseThatTheyCannotReach(t *testing.T) {
	inEachNetwork(t, 0, func(w *workshop, separated bool) {
		first, other := w.live[0], w.live[1].Node()
		wantStatus(w.T, first, "readyz", 200)
		for place, text := range map[string]string{
			"log": w.warnings(), "state": first.Node().State().UnreachableReplicas, "page": wantStatus(w.T, first, "api/v1/state", 200, pageToken),
		} {
			if strings.Contains(text, other.ID()+"@"+other.Addr()) != separated {
				w.Errorf("the %s has: %s", place, text)
			}
		}
		w.network.Heal(transporttest.Any, transporttest.Any)
		between(w.live, w.live, w.network.Heal)
		w.settle(time.Minute)
		if got := first.Node().State().UnreachableReplicas; got != "" {
			w.Errorf("after the repair, %s is unreachable", got)
		}
	})
}

func TestStandaloneHostsOfOneStoreAreWarned(t *testing.T) {
	inFleet(t, func(f *fleet) {
		ids := []string{"a", "b"}
		for _, id := range ids {
			f.world.start(id, func(c *service.Config) {
				c.Node.Join, c.Node.Logger = nil, slog.New(slog.NewTextHandler(f, nil))
				c.Kinds = []service.Kind{service.Host(storedCounter("x", f.db))}
			})
		}
		f.pass(time.Second)
		for i := range 20 {
			f.expect(ids[i%2]+"/x/key", fmt.Sprint("200 ", i+1, " <nil>"))
		}
		if got := strings.Count(f.warnings(), "service.Start"); got != 2 {
			f.Errorf("got %d warnings, want one from each host", got)
		}
	})
}
