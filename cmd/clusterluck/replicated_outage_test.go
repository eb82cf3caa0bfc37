package main

import (
	"context"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// restartStore starts a node's store again, on the given data.
func restartStore(t *testing.T, n *membership.Cluster, old testStore, values map[string][]byte, holding bool) testStore {
	old.stop()
	storage := &testStorage{values: values}
	storage.holding.Store(holding)
	return startStore(t, n, storage)
}

// damaged returns the data of a store with a changed byte in one record.
func (s testStore) damaged() map[string][]byte {
	values := s.snapshot()
	for key, value := range values {
		if key[0] == 'r' {
			values[key] = append([]byte{^value[0]}, value[1:]...)
			break
		}
	}
	return values
}

// joinWithoutStore adds a member that does not run the store.
func joinWithoutStore(t *testing.T, id string, seed *membership.Cluster) *membership.Cluster {
	n := node(t, id)
	if err := n.Meet(t.Context(), seed.Addr()); err != nil {
		t.Fatal(err)
	}
	script(t, seed, cli.ExitOK, "wait --settled")
	return n
}

const (
	outageAdvice = "their requests fail without b and c: start them on their data; " +
		"if that is gone for good, start 2 empty nodes, then run clusterluck "
	noMajority = "of a replicated store's keys have no majority without members that are down"
)

func TestAdviceSparesTheLastCopy(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, stores := storeRing(t, 3, "a", "b", "c")
		kill(t, nodes[1], nodes[0])
		kill(t, nodes[2], nodes[0])
		restartStore(t, nodes[0], stores[0], stores[0].snapshot(), false)
		elapse(5 * time.Second)
		script(t, nodes[0], cli.ExitDegraded, "check", outageAdvice+"plan remove b c, then clusterluck commit, then run clusterluck store accept-loss kv; keep the data of all other nodes")
	})
}

func TestMemberWithoutTheStoreIsNoReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 3, "a", "b", "c")
		d := joinWithoutStore(t, "d", nodes[0])
		for _, via := range []*membership.Cluster{nodes[0], d} {
			found := locations(t, via, "0", "1", "2", "3")
			for key, l := range found {
				if len(l.Replicas) != 3 || slices.Contains(l.Replicas, "d") {
					t.Errorf("%s locates key %s on %q", via.ID(), key, l.Replicas)
				}
			}
			script(t, via, cli.ExitOK, "plan remove c", "With 3 replicas", "Add 1 node first")
		}
	})
}

func TestPlanWarnsOfALostMajority(t *testing.T) {
	for copies, down := range map[int][]int{1: {4}, 3: {3, 4}} {
		simulate(t, func(t *testing.T) {
			nodes, _ := storeRing(t, copies, "a", "b", "c", "d", "e")
			for _, i := range down {
				if stdout, _, _ := command(t, "plan remove d e", to(nodes[0])...); strings.Contains(stdout, noMajority) {
					t.Errorf("every key has a majority, but got:\n%s", stdout)
				}
				kill(t, nodes[i], nodes[0])
			}
			script(t, nodes[0], cli.ExitOK, "plan remove e", noMajority)
		})
	}
}

func TestCheckFollowsARepair(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, stores := storeRing(t, 3, "a", "b", "c")
		elapse(time.Second)
		b := restartStore(t, nodes[1], stores[1], stores[1].damaged(), true)
		elapse(3 * time.Second)
		script(t, nodes[0], cli.ExitDegraded, "check", "is repairing damage on b: up to 1.6% ")

		b.holding.Store(false)
		script(t, nodes[0], cli.ExitOK, "wait --settled")
		restartStore(t, nodes[1], b, b.snapshot(), false)
		elapse(3 * time.Second)
		script(t, nodes[0], cli.ExitOK, "check", "has found damage on b in the last hour", "the repair has ended, and nothing was lost")
	})
}

func TestStoreWhoseNodesAreAllDownIsUnavailable(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 3, "a", "b", "c")
		web := joinWithoutStore(t, "web", nodes[0])
		joinWithoutStore(t, "worker", web)
		for _, n := range nodes {
			kill(t, n, web)
		}

		const advice = "store kv is unavailable: none of its nodes answers, and they hold its only data: start a, b and c on their data"
		script(t, web, cli.ExitOK, "status", advice, "kv unavailable - - - 0 a, b, c", "replicas unspecified")
		script(t, web, cli.ExitDegraded, "check", advice)
		script(t, web, cli.ExitOK, "plan remove b", "may hold its only data")
		if stdout, _, _ := command(t, "plan remove worker", to(web)...); strings.Contains(stdout, "Warning") {
			t.Errorf("the member has no data, but got:\n%s", stdout)
		}
		if stdout, _, _ := command(t, "status -o ndjson", to(web)...); strings.Contains(stdout, `"keys"`) || !strings.Contains(stdout, `"size_unknown":true`) {
			t.Errorf("the size is unknown, but got %s", stdout)
		}
	})
}

func TestOwnersRouteWaitsForNoMemberThatHangs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, _ := storeRing(t, 3, "a", "b", "c", "d")
		web := joinWithoutStore(t, "web", nodes[0])

		// The member accepts requests for its statistics, and never answers.
		endpoint, _ := nodes[1].Kernel().Lookup(membership.EndpointName)
		nodes[1].Kernel().Unregister(membership.EndpointName, endpoint, nil)
		hung := testenv.Must(genserver.Start(nodes[1].Kernel(), membership.EndpointName, func(_ context.Context, s *genserver.Server) error {
			s.HandleAny(func(context.Context, genserver.From, string, genserver.Payload) (any, error) {
				return nil, genserver.Later
			})
			return nil
		}))
		defer hung.Kill()

		for _, n := range []*membership.Cluster{nodes[0], web} {
			handler := testenv.Must(clusterhttp.New(n, clusterhttp.Config{GuardedByCaller: true}))
			began, w := time.Now(), httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/api/v1/owners?key=k", nil))
			if took := time.Since(began); took > 100*time.Millisecond || !strings.Contains(w.Body.String(), `"stores":{"kv"`) {
				t.Errorf("%s: got %s after %v", n.ID(), w.Body, took)
			}
		}
	})
}

func TestCheckWarnsOfZonesThatLookAlike(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := formRing(t, "a", "b")[0]
		script(t, a, cli.ExitOK, "update a --zone east\nupdate b --zone 'East '\ncheck", "some zones look alike", `the zones "East " and "east" differ only in case`)
		if _, stderr, _ := command(t, "plan remove b b", to(a)...); strings.Contains(stderr, "invalid configuration") {
			t.Errorf("got %q, want only the fault", stderr)
		}
	})
}

// The handoff to fewer copies ends before the nodes have deleted the others.
func TestStatusCountsNoKeyThatANodeHasHandedOff(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, stores := storeRing(t, 5, "a", "b", "c", "d", "e")
		elapse(time.Second)
		hold := func(holding bool) {
			for _, s := range stores {
				s.holding.Store(holding)
			}
		}

		hold(true)
		script(t, nodes[0], cli.ExitOK, "call kv copies 3")
		elapse(time.Second)
		script(t, nodes[0], cli.ExitOK, "status", " 3 - - ")
		hold(false)
		elapse(5 * time.Second)
		script(t, nodes[0], cli.ExitOK, "status", "kv healthy 3 20 ")
	})
}
