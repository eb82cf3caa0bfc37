package entity_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/longwork"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
)

const (
	meshBystanders = 7                // members that stay, and have long work among them
	meshGuests     = 12               // members that come and go
	meshWork       = 25 * time.Second // below the time limit of a handler
)

// The schedules of [TestSchedulesOfPlannedChangesLoseNothing] keep their guarantees, including
// those of their watches, in a cluster that crosses the mesh limit before each change. Meanwhile,
// the members that suffer no fault keep long calls to entities, plain calls, streams and monitors
// open, none of which may fail.
func TestSchedulesAcrossTheMeshLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const first = 2 // methods in store mode
	for seed := uint64(first); seed < first+testenv.Size[uint64](1, 11, 200); seed++ {
		v := scheduleVariants[seed%uint64(len(scheduleVariants))]
		t.Run(fmt.Sprintf("%s,%s,seed=%d", v.model, v.mode, seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			testenv.Bubble(t, func(t *testing.T) {
				s := newSchedule(t, seed, v)
				s.mesh = &meshSwing{s: s}
				s.hasLongJob = false // hours of a large cluster are too costly
				if !testenv.Long() {
					s.billing = nil // so are the minutes of its rollback and its restore
				}
				defer s.mesh.openWork()()
				s.run()
			})
		})
	}
}

// A meshSwing adds members to a schedule that host none of its counters. A nil one adds none.
type meshSwing struct {
	s          *schedule
	bystanders []*membership.Cluster
	guests     []*membership.Cluster
	added      int
}

func (m *meshSwing) len() int {
	if m == nil {
		return 0
	}
	return len(m.bystanders) + len(m.guests)
}

// add starts members, and waits until they have joined.
func (m *meshSwing) add(n int) (nodes []*membership.Cluster) {
	ctx, cancel := context.WithTimeout(m.s.t.Context(), scheduleTimeout)
	defer cancel()
	for range n {
		m.added++
		nodes = append(nodes, m.s.cluster.Add(fmt.Sprint("x", m.added)))
	}
	for _, c := range nodes {
		if err := c.WaitConverged(ctx); err != nil {
			m.s.errorf("%s: join: %v", c.ID(), err)
		}
	}
	return nodes
}

// swing takes the cluster to the other side of the mesh limit.
func (m *meshSwing) swing() {
	if m == nil {
		return
	}
	m.s.logf("%d guests come or go", meshGuests)
	if len(m.guests) == 0 {
		m.guests = m.add(meshGuests)
		elapse(time.Second) // the links change once the membership is stable
		return
	}
	for _, c := range m.guests {
		if _, err := c.Leave(m.s.t.Context()); err != nil {
			m.s.errorf("%s: leave: %v", c.ID(), err)
		}
		c.Close()
	}
	m.guests = nil
}

var runTask = entity.Method[time.Duration, int]{Kind: "task", Name: "run"}

// openWork starts the bystanders and their work. It returns a function that finishes the work.
func (m *meshSwing) openWork() (finish func()) {
	s := m.s
	for i := range meshBystanders { // they must not wait for a seed that is one of the hosts
		c := s.cluster.Add(fmt.Sprint("b", i))
		if err := c.Meet(s.t.Context(), s.client.Addr()); err != nil {
			s.t.Fatal(err)
		}
		m.bystanders = append(m.bystanders, c)
	}
	task := entity.Kind[int]{Name: runTask.Kind, Handlers: []entity.Handler[int]{
		entity.Handle(runTask, func(_ context.Context, tx *entity.Tx[int], work time.Duration) (int, error) {
			elapse(work)
			*tx.State++
			return *tx.State, nil
		}),
	}}
	load := &longwork.Load{Length: meshWork, Fail: func(err error) { s.errorf("%v", err) }}
	for _, c := range m.bystanders {
		if _, err := entity.Start(s.t.Context(), c, task); err != nil {
			s.t.Fatal(err)
		}
		if err := longwork.Serve(c.Kernel()); err != nil {
			s.t.Fatal(err)
		}
	}
	s.cluster.WaitAgree()

	running, stop := context.WithCancel(s.t.Context())
	var tasks sync.WaitGroup
	for i, from := range m.bystanders {
		for _, to := range m.bystanders[:i] {
			load.Open(from.Kernel(), to.ID())
			tasks.Go(func() { m.runTasks(running, from, from.ID()+to.ID()) })
		}
	}
	return func() {
		stop()
		load.Stop()
		tasks.Wait()
	}
}

// runTasks calls one key until running ends. Each call must succeed, and commit once.
func (m *meshSwing) runTasks(running context.Context, from *membership.Cluster, key string) {
	for want := 1; running.Err() == nil; want++ {
		ctx, cancel := context.WithTimeout(m.s.t.Context(), scheduleTimeout)
		got, err := runTask.Call(ctx, from, key, meshWork)
		cancel()
		if got != want || err != nil {
			m.s.errorf("task %s returned %d, %v, want %d", key, got, err, want)
			return
		}
	}
}
