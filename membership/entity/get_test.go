package entity_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// wantGet checks the tally that a reader without handlers gets within a second.
func (f *fixture) wantGet(node *membership.Cluster, s entity.Store, key string, want int) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
	defer cancel()
	got, err := entity.Kind[tally]{Name: "tally", Store: s}.Get(ctx, node, key)
	if got.N != want || err != nil {
		f.t.Errorf("Get of key %q = %d, %v, want %d", key, got.N, err, want)
	}
}

// putState writes the first state of a key.
func putState(t *testing.T, s entity.Store, kind, key string, state any) {
	testenv.Must(s.Swap(t.Context(), kind, key, 0, testenv.Must(wire.Marshal(state))))
}

func TestGetDoesNotWaitForAHandler(t *testing.T) {
	withVariants(t, allVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		key := f.keysOf("n2", 1)[0]
		web := f.AddClient("web")
		f.WaitAgree()
		elapse(time.Second)
		wantEverywhere := func(want int) {
			for _, node := range append(f.Nodes(), web) {
				f.wantGet(node, nil, key, want)
			}
			if s := f.kind.Store; s != nil {
				f.wantGet(web, s, key, want)
				f.wantGet(nil, s, key, want)
			}
		}
		wantEverywhere(0)
		f.want("n1", key, "inc", 1)
		go f.callWithin(time.Minute, "n1", key, "sleep", 20_000)
		elapse(time.Second)
		wantEverywhere(1)
		elapse(20 * time.Second)
		wantEverywhere(2)
	})
}

func TestGetReturnsAPrivateCopy(t *testing.T) {
	withVariants(t, allVariants, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		testenv.Must(f.call("n1", "k", "pad", entity.MaxStateSize-100))
		for range 2 {
			got := testenv.Must(f.kind.Get(t.Context(), f.Node("n1"), "k"))
			if got.Pad[0] != 0 {
				t.Error("a reader has changed the state")
			}
			got.Pad[0] = 1
		}
	})
}

func TestGetActivatesNothing(t *testing.T) {
	keys := testenv.Size(1000, 10_000, 100_000)
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		for i := 1; i < keys; i += 2 {
			putState(t, b.store, "account", strconv.Itoa(i), account{Balance: 1})
		}
		before := heap()
		for i := range keys {
			if got, err := b.kind.Get(t.Context(), b.Node("n1"), strconv.Itoa(i)); got.Balance != i%2 || err != nil {
				t.Fatalf("Get of key %d = %+v, %v, want a balance of %d", i, got, err, i%2)
			}
		}
		if grown := heap() - before; grown > 1<<20 {
			t.Errorf("the heap has grown by %d bytes", grown)
		}
		if s := b.hosts["n1"].Stats(); s.Active != 0 || s.Calls != 0 || s.Commits != 0 {
			t.Errorf("got %d active entities, %d calls and %d commits, want none", s.Active, s.Calls, s.Commits)
		}
	})
}

func TestGetInAHandlerReadsTheCommittedState(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		node := b.Node("n1")
		b.deposit("k", 1, 1)
		testenv.Must(b.run("k", func(ctx context.Context, tx *accountTx) ([]byte, error) {
			tx.State.Balance++
			if got, err := b.kind.Get(ctx, node, "k"); got.Balance != 1 || err != nil {
				t.Errorf("got %+v, %v, want a balance of 1", got, err)
			}
			return nil, nil
		}))
	})
}

func TestGetDuringARolloutFromMemory(t *testing.T) {
	withVariants(t, memoryVariants, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		const keys = 16
		for i := range keys {
			f.want("n1", strconv.Itoa(i), "inc", 1)
		}
		n2, web := f.member("n2"), f.member("web")
		f.WaitAgree()
		// Slow imports leave the states in memory for a while after their keys have moved.
		f.kind.Store = newFaultyStore().around(func(_ context.Context, op storeOp, run func() error) error {
			if op.writes() && len(op.kinds) > 0 && op.kinds[0] == "tally" {
				elapse(100 * time.Millisecond)
			}
			return run()
		})
		readThroughout := func() {
			for range 10 {
				for i := range keys {
					go f.wantGet(n2, nil, strconv.Itoa(i), 1)
					go f.wantGet(web, f.kind.Store, strconv.Itoa(i), 1)
				}
				elapse(30 * time.Millisecond)
			}
			elapse(5 * time.Second)
		}
		f.start(n2)
		readThroughout()
		go f.host("n1").Drain(t.Context())
		readThroughout()
	})
}

func TestGetAsksTheOwnerIfItsStoreCannotAnswer(t *testing.T) {
	withVariants(t, []variant{{methodModel, storeMode}}, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		link := &faultyStore{Memory: f.kind.Store.(*storetest.Memory)}
		f.kind.Store = link
		f.start(f.member("n2"))
		web := f.member("web")
		f.WaitAgree()
		elapse(time.Second)
		key := f.keysOf("n1", 1)[0]
		f.want("n1", key, "inc", 1)

		link.before(opFetch, func(context.Context, storeOp) error { return errCut })
		f.wantGet(f.Node("n2"), nil, key, 1)
		f.wantGet(web, link, key, 1)

		other := storetest.NewMemory()
		putState(t, other, "tally", key, tally{N: 7})
		f.wantGet(web, other, key, 1)
	})
}

func TestGetOutlastsASilentOwner(t *testing.T) {
	withVariants(t, []variant{{methodModel, storeMode}}, 3, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		web := f.member("web")
		f.WaitAgree()
		elapse(time.Second)
		key := f.keysOf("n2", 1)[0]
		f.want("n1", key, "inc", 1)
		f.Partition("n2")
		f.wantGet(f.Node("n1"), nil, key, 1)
		f.wantGet(web, f.kind.Store, key, 1)

		storeless := entity.Kind[tally]{Name: "tally"}
		if got, err := storeless.Get(t.Context(), web, key); got.N != 1 || err != nil {
			t.Errorf("got %d, %v, want 1 from the next owner", got.N, err)
		}
	})
}

// A swapRenamer translates only the methods of entity.Store, and inherits the others.
type swapRenamer struct{ *storetest.Memory }

func (s swapRenamer) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	return s.Memory.Load(ctx, "tenant-"+kind, key)
}

func (s swapRenamer) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	return s.Memory.Swap(ctx, "tenant-"+kind, key, old, state)
}

// A swapCipher encrypts the states only in the methods of entity.Store.
type swapCipher struct{ entity.TxStore }

func (s swapCipher) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	state, version, err := s.TxStore.Load(ctx, kind, key)
	return invertBits(state), version, err
}

func (s swapCipher) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	return s.TxStore.Swap(ctx, kind, key, old, invertBits(state))
}

// A commitCipher encrypts the states only in Fetch and Commit.
type commitCipher struct{ entity.TxStore }

func (s commitCipher) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	r, err := s.TxStore.Fetch(ctx, kind, key)
	r.State = invertBits(r.State)
	return r, err
}

func (s commitCipher) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	c.State = invertBits(c.State)
	return s.TxStore.Commit(ctx, c)
}

func invertBits(data []byte) (inverted []byte) {
	for _, b := range data {
		inverted = append(inverted, ^b)
	}
	return inverted
}

func TestGetReadsAWrapperAsItsHostsDo(t *testing.T) {
	// Another tenant has the same keys, where a wrapper's inherited method would find them.
	shared := func() *storetest.Memory {
		s := storetest.NewMemory()
		putState(t, s, "tally", "k", tally{N: 7})
		putState(t, s, "tally", "missing", tally{N: 7})
		return s
	}
	for _, tt := range []struct {
		name  string
		model model
		store entity.Store
	}{
		{"Load renames", initModel, swapRenamer{shared()}},
		{"Load decrypts", initModel, swapCipher{storetest.NewMemory()}},
		{"Fetch renames", methodModel, keyPrefixer{shared()}},
		{"Fetch decrypts", methodModel, commitCipher{storetest.NewMemory()}},
		{"the hosts bypass Load", methodModel, swapRenamer{storetest.NewMemory()}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withCluster(t, clustertest.Config{}, tt.model, 1, entity.Kind[tally]{Store: tt.store}, func(t *testing.T, f *fixture) {
				web := f.member("web")
				f.WaitAgree()
				f.want("n1", "k", "inc", 1)

				for key, want := range map[string]int{"k": 1, "missing": 0} {
					f.wantGet(f.Node("n1"), nil, key, want)
					f.wantGet(web, tt.store, key, want)
					f.wantGet(nil, tt.store, key, want)
					if got, err := f.kind.Get(t.Context(), nil, key); got.N != want || err != nil {
						t.Errorf("with the hosts' Kind, Get of key %q = %d, %v, want %d", key, got.N, err, want)
					}
				}
			})
		})
	}
}

// The import of an idle state from memory leaves such a record.
func TestGetDecryptsARecordWithoutMetadata(t *testing.T) {
	s := commitCipher{storetest.NewMemory()}
	testenv.Must(s.Commit(t.Context(), entity.Commit{Kind: "tally", Key: "k", State: testenv.Must(wire.Marshal(tally{N: 1}))}))
	k := entity.Kind[tally]{Name: "tally", Store: s}
	if got, err := k.Get(t.Context(), nil, "k"); got.N != 1 || err != nil {
		t.Errorf("got %d, %v, want 1", got.N, err)
	}
}

func TestGetUpgrades(t *testing.T) {
	k := entity.Kind[tally]{Name: "tally", Store: storetest.NewMemory()}
	k.Upgrade = func(_ string, decode func(any) error) (s tally, err error) {
		err = decode(&s.N)
		return s, err
	}
	putState(t, k.Store, k.Name, "k", 7)
	if got, err := k.Get(t.Context(), nil, "k"); got.N != 7 || err != nil {
		t.Errorf("got %d, %v, want 7", got.N, err)
	}
}

func TestGetFails(t *testing.T) {
	withBank(t, 1, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		withID := func(id string) *faultyStore {
			s := newFaultyStore()
			testenv.Must(s.Swap(t.Context(), ownKind, "id", 0, []byte(id)))
			putState(t, s, "tally", "k", tally{N: 1})
			putState(t, s, "tally", "bad", "text")
			return s
		}
		failing := func(kind string) *faultyStore {
			return withID("A").before(opFetch, func(_ context.Context, op storeOp) error {
				if op.kinds[0] == kind {
					return fmt.Errorf("cannot read %s", kind)
				}
				return nil
			})
		}
		closed := b.Add("closed")
		closed.Close()
		synctest.Wait()

		for _, tt := range []struct {
			name  string
			node  *membership.Cluster
			store entity.Store
			key   string
			want  error
			after time.Duration
		}{
			{"no source", nil, nil, "k", entity.ErrConfig, 0},
			{"long key", nil, withID("A"), strings.Repeat("k", 2000), entity.ErrKey, 0},
			{"bad state", nil, withID("A"), "bad", entity.ErrBadState, 0},
			{"sealed store", nil, withID("sealed/A"), "k", entity.ErrConfig, 0},
			{"unfinished copy", nil, withID("copying"), "k", entity.ErrConfig, 0},
			{"unreadable seal", nil, failing(ownKind), "k", entity.ErrStore, time.Minute},
			{"unreadable record", nil, failing("tally"), "k", entity.ErrStore, time.Minute},
			{"no host", b.Node("n1"), nil, "k", entity.ErrNoHost, time.Minute},
			{"closed node", closed, nil, "k", transport.ErrClosed, 0},
		} {
			began := time.Now()
			got, err := entity.Kind[tally]{Name: "tally", Store: tt.store}.Get(t.Context(), tt.node, tt.key)
			if took := time.Since(began); got.N != 0 || !errors.Is(err, tt.want) || took != tt.after {
				t.Errorf("%s: got %d, %v after %v, want %v after %v", tt.name, got.N, err, took, tt.want, tt.after)
			}
		}
	})
}

// Keys often come from requests, and errors go to the log.
func TestGetErrorShortensAnOversizedKey(t *testing.T) {
	k := entity.Kind[tally]{Name: "tally", Store: storetest.NewMemory()}
	_, err := k.Get(t.Context(), nil, strings.Repeat("k", 1<<20))
	if n := len(fmt.Sprint(err)); !errors.Is(err, entity.ErrKey) || n > 2*entity.MaxKeyLen {
		t.Errorf("got an error of %d bytes, %.40v, want a short ErrKey", n, err)
	}
}
