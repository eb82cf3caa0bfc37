package entity_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestStandaloneHostDoesNotWaitForAReceiver(t *testing.T) {
	for want, k := range map[error]entity.Kind[tally]{entity.ErrNoHost: {}, nil: {Store: storetest.NewMemory()}} {
		withFixture(t, 0, k, func(t *testing.T, f *fixture) {
			f.start(f.Add("n1"))
			f.want("n1", "a", "inc", 1)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := f.host("n1").Drain(ctx); !errors.Is(err, want) || ctx.Err() != nil {
				t.Errorf("got error %v, want %v before the deadline", err, want)
			}
		})
	}
}

// In memory mode the states have nowhere to go, so at least one drain must fail with ErrNoHost.
// With a store, all succeed.
func TestAllHostsDrainAtOnce(t *testing.T) {
	for want, k := range map[error]entity.Kind[tally]{entity.ErrNoHost: {}, nil: {Store: storetest.NewMemory()}} {
		withFixture(t, 3, k, func(t *testing.T, f *fixture) {
			for _, c := range f.Nodes() {
				f.want("n1", f.keysOf(c.ID(), 1)[0], "inc", 1)
			}

			var wg sync.WaitGroup
			errs := make([]error, 3)
			for i, c := range f.Nodes() {
				wg.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i+1)*time.Second)
					defer cancel()
					if errs[i] = errors.Join(f.host(c.ID()).Drain(ctx), c.Close()); errs[i] != nil && !errors.Is(errs[i], want) {
						t.Errorf("%s: got error %v, want none or %v", c.ID(), errs[i], want)
					}
				})
			}
			wg.Wait()
			if !errors.Is(errors.Join(errs...), want) {
				t.Errorf("got errors %v, want %v", errs, want)
			}
		})
	}
}

func TestCrashedHostThatRestartsWithoutTheKindOwnsNothing(t *testing.T) {
	withFixture(t, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		key := f.keysOf("n2", 1)[0]
		f.want("n1", key, "inc", 1)
		f.Kill("n2")
		f.Restart("n2")
		f.WaitAgree()
		f.want("n1", key, "inc", 1)
	})
}

// A program that drains its kinds in turn may have spent the deadline on an earlier one.
func TestDrainWithAnEndedContextStillStartsTheHandoff(t *testing.T) {
	withFixture(t, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.want("n1", f.keysOf("n2", 1)[0], "inc", 1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := f.host("n2").Drain(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("got error %v, want context.Canceled", err)
		}
		elapse(time.Second)
		f.wantStats("n2", entity.Stats{MovedOut: 1, Draining: true})
	})
}

func TestDiscardedStatesAreLoggedWithTheCause(t *testing.T) {
	for cause, discard := range map[string]func(*entity.Host, *membership.Cluster){
		"closed without draining": func(*entity.Host, *membership.Cluster) {},
		"left or was removed": func(_ *entity.Host, c *membership.Cluster) {
			membership.Operator{Kernel: c.Kernel(), Node: c.ID(), Discard: true}.Leave(context.Background())
		},
	} {
		var log bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&log, nil))
		testenv.Bubble(t, func(t *testing.T) {
			f := &fixture{t: t, hosts: make(map[string]*entity.Host)}
			f.kind = entity.Kind[tally]{Name: "tally", Init: func(_ context.Context, e *entity.Entity[tally]) error { f.register(e); return nil }}
			f.Cluster = clustertest.Config{Node: func(c *membership.Config) { c.Logger = logger }}.New(t, 2)

			// The only host gets a state, and then loses it.
			f.start(f.Node("n1"))
			f.want("n1", "a", "inc", 1)
			discard(f.host("n1"), f.Node("n1"))
			synctest.Wait()
			f.host("n1").Close()
		})

		if !strings.Contains(log.String(), cause) {
			t.Errorf("the log lacks %q:\n%s", cause, &log)
		}
	}
}
