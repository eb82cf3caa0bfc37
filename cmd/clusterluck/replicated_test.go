package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/preview"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A testStorage is a replicated.Storage in memory, whose writes can block or fail.
type testStorage struct {
	hung    atomic.Bool // all writes wait
	holding atomic.Bool // writes of records wait, so that a handoff cannot finish
	broken  atomic.Bool

	mu     sync.Mutex
	values map[string][]byte
}

func (s *testStorage) snapshot() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.values)
}

func (s *testStorage) Scan(from []byte, yield func(key, value []byte) bool) error {
	values := s.snapshot()
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if key >= string(from) && !yield([]byte(key), values[key]) {
			break
		}
	}
	return nil
}

func (s *testStorage) Write(batch map[string][]byte) error {
	records := slices.ContainsFunc(slices.Collect(maps.Keys(batch)), func(key string) bool { return key[0] == 'r' })
	for s.hung.Load() || records && s.holding.Load() {
		<-time.After(50 * time.Millisecond)
	}
	if s.broken.Load() {
		return errors.New("disk full")
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.values, batch)
	maps.DeleteFunc(s.values, func(_ string, value []byte) bool { return value == nil })
	return nil
}

// A testStore is the store kv on one node.
type testStore struct {
	*replicated.Store
	*testStorage
	stop func() // ends its server
}

func startStores(t *testing.T, nodes ...*membership.Cluster) (stores []testStore) {
	for _, n := range nodes {
		stores = append(stores, startStore(t, n, &testStorage{values: make(map[string][]byte)}))
	}
	return stores
}

func startStore(t *testing.T, n *membership.Cluster, storage *testStorage) testStore {
	store := replicated.New(storage)
	server := testenv.Must(genserver.Start(n.Kernel(), "kv", store.Init))
	stop := func() {
		storage.hung.Store(false)
		storage.holding.Store(false)
		_ = server.Stop(context.Background())
	}
	t.Cleanup(stop)
	return testStore{store, storage, stop}
}

// storeRing starts a ring whose store has some keys.
func storeRing(t *testing.T, copies int, ids ...string) ([]*membership.Cluster, []testStore) {
	t.Helper()
	nodes := formRing(t, ids...)
	stores := startStores(t, nodes...)
	script(t, nodes[0], cli.ExitOK, fmt.Sprint("call kv create ", copies, "\nwait --settled"), "the data has settled")
	for i := range 20 {
		if err := stores[0].Set(t.Context(), fmt.Sprint(i), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	return nodes, stores
}

// joinHeld adds a node that cannot finish copying its keys.
func joinHeld(t *testing.T, id string, seed *membership.Cluster) testStore {
	t.Helper()
	n := node(t, id)
	store := startStores(t, n)[0]
	store.holding.Store(true)
	if err := n.Meet(t.Context(), seed.Addr()); err != nil {
		t.Fatal(err)
	}
	return store
}

func TestToolsShowTheHandoffOfAStore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 3, "a", "b", "c")
		a := nodes[0]
		script(t, a, cli.ExitOK, "check --restart b", "b can restart now")
		script(t, a, cli.ExitOK, "entities\nentity kinds", "a hosts no entities", "no member hosts entities")
		if stdout, _, _ := command(t, "entity kinds -o json", to(a)...); stdout == "" || strings.Contains(stdout, "kv") {
			t.Errorf("want kinds without the store, got %q", stdout)
		}

		d := joinHeld(t, "d", a)
		elapse(4 * time.Second)
		const handoff = "store kv has an unfinished handoff: "
		script(t, a, cli.ExitTimeout, "wait --settled --timeout 1s", handoff, "d is at ", "it waits for d")
		script(t, a, cli.ExitOK, "status", handoff, "it waits for d")
		script(t, a, cli.ExitOK, "check", handoff, "it waits for d")
		script(t, a, cli.ExitDegraded, "check --restart b", handoff)
		script(t, a, cli.ExitOK, "owners 0 1 2 3 4 5", "(moving to ")
		for key, location := range locations(t, a, "0", "1", "2", "3", "4", "5") {
			if slices.Contains(location.Replicas, "d") {
				t.Errorf("key %s: d is named as a replica before it has the key", key)
			}
		}

		time.AfterFunc(3*time.Second, func() { d.holding.Store(false) })
		script(t, a, cli.ExitOK, "wait --settled", handoff, "the data has settled")
		script(t, a, cli.ExitOK, "check --restart b", "b can restart now")
	})
}

// locations returns the replicas that owners names for some keys.
func locations(t *testing.T, n *membership.Cluster, keys ...string) map[string]preview.Location {
	t.Helper()
	stdout, stderr, _ := command(t, "", slices.Concat(to(n), []string{"owners", "-o", "json"}, keys)...)
	var places []struct {
		Key    string
		Stores map[string]preview.Location
	}
	if err := json.Unmarshal([]byte(stdout), &places); err != nil {
		t.Fatal(err, stderr)
	}
	found := make(map[string]preview.Location)
	for _, p := range places {
		found[p.Key] = p.Stores["kv"]
	}
	return found
}

func TestOwnersAndPlanUseTheCopiesOfTheStore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 4, "a", "b", "c", "d", "e")
		for key, got := range locations(t, nodes[0], "0", "1", "2", "3", "4", "5") {
			want := testenv.Must(genserver.Call[preview.Location](t.Context(), nodes[0].Kernel(), "kv", preview.OwnersEvent, key))
			if !slices.Equal(got.Replicas, want.Replicas) || len(got.Replicas) != 4 {
				t.Errorf("key %s: got %v, want %v", key, got, want)
			}
		}
		script(t, nodes[0], cli.ExitOK, "status", "replicas 4,")
		script(t, nodes[0], cli.ExitUsage, "configure --replicas 5 --yes", "run clusterluck store copies kv 5")
		stdout, _, _ := command(t, "plan remove e", to(nodes[0])...)
		if !strings.Contains(stdout, "With 4 replicas of each key") || strings.Contains(stdout, "ENTITY KIND") {
			t.Errorf("plan prints:\n%s", stdout)
		}
	})
}

func TestOwnersOverHTTPOutlastASilentMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c", "d")
		stores := startStores(t, nodes[:3]...)
		script(t, nodes[0], cli.ExitOK, "call kv create 3\nwait --settled")
		const token = "a-token-of-sufficient-length"
		h := testenv.Must(clusterhttp.New(nodes[3], clusterhttp.Config{Token: token}))
		for range 2 { // the second request uses the survey of the first
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/api/v1/owners?key=k", nil)
			r.Header.Set("Authorization", "Bearer "+token)
			if h.ServeHTTP(w, r); !strings.Contains(w.Body.String(), `"replicas"`) {
				t.Errorf("got %s", w.Body)
			}
			stores[0].stop()
		}
	})
}

func TestDepartureWaitsForASlowStore(t *testing.T) {
	for _, tt := range []struct {
		at    int
		lines string
	}{{3, "leave"}, {0, "remove d"}, {0, "plan remove d\ncommit --yes"}} {
		t.Run(tt.lines, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				nodes, stores := storeRing(t, 3, "a", "b", "c", "d")
				stores[1].holding.Store(true)
				time.AfterFunc(8*time.Second, func() { stores[1].holding.Store(false) })
				script(t, nodes[tt.at], cli.ExitOK, tt.lines, "store kv has an unfinished handoff", "it waits for b")
				script(t, nodes[0], cli.ExitOK, "wait --settled")
				script(t, nodes[0], cli.ExitFailed, "remove c", "add a node first")
			})
		})
	}
}

func TestCheckFailsForTheFaultsOfAStore(t *testing.T) {
	t.Run("never created", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			nodes := formRing(t, "a", "b")
			startStores(t, nodes...)
			elapse(3 * time.Second)
			script(t, nodes[0], cli.ExitDegraded, "check", "a store was not found", "if this is a new cluster, add 1 node, or use --copies 1: run clusterluck store create --copies 1 kv")
			script(t, nodes[0], cli.ExitOK, "check --restart b")
		})
	})
	t.Run("two stores", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			left, _ := storeRing(t, 1, "a", "b")
			right, _ := storeRing(t, 1, "c", "d")
			script(t, left[0], cli.ExitDegraded, "check --restart b", "b has the only copy of its keys in store kv")
			script(t, left[0], cli.ExitOK, "meet "+right[0].Addr()+"\nwait --nodes 4 --agree")
			script(t, left[0], cli.ExitDegraded, "check", "two stores have one name", "one is on a and b; one is on c and d")
		})
	})
	t.Run("no quorum", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			nodes, _ := storeRing(t, 3, "a", "b", "c")
			kill(t, nodes[2], nodes[0])
			elapse(5 * time.Second)
			script(t, nodes[0], cli.ExitOK, "wait --settled\nstatus", "store kv lacks its replicas on c: one more failure can leave keys without a quorum", "kv degraded 3")
			kill(t, nodes[1], nodes[0])
			elapse(5 * time.Second)
			script(t, nodes[0], cli.ExitDegraded, "check", "some keys have no quorum", "without b and c", "start 2 empty nodes, then run clusterluck plan remove b c, then clusterluck commit, then run clusterluck store accept-loss kv")
			script(t, nodes[0], cli.ExitTimeout, "wait --settled --timeout 1s", "has no quorum")
		})
	})
	for name, fault := range map[string]func(testStore) *atomic.Bool{
		"hung storage":   func(s testStore) *atomic.Bool { return &s.hung },
		"failed storage": func(s testStore) *atomic.Bool { return &s.broken },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				nodes, stores := storeRing(t, 3, "a", "b", "c")
				fault(stores[2]).Store(true)
				if err := stores[0].Set(t.Context(), "k", []byte("x")); err != nil {
					t.Fatal(err)
				}
				elapse(15 * time.Second)
				script(t, nodes[0], cli.ExitDegraded, "check", "cannot use their storage: c")
				script(t, nodes[0], cli.ExitDegraded, "check --restart b", "store kv cannot use its storage on c")
				script(t, nodes[0], cli.ExitOK, "check --restart c")
			})
		})
	}
}

func TestStatusListsAHealthyStore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, stores := storeRing(t, 3, "a", "b", "c", "d")
		addSiblings(t, stores[0], "cart", "milk", "tea")
		elapse(3 * time.Minute) // until each node has scanned its keys
		script(t, nodes[0], cli.ExitOK, "status", "STORE STATE COPIES KEYS BYTES MOST SIBLINGS NODES kv healthy 3 21 61 2 a, b, c, d")
		script(t, nodes[0], cli.ExitOK, "events", "a replicated store was created (kv: 3 copies on a, b, c, d)")
	})
}

func TestCheckWarnsOfOneCopyAmongSeveralMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 1, "a", "b", "c")
		script(t, nodes[0], cli.ExitOK, "check", "a store has only one copy", "run clusterluck store copies kv 3")
		script(t, nodes[0], cli.ExitOK, "store copies kv 3\nwait --settled")
		if stdout, _, _ := command(t, "check", to(nodes[0])...); strings.Contains(stdout, "one copy") {
			t.Errorf("check prints:\n%s", stdout)
		}
	})
}

func TestNodeThatHasLeftAStoreCanStop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 3, "a", "b", "c", "d")
		script(t, nodes[3], cli.ExitOK, "leave\nwait --restart .\nwait --settled", "d can restart now")
		stdout, _, _ := command(t, "status\ncheck", to(nodes[3])...)
		if strings.Contains(stdout, "unfinished") || !strings.Contains(stdout, "store kv no longer needs this node: its keys are on a, b and c") {
			t.Errorf("got:\n%s", stdout)
		}
	})
}

func TestAdviceOmitsTheStepsThatWereTaken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 3, "a", "b", "c", "d")
		kill(t, nodes[2], nodes[0])
		kill(t, nodes[3], nodes[0])
		script(t, nodes[0], cli.ExitOK, "mremove c d")
		elapse(10 * time.Second)
		script(t, nodes[0], cli.ExitDegraded, "check", "if that is gone for good, start 1 empty node, then run clusterluck store accept-loss kv")
	})
}

func TestEmptyNodeDoesNotAdviseASecondStore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		startStores(t, nodes[0])
		kill(t, nodes[1], nodes[0])
		stdout, _, _ := command(t, "check", to(nodes[0])...)
		if strings.Contains(stdout, "create") || !strings.Contains(stdout, "start b, which may have it") {
			t.Errorf("got:\n%s", stdout)
		}
	})
}
