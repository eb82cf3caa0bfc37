package service_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

// callWithin increments a counter through an instance, with a deadline.
func (r *replica) callWithin(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, err := add("x").Call(ctx, r.Node(), "k", 1)
	return err
}

// await returns as soon as an instance has learned of an event.
func (f *fleet) await(event string, learned func() bool) {
	f.Helper()
	for began := time.Now(); !learned(); f.pass(5 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			f.Fatal("the replica has not learned of", event)
		}
	}
}

func TestClientWaitsForTheNextHosts(t *testing.T) {
	for _, gap := range []time.Duration{time.Second, 20 * time.Second, 2 * time.Minute} {
		inFleet(t, func(f *fleet) {
			client := f.startClient() // before any host
			for range 2 {
				during := make(chan error, 1)
				go func() { during <- client.callWithin(gap + 10*time.Second) }()
				f.pass(gap)
				host := f.startWith("x")
				f.must(client.callWithin(10 * time.Second))
				f.must(<-during)
				f.stop(host)
			}
			if got := f.warnings(); got != "" {
				f.Errorf("with a gap of %v:\n%s", gap, got)
			}
		})
	}
}

func TestClientWithoutHostsFailsAtItsDeadline(t *testing.T) {
	inFleet(t, func(f *fleet) {
		client := f.startClient()
		began := time.Now()
		err := client.callWithin(3 * time.Second)
		namesCause := errors.Is(err, transport.ErrTimeout) && errors.Is(err, membership.ErrTooFewMembers)
		if took := time.Since(began); took != 3*time.Second || !namesCause || !entity.SafeToRetry(err) {
			f.Errorf("after %v: %v, want a timeout that names its cause and is safe to retry", took, err)
		}

		f.within(0, func() {
			_, err = entity.Call[int](f.Context(), entity.NewClient(f.Context(), client.Node(), "x"), "k", "event", 0)
		})
		if !errors.Is(err, membership.ErrTooFewMembers) {
			f.Errorf("entity.Call = %v, want ErrTooFewMembers", err)
		}
	})
}

func TestEvictedReplicaWaitsUntilItHasRejoined(t *testing.T) {
	inFleet(t, func(f *fleet) {
		all := f.start(3)
		paused := all[2]
		between(all[:2], all[2:], f.network.Cut)
		paused.db.down.Store(true)
		f.pass(time.Minute)

		// The others accept its connections once it has registered again. Its next heartbeat is held back,
		// because that could rejoin the ring before the test has seen the eviction.
		paused.db.down.Store(false)
		f.pass(10 * time.Second)
		paused.db.down.Store(true)
		f.pass(3 * time.Second)
		between(all, all, f.network.Heal)
		f.await("its eviction", paused.Node().Evicted)
		paused.db.down.Store(false)
		f.must(paused.callWithin(10 * time.Second))
	})
}

func TestRemovedReplicaFailsItsCallsAtOnce(t *testing.T) {
	inFleet(t, func(f *fleet) {
		first, removed := f.startWith("x"), f.startWith("x")
		f.must(first.Node().Remove(f.Context(), removed.Node().ID()))
		f.await("its removal", removed.Node().Out)
		f.within(0, func() {
			if err := removed.callWithin(time.Minute); !errors.Is(err, membership.ErrOut) {
				f.Errorf("got %v, want ErrOut", err)
			}
		})
	})
}

// The handler returns shortly before the move first checks on it, and its commit ends shortly after.
func TestDrainLetsAJobCommit(t *testing.T) {
	inFleet(t, func(f *fleet) {
		var runs atomic.Int64
		r := f.launch(func(c *service.Config) {
			kind := entity.Kind[int]{Name: runJob.Kind, Store: &dbConn{Memory: f.db}, Timeout: time.Minute, Handlers: []entity.Handler[int]{
				entity.Handle(runJob, func(_ context.Context, tx *entity.Tx[int], work time.Duration) (struct{}, error) {
					runs.Add(1)
					f.pass(work)
					*tx.State++
					return struct{}{}, nil
				}),
			}}
			c.Kinds = []service.Kind{service.Host(kind)}
		})
		done := make(chan error)
		go func() {
			_, err := runJob.Call(f.Context(), r.Node(), "k", 6*time.Second)
			done <- err
		}()
		for runs.Load() == 0 {
			f.pass(100 * time.Microsecond)
		}
		f.pass(time.Second + time.Millisecond)
		f.stop(r)
		f.must(<-done)
		if strings.Contains(f.warnings(), "stuck") {
			f.Error(f.warnings())
		}
	})
}
