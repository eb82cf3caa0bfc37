package entity_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// Separated instances ask the store who runs a key. Connected ones know that, and must not pay for it.
// With -v and -long, the test prints the figures of docs/benchmarks/durable.md.
func TestStatementsOfReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	networks := []string{"connected"}
	if testenv.Long() {
		networks = append(networks, "separated")
	}
	for _, tt := range []struct {
		name                 string
		load                 func(*replicaSchedule)
		connected, separated int64 // the most statements
	}{
		{"1000 no-op jobs on 1000 keys", func(s *replicaSchedule) { s.enqueue(1000, 1000, 0) }, 2200, 2500},
		{"100 jobs of 1 s on 10 keys", func(s *replicaSchedule) { s.enqueue(100, 10, time.Second) }, 650, 1500},
		{"200 calls that each send a job", func(s *replicaSchedule) { s.forward(200, 10) }, 730, 2700},
		{"500 calls on 20 keys", func(s *replicaSchedule) { s.touch(500, 20) }, 690, 3100},
		{"500 calls on one key", func(s *replicaSchedule) { s.touch(500, 1) }, 650, 3300},
	} {
		limits := map[string]int64{"connected": tt.connected, "separated": tt.separated}
		for _, network := range networks {
			limit := limits[network]
			t.Run(tt.name+","+network, func(t *testing.T) {
				testenv.Bubble(t, func(t *testing.T) {
					s := newReplicaSchedule(t, 1, network)
					for range 3 {
						s.join()
					}
					elapse(noticeTime)
					s.store.operations.Store(0)
					began := time.Now()
					tt.load(s)
					s.awaitEmptyQueue()
					got := s.store.operations.Load()
					t.Logf("%d statements in %v", got, time.Since(began).Round(100*time.Millisecond))
					if got > limit {
						t.Errorf("got %d statements, want at most %d", got, limit)
					}
					s.runs.check(t, make(map[string]int))
				})
			})
		}
	}
}

// enqueue adds n chores past the counter of statements.
func (s *replicaSchedule) enqueue(n, keys int, work time.Duration) {
	for i := range n {
		key := fmt.Sprint("k", i%keys)
		if err := doChore.Enqueue(s.t.Context(), s.store.Memory, key, s.newChore(key, work)); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *replicaSchedule) forward(n, keys int) {
	s.callSteadily(n, func(ctx context.Context, node *membership.Cluster, i int) error {
		c := s.newChore(fmt.Sprint("k", i%keys), 100*time.Millisecond)
		_, err := forwardChore.Call(ctx, node, fmt.Sprint("sender", i), c)
		return err
	})
}

func (s *replicaSchedule) touch(n, keys int) {
	s.callSteadily(n, func(ctx context.Context, node *membership.Cluster, i int) error {
		_, err := touchChores.Call(ctx, node, fmt.Sprint("k", i%keys), 0)
		return err
	})
}

// callSteadily makes n calls through the instances in turn, 50 in a second, and waits for them.
func (s *replicaSchedule) callSteadily(n int, call func(context.Context, *membership.Cluster, int) error) {
	replicas := s.replicas()
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if err := call(s.t.Context(), replicas[i%len(replicas)].Node(), i); err != nil {
				s.t.Error(err)
			}
		})
		elapse(20 * time.Millisecond)
	}
	calls.Wait()
}
