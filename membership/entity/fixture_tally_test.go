package entity_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A tally is the state of the kind that most tests use.
type tally struct {
	N        int
	Pad      []byte
	LastTick time.Time `cbor:",omitzero"` // see ticking
}

var errTallyRefused = genserver.NewError("refused", "the handler refused")

// A model is the way in which a kind's handlers are written.
type model string

const (
	initModel   model = "init"    // events that Kind.Init registers
	methodModel model = "methods" // Kind.Handlers
	bothModels  model = "both"    // one kind with both
)

// A mode is the place where a kind keeps its states.
type mode string

const (
	memoryMode  mode = "memory"
	storeMode   mode = "store"
	rolloutMode mode = "rollout" // from memory to a store
)

type variant struct {
	model model
	mode  mode
}

var (
	memoryVariants = []variant{{initModel, memoryMode}, {methodModel, memoryMode}}
	allVariants    = []variant{{initModel, memoryMode}, {methodModel, memoryMode}, {initModel, storeMode}, {methodModel, storeMode}}
)

// A fixture is a cluster whose nodes host tallies.
type fixture struct {
	*clustertest.Cluster
	t     *testing.T
	kind  entity.Kind[tally]
	model model // of the standard handlers

	mu    sync.Mutex
	hosts map[string]*entity.Host
	nodes sync.Map // from a host's ID to its node; unlike Node, safe for concurrent use
}

// withFixture runs test on n hosts of kind k. The Init of k, if any, runs after the standard
// handlers are registered.
func withFixture(t *testing.T, n int, k entity.Kind[tally], test func(t *testing.T, f *fixture)) {
	withCluster(t, clustertest.Config{}, initModel, n, k, test)
}

// withVariants is withFixture for each of the variants. The Init of k applies only to initModel,
// and its Handlers only to methodModel.
func withVariants(t *testing.T, variants []variant, n int, k entity.Kind[tally], test func(t *testing.T, f *fixture)) {
	forVariants(t, variants, k, func(t *testing.T, m model, k entity.Kind[tally]) {
		withCluster(t, clustertest.Config{}, m, n, k, test)
	})
}

// forVariants runs a subtest for each variant, with a copy of k that has the variant's mode.
func forVariants(t *testing.T, variants []variant, k entity.Kind[tally], test func(*testing.T, model, entity.Kind[tally])) {
	for _, v := range variants {
		t.Run(fmt.Sprintf("%s,%s", v.model, v.mode), func(t *testing.T) {
			k := k
			if v.mode == storeMode {
				k.Store = storetest.NewMemory()
			}
			test(t, v.model, k)
		})
	}
}

// withCluster is withFixture for the given model, on a cluster with the given configuration.
func withCluster(t *testing.T, c clustertest.Config, m model, n int, k entity.Kind[tally], test func(t *testing.T, f *fixture)) {
	testenv.Bubble(t, func(t *testing.T) {
		f := &fixture{t: t, kind: k, model: m, hosts: make(map[string]*entity.Host)}
		f.kind.Name = "tally"
		if m == methodModel {
			f.kind.Init, f.kind.Handlers = nil, append(f.handlers(), k.Handlers...)
			f.kind.FailoverDelay = cmp.Or(k.FailoverDelay, -1) // as without Handlers
		} else {
			f.kind.Handlers = nil
			f.kind.Init = func(ctx context.Context, e *entity.Entity[tally]) error {
				f.register(e)
				if k.Init != nil {
					return k.Init(ctx, e)
				}
				return nil
			}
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

// updates returns the standard updates, by name. Each runs after an increment of the tally.
func (f *fixture) updates() map[string]func(s *tally, n int) error {
	return map[string]func(*tally, int) error{
		"inc":    func(*tally, int) error { return nil },
		"pad":    func(s *tally, n int) error { s.Pad = make([]byte, n); return nil },
		"refuse": func(*tally, int) error { return errTallyRefused },
		"panic":  func(*tally, int) error { panic("on purpose") },
		"sleep":  func(_ *tally, ms int) error { elapse(time.Duration(ms) * time.Millisecond); return nil },
		"hang":   func(*tally, int) error { <-f.t.Context().Done(); return nil },
	}
}

// register registers the standard handlers of initModel.
func (f *fixture) register(e *entity.Entity[tally]) {
	updates := f.updates()
	updates["delete"] = func(*tally, int) error { e.Delete(); return nil }
	for event, update := range updates {
		entity.Update(e, event, func(_ context.Context, s *tally, n int) (int, error) {
			s.N++
			err := update(s, n)
			return s.N, err
		})
	}
	entity.Update(e, "fence", func(ctx context.Context, _ *tally, _ int) (uint64, error) { return e.Fence(ctx) })
	get := func(_ context.Context, s *tally, _ int) (int, error) { return s.N, nil }
	entity.Read(e, "read", get)
	entity.Peek(e, "peek", get)
}

var readTally = entity.View[int, int]{Kind: "tally", Name: "read"}

func tallyMethod(name string) entity.Method[int, int] {
	return entity.Method[int, int]{Kind: "tally", Name: name}
}

// handlers returns the standard handlers of methodModel.
func (f *fixture) handlers() []entity.Handler[tally] {
	handlers := []entity.Handler[tally]{
		entity.HandleView(readTally, func(_ context.Context, s *tally, _ int) (int, error) { return s.N, nil }),
	}
	for name, update := range f.updates() {
		handlers = append(handlers, entity.Handle(tallyMethod(name), func(_ context.Context, tx *entity.Tx[tally], n int) (int, error) {
			tx.State.N++
			err := update(tx.State, n)
			return tx.State.N, err
		}))
	}
	return handlers
}

// ticking returns k with code that calls tick every second: a timer for initModel, and an alarm
// for methodModel.
func ticking(k entity.Kind[tally], tick func(*tally)) entity.Kind[tally] {
	k.Init = func(_ context.Context, e *entity.Entity[tally]) error {
		e.Every(time.Second, func(_ context.Context, s *tally) error { tick(s); return nil })
		return nil
	}
	when := func(s *tally) time.Time { return s.LastTick.Add(time.Second) }
	k.Handlers = append(k.Handlers, entity.Alarm(when, func(_ context.Context, tx *entity.Tx[tally]) error {
		tx.State.LastTick = time.Now()
		tick(tx.State)
		return nil
	}))
	return k
}

// start starts a host of f.kind, which a test may have changed, on a node.
func (f *fixture) start(c *membership.Cluster) {
	f.t.Helper()
	h, err := entity.Start(f.t.Context(), c, f.kind)
	if err != nil {
		f.t.Fatal(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hosts[c.ID()] = h
	f.nodes.Store(c.ID(), c)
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

// call calls a standard handler from the host on the node from. The event "sleep" takes arg in
// milliseconds, and "pad" in bytes.
func (f *fixture) call(from, key, event string, arg int) (int, error) {
	return f.callContext(f.t.Context(), from, key, event, arg)
}

// callWithin is call with a timeout.
func (f *fixture) callWithin(d time.Duration, from, key, event string, arg int) (int, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	return f.callContext(ctx, from, key, event, arg)
}

// callContext calls a handler of the fixture's model from a host.
func (f *fixture) callContext(ctx context.Context, from, key, event string, arg int) (int, error) {
	node, _ := f.nodes.Load(from)
	return f.callAs(ctx, caller{node.(*membership.Cluster), f.host(from).Client()}, key, event, arg)
}

// callAs is callContext for any caller.
func (f *fixture) callAs(ctx context.Context, c caller, key, event string, arg int) (int, error) {
	switch {
	case f.model != methodModel:
		return entity.Call[int](ctx, c.client, key, event, arg)
	case event == readTally.Name:
		return readTally.Call(ctx, c.node, key, arg)
	}
	return tallyMethod(event).Call(ctx, c.node, key, arg)
}

// want calls a handler, and checks the tally that it returns.
func (f *fixture) want(from, key, event string, want int) {
	f.t.Helper()
	if got, err := f.call(from, key, event, 0); got != want || err != nil {
		f.t.Errorf("%s of key %q from %s = %d, %v, want %d", event, key, from, got, err, want)
	}
}

// wantErr calls a handler, checks its error, and returns that.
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
	got.Calls, got.Busy, got.Slowest, got.Waiting, got.Settling = 0, 0, 0, 0, false // see stats_test.go
	if f.kind.Store != nil {
		want.StoreFormat = map[model]string{initModel: "any", methodModel: "current"}[f.model]
	}
	if want.Kind, want.Store, want.Commits = "tally", f.kind.Store != nil, got.Commits; got != want {
		f.t.Errorf("stats of %s:\n got %+v\nwant %+v", id, got, want)
	}
}

// elapse waits for d on the fake clock of a synctest bubble.
func elapse(d time.Duration) { <-time.After(d) }
