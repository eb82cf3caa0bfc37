package service_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
)

// A handler that starts from the erased state cannot commit, so it shows as a second run.
func TestNoHandlerStartsFromAnErasedState(t *testing.T) {
	inEachNetwork(t, 0, func(w *workshop, _ bool) {
		call := func() {
			_, err := add("x").Call(w.Context(), w.live[0].Node(), "0", 1)
			w.must(err)
		}
		erase := func() {
			_, err := entity.StoreAdmin{Store: w.db}.Erase(w.Context(), "x", "0")
			w.must(err)
			w.runs.Store(0)
		}

		call()
		for range 3 {
			erase()
			w.enqueue(1, 1)
			w.pass(7 * time.Second)
			if n := w.runs.Load(); n != 1 {
				w.Errorf("a job ran %d times right after the erasure, want 1", n)
			}
			call()
		}

		erase()
		w.pass(5 * time.Second)
		call()
		if n := w.runs.Load(); n != 1 {
			w.Errorf("a call ran %d times 5 s after the erasure, want 1", n)
		}
	})
}

// A countedLoads is a store that counts the reads of the counters "x".
type countedLoads struct {
	*storetest.Memory
	loads atomic.Int64
}

func (s *countedLoads) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	if kind == "x" {
		s.loads.Add(1)
	}
	return s.Memory.Fetch(ctx, kind, key)
}

func TestSeparatedReplicaRunsAViewOnce(t *testing.T) {
	inFleet(t, func(f *fleet) {
		var runs atomic.Int64
		view := entity.View[struct{}, int]{Kind: "x", Name: "read"}
		kind := storedCounter("x", &dbConn{Memory: f.db})
		kind.Handlers = append(kind.Handlers, entity.HandleView(view, func(_ context.Context, n *int, _ struct{}) (int, error) {
			runs.Add(1)
			return *n, nil
		}))
		f.change = func(c *service.Config) {
			c.NoNetwork = true
			c.Kinds = []service.Kind{service.Host(kind)}
		}
		f.start(2)
		f.pass(10 * time.Second)
		read := func(want int) {
			if got, err := view.Call(f.Context(), f.live[1].Node(), "k", struct{}{}); got != want || err != nil {
				f.Errorf("the view = %d, %v, want %d", got, err, want)
			}
		}

		const updates = 10
		for range updates {
			n, err := add("x").Call(f.Context(), f.live[0].Node(), "k", 1)
			f.must(err)
			read(n)
		}
		if n := runs.Load(); n != updates {
			f.Errorf("%d views ran %d times", updates, n)
		}

		// With a statement each, these views would take a second.
		began := time.Now()
		var readers sync.WaitGroup
		for range 50 {
			readers.Go(func() {
				for range 10 {
					read(updates)
				}
			})
		}
		readers.Wait()
		if took := time.Since(began); took > 200*time.Millisecond {
			f.Errorf("500 views of a hot key took %v, want them to share their statements", took)
		}
	})
}

// The first instance takes no turns at a key until its next beat shows it the others.
func TestReplicasThatHaveJustStartedRunEachJobOnce(t *testing.T) {
	const keys, jobs = 10, 60
	for range 10 { // the times of the beats are random
		inFleet(t, func(f *fleet) {
			var runs atomic.Int64
			work := entity.Handle(add("x"), func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
				runs.Add(1)
				*tx.State += n
				f.pass(time.Second)
				return 0, nil
			})
			start := func() *replica {
				kind := entity.Kind[int]{Name: "x", Store: f.db, Handlers: []entity.Handler[int]{work}}
				return f.launch(func(c *service.Config) {
					c.NoNetwork = true
					c.Kinds = []service.Kind{service.Host(kind)}
				})
			}

			first := start()
			f.pass(300 * time.Millisecond)
			start()
			start()
			for i := range jobs {
				f.must(add("x").Enqueue(f.Context(), f.db, fmt.Sprint(i%keys), 1))
			}
			f.pass(5 * time.Second)
			f.must(first.Close()) // the newcomers must take over
			f.pass(20 * time.Second)
			if n := runs.Load(); n != jobs {
				f.Errorf("%d jobs ran %d times", jobs, n)
			}
		})
	}
}

func TestProcessWithoutKindsSeparatesNoWorker(t *testing.T) {
	inFleet(t, func(f *fleet) {
		db := &countedLoads{Memory: f.db}
		f.launch(func(c *service.Config) {
			c.NoNetwork = true
			c.Kinds = nil
		})
		worker := f.launch(func(c *service.Config) {
			c.NoNetwork = true
			c.Kinds = []service.Kind{service.Host(storedCounter("x", db))}
		})
		f.pass(20 * time.Second)

		db.loads.Store(0)
		for range 10 {
			_, err := add("x").Call(f.Context(), worker.Node(), "k", 1)
			f.must(err)
		}
		if n := db.loads.Load(); n != 1 {
			f.Errorf("10 calls loaded their key %d times, want 1", n)
		}
	})
}

func TestLogPromisesNoAttemptAfterTheLast(t *testing.T) {
	inFleet(t, func(f *fleet) {
		refuse := func(context.Context, *entity.Tx[int], int) (int, error) { return 0, errors.New("refused") }
		kind := entity.Kind[int]{Name: "x", Store: f.db, MaxAttempts: 2, Handlers: []entity.Handler[int]{entity.Handle(add("x"), refuse)}}
		f.change = func(c *service.Config) { c.Kinds = []service.Kind{service.Host(kind)} }
		f.start(1)
		f.must(add("x").Enqueue(f.Context(), f.db, "k", 1))
		f.pass(10 * time.Second)

		log := f.warnings()
		if strings.Count(log, "will be repeated") != 1 || strings.Count(log, "is parked") != 1 {
			f.Errorf("got the log %q, want one repetition and the parking", log)
		}
	})
}
