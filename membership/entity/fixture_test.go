package entity_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A tally is the state of the kind that most tests use.
type tally struct {
	N   int
	Pad []byte
}

var errTallyRefused = genserver.NewError("refused", "the handler refused")

// A fixture is a cluster whose nodes host tallies.
type fixture struct {
	*clustertest.Cluster
	t    *testing.T
	kind entity.Kind[tally]

	mu    sync.Mutex
	hosts map[string]*entity.Host
}

// withFixture runs test on n hosts of kind k. The Init of k, if any, runs after the standard
// handlers are registered.
func withFixture(t *testing.T, n int, k entity.Kind[tally], test func(t *testing.T, f *fixture)) {
	withCluster(t, clustertest.Config{}, n, k, test)
}

// withCluster is withFixture on a cluster with the given configuration.
func withCluster(t *testing.T, c clustertest.Config, n int, k entity.Kind[tally], test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, kind: k, hosts: make(map[string]*entity.Host)}
		f.kind.Name = "tally"
		f.kind.Init = func(ctx context.Context, e *entity.Entity[tally]) error {
			f.register(e)
			if k.Init != nil {
				return k.Init(ctx, e)
			}
			return nil
		}
		f.Cluster = c.New(t, n)
		for _, c := range f.Nodes() {
			f.start(c)
		}
		f.WaitAgree()
		elapse(time.Second)
		test(t, f)
	})
}

func (f *fixture) register(e *entity.Entity[tally]) {
	update := func(event string, fn func(ctx context.Context, s *tally, n int) error) {
		entity.Update(e, event, func(ctx context.Context, s *tally, n int) (int, error) {
			s.N++
			err := fn(ctx, s, n)
			return s.N, err
		})
	}
	update("inc", func(context.Context, *tally, int) error { return nil })
	update("pad", func(_ context.Context, s *tally, n int) error { s.Pad = make([]byte, n); return nil })
	update("refuse", func(context.Context, *tally, int) error { return errTallyRefused })
	update("panic", func(context.Context, *tally, int) error { panic("on purpose") })
	update("delete", func(context.Context, *tally, int) error { e.Delete(); return nil })
	update("sleep", func(_ context.Context, _ *tally, ms int) error {
		elapse(time.Duration(ms) * time.Millisecond)
		return nil
	})
	update("hang", func(ctx context.Context, _ *tally, _ int) error { <-f.t.Context().Done(); return nil })
	entity.Update(e, "fence", func(ctx context.Context, _ *tally, _ int) (uint64, error) { return e.Fence(ctx) })
	get := func(_ context.Context, s *tally, _ int) (int, error) { return s.N, nil }
	entity.Read(e, "read", get)
	entity.Peek(e, "peek", get)
}

func (f *fixture) start(c *membership.Cluster) {
	f.t.Helper()
	h, err := entity.Start(f.t.Context(), c, f.kind)
	if err != nil {
		f.t.Fatal(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hosts[c.ID()] = h
}

func (f *fixture) host(id string) *entity.Host {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hosts[id]
}

// member adds a member that hosts nothing.
func (f *fixture) member(id string) *membership.Cluster {
	f.t.Helper()
	seed := f.Nodes()[0].Addr()
	c := f.Add(id)
	if err := c.Meet(f.t.Context(), seed); err != nil {
		f.t.Fatal(err)
	}
	return c
}

func (f *fixture) drain(id string) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	if err := f.host(id).Drain(ctx); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) call(from, key, event string, arg int) (int, error) {
	return entity.Call[int](f.t.Context(), f.host(from).Client(), key, event, arg)
}

// callWithin is call with a timeout.
func (f *fixture) callWithin(d time.Duration, from, key, event string, arg int) (int, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	return entity.Call[int](ctx, f.host(from).Client(), key, event, arg)
}

func (f *fixture) want(from, key, event string, want int) {
	f.t.Helper()
	if got, err := f.call(from, key, event, 0); got != want || err != nil {
		f.t.Errorf("%s of key %q from %s = %d, %v, want %d", event, key, from, got, err, want)
	}
}

func (f *fixture) wantErr(from, key, event string, arg int, want error) error {
	f.t.Helper()
	_, err := f.call(from, key, event, arg)
	if !errors.Is(err, want) {
		f.t.Errorf("%s of key %q from %s: got error %v, want %v", event, key, from, err, want)
	}
	return err
}

// keysOf returns n keys that a node owns while every member is a host.
func (f *fixture) keysOf(id string, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := "k" + strconv.Itoa(i); f.Node(id).Owner(key) == id {
			keys = append(keys, key)
		}
	}
	return keys
}

// wantStats compares the counts of a host once all goroutines are blocked.
func (f *fixture) wantStats(id string, want entity.Stats) {
	f.t.Helper()
	synctest.Wait()
	got := f.host(id).Stats()
	got.Calls, got.Busy, got.Slowest, got.Waiting, got.Settling = 0, 0, 0, 0, false // see meter_test.go
	if want.Kind, want.Store, want.Commits = "tally", f.kind.Store != nil, got.Commits; got != want {
		f.t.Errorf("stats of %s:\n got %+v\nwant %+v", id, got, want)
	}
}

// elapse waits for d on the fake clock of a synctest bubble.
func elapse(d time.Duration) { <-time.After(d) }
