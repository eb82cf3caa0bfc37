//go:build postgres && linux

package stores_test

import (
	"context"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// In addition to the workload's faults, the server crashes once per seed, and
// connections break between a commit and its reply.
func TestPostgresIsLinearizable(t *testing.T) {
	s := newServer(t)
	checkSeeds(t, testenv.Size(1, 5, 50), func(t *testing.T, w *workload) {
		var link lossyLink
		store := newOutside(t, newStore(t, s.open(t, link.install)))
		round := w.seed
		w.store, w.during = store, func() {
			link.lose.Add(5)
			if round++; round%4 == 0 {
				store.do(func() {
					s.crash()
					if err := s.start(); err != nil {
						t.Error(err)
					}
				})
				w.counts.add("server-crashes", 1)
			}
		}
		t.Cleanup(func() { w.counts.add("connections-broken-after-commit", int(link.lost.Load())) })
	}, "server-crashes", "connections-broken-after-commit")
}

// An outside runs the calls of a synctest bubble on goroutines outside it, where
// sockets and their deadlines use the real clock. The fake clock stands still
// during a call, so the caller's deadline cannot pass.
type outside struct {
	store entity.Store
	idle  chan worker
}

type worker struct {
	work chan func()
	done chan struct{}
}

func newOutside(t *testing.T, store entity.Store) *outside {
	o := &outside{store, make(chan worker, 8)}
	for range cap(o.idle) {
		w := worker{make(chan func()), make(chan struct{})}
		go func() {
			for f := range w.work {
				f()
				w.done <- struct{}{}
			}
		}()
		t.Cleanup(func() { close(w.work) })
		o.idle <- w
	}
	return o
}

func (o *outside) do(f func()) {
	w := <-o.idle
	w.work <- f
	<-w.done
	o.idle <- w
}

func (o *outside) Load(_ context.Context, kind, key string) (state []byte, version uint64, err error) {
	o.do(func() { state, version, err = o.store.Load(context.Background(), kind, key) })
	return state, version, err
}

func (o *outside) Swap(_ context.Context, kind, key string, old uint64, state []byte) (version uint64, err error) {
	o.do(func() { version, err = o.store.Swap(context.Background(), kind, key, old, state) })
	return version, err
}
