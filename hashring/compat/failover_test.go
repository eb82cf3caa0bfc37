package compat_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// firstUp returns the first successor of key that is not down.
func firstUp(table *compat.Table, key string, down func(id string) bool) (string, bool) {
	for n := range table.Successors(key) {
		if !down(n.ID) {
			return n.ID, true
		}
	}
	return "", false
}

func TestSuccessorsListEveryNodeOnceWithTheOwnerFirst(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, scheme := range compat.Schemes() {
		weighted := !slices.Contains([]compat.Scheme{compat.Groupcache, compat.Stathat, compat.GoRedis, compat.BuraksezerV0, compat.BuraksezerV1}, scheme)
		for _, size := range []int{1, 2, 7, 65, 260} {
			nodes, weights := numbered(size), map[string]int{}
			for i := range nodes {
				nodes[i].Weight = 1
				if weighted && size < 10 {
					nodes[i].Weight += rng.IntN(2) * 200 // ketama gives the light nodes no points
				}
				weights[nodes[i].ID] = nodes[i].Weight
			}
			table := mustTable(t, compat.Options{Scheme: scheme, Weighted: scheme == compat.Spymemcached}, nodes...)
			for range 20 {
				key := fmt.Sprintf("{%d}%d", rng.Int(), rng.Int())
				order := slices.Collect(table.Successors(key))
				if owner, _ := table.Owner(key); len(order) != size || order[0].ID != owner {
					t.Fatalf("%v: key %q of %s has successors %v, want all %d nodes", scheme, key, owner, order, size)
				}
				seen := map[string]bool{}
				for _, n := range order {
					if seen[n.ID] || n.Weight != weights[n.ID] {
						t.Fatalf("%v: node %v is repeated or has the wrong weight", scheme, n)
					}
					seen[n.ID] = true
				}
			}
		}
	}
}

// The test also shows that the other schemes do replace several, as Successors documents.
func TestRemovalReplacesAtMostOneSuccessor(t *testing.T) {
	firstThree := func(table *compat.Table, key string) (ids []string) {
		for n := range table.Successors(key) {
			if ids = append(ids, n.ID); len(ids) == 3 {
				break
			}
		}
		return ids
	}
	stable := []compat.Scheme{compat.Nginx, compat.Groupcache, compat.Stathat, compat.GoRedis, compat.Serialx}
	unweighted := []compat.Scheme{compat.Groupcache, compat.Stathat, compat.GoRedis, compat.BuraksezerV0, compat.BuraksezerV1}

	for _, scheme := range compat.Schemes() {
		o, most := compat.Options{Scheme: scheme, Weighted: scheme == compat.Spymemcached}, 0
		for size := 5; size < 10; size++ {
			nodes := numbered(size)
			if !slices.Contains(unweighted, scheme) {
				nodes[0].Weight = 5
			}
			before, after := mustTable(t, o, nodes...), mustTable(t, o, nodes[1:]...)
			for i := range 500 {
				key := fmt.Sprint(i, "-key")
				now := firstThree(after, key)
				lost := slices.DeleteFunc(firstThree(before, key), func(id string) bool { return slices.Contains(now, id) })
				most = max(most, len(lost))
			}
		}
		if (most == 1) != slices.Contains(stable, scheme) {
			t.Errorf("%v replaces up to %d of three successors, but only %v should replace one", scheme, most, stable)
		}
	}
}

func TestKeyWithoutOwnerHasNoSuccessors(t *testing.T) {
	for _, table := range []*compat.Table{{}, mustTable(t, compat.Options{Scheme: compat.Nginx}, numbered(3)...)} {
		if got := slices.Collect(table.Successors("")); len(got) != 0 {
			t.Errorf("got successors %v, want none", got)
		}
	}
}

// These systems rebuild their placement without a failed server. The numeric IDs give
// groupcache many ties, whose losers must take over.
func TestFailoverEqualsRebuildWithEqualWeights(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	for _, scheme := range []compat.Scheme{compat.Libmemcached, compat.LibmemcachedPlain, compat.Twemproxy, compat.Groupcache, compat.GoRedis} {
		for range testenv.Size(5, 50, 500) {
			var all, up []hashring.Node
			down := map[string]bool{}
			for i := range 2 + rng.IntN(20) {
				n := hashring.Node{ID: strconv.Itoa(i)}
				all = append(all, n)
				down[n.ID] = rng.IntN(3) == 0
				if !down[n.ID] {
					up = append(up, n)
				}
			}
			o := compat.Options{Scheme: scheme}
			table, rebuilt := mustTable(t, o, all...), mustTable(t, o, up...)
			for range 500 {
				key := strconv.Itoa(rng.Int())
				got, _ := firstUp(table, key, func(id string) bool { return down[id] })
				if want, _ := rebuilt.Owner(key); got != want {
					t.Fatalf("%v: key %q fails over to %q, but belongs to %q among %v", scheme, key, got, want, up)
				}
			}
		}
	}
}

// selectorOf returns a Selector in which a node's address is its ID after a slash.
func selectorOf(p compat.Picker, nodes []hashring.Node) *compat.Selector {
	addrs := map[string]string{}
	for _, n := range nodes {
		addrs[n.ID] = "/" + n.ID
	}
	return testenv.Must(compat.NewSelector(p, addrs))
}

func TestChangeOfHealthMovesOnlyTheKeysOfThatNode(t *testing.T) {
	nodes := numbered(5)
	pickers := map[string]compat.Picker{"ring": testenv.Must(hashring.New(hashring.Options{}, nodes...))}
	for _, scheme := range compat.Schemes() {
		pickers[scheme.String()] = mustTable(t, compat.Options{Scheme: scheme}, nodes...)
	}
	for name, p := range pickers {
		rng := rand.New(rand.NewPCG(3, 3))
		s := selectorOf(p, nodes)
		up := map[string]bool{}
		for _, n := range nodes {
			up[n.ID] = true
		}
		owners := make([]string, 200)
		for i := range owners {
			owners[i], _ = p.Owner(strconv.Itoa(i))
		}
		for range 60 {
			id := nodes[rng.IntN(len(nodes))].ID
			up[id] = !up[id]
			if err := s.SetHealthy(id, up[id]); err != nil {
				t.Fatal(err)
			}
			anyUp := slices.ContainsFunc(nodes, func(n hashring.Node) bool { return up[n.ID] })
			for i, was := range owners {
				now := ""
				addr, err := s.PickServer(strconv.Itoa(i))
				if err == nil {
					now = addr.String()[1:]
				}
				switch {
				case !anyUp && !errors.Is(err, compat.ErrNoOwner), anyUp && !up[now]:
					t.Fatalf("%s: key %d went to %q with error %v, when the health is %v", name, i, now, err, up)
				case now != was && was != id && now != id:
					t.Fatalf("%s: key %d moved from %s to %s when %s changed", name, i, was, now, id)
				}
				owners[i] = now
			}
		}
	}
}

func TestSelectorWithAnUnhealthyNode(t *testing.T) {
	s := selectorOf(keyIsOwner{}, hashring.NodesOf("a", "b"))
	if err := s.SetHealthy("c", false); !errors.Is(err, hashring.ErrUnknown) {
		t.Errorf("SetHealthy of an unknown node returned %v, want ErrUnknown", err)
	}
	if err := s.SetHealthy("a", false); err != nil {
		t.Fatal(err)
	}
	if addr, err := s.PickServer("a"); !errors.Is(err, compat.ErrNoOwner) {
		t.Errorf("a Picker without failover gave %v, %v, want ErrNoOwner", addr, err)
	}
	for failing, want := range map[string]error{"/a": nil, "/b": io.EOF} {
		visited := 0
		err := s.Each(func(addr net.Addr) error {
			visited++
			if addr.String() == failing {
				return io.EOF
			}
			return nil
		})
		if visited != 2 || err != want {
			t.Errorf("when %s fails, Each visited %d servers and returned %v, want 2 and %v", failing, visited, err, want)
		}
	}
}

func TestSetHealthyDuringLookups(t *testing.T) {
	nodes := numbered(3)
	s := selectorOf(mustTable(t, compat.Options{Scheme: compat.Twemproxy}, nodes...), nodes)
	var wg sync.WaitGroup
	for _, n := range nodes[1:] {
		wg.Go(func() {
			for i := range 1000 {
				_, err := s.PickServer(strconv.Itoa(i))
				if err := errors.Join(err, s.SetHealthy(n.ID, i%2 == 0)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

func TestShardsFailOverInTheOrderOfARendezvous(t *testing.T) {
	all := testenv.Must(hashring.NewRendezvous(hashring.NodesOf("a", "b", "c", "d")))
	up := testenv.Must(hashring.NewRendezvous(hashring.NodesOf("b", "d")))
	shards := compat.NewShards(all, []string{"b", "d"})
	for i := range 100 {
		key := strconv.Itoa(i)
		if want, _ := up.Owner(key); shards.Get(key) != want {
			t.Fatalf("key %q is on %q, want %q", key, shards.Get(key), want)
		}
	}
}

// Failover ranks the nodes of a Rendezvous in growing batches, and must skip none between two batches.
func TestFailoverReachesEveryRankOfARendezvous(t *testing.T) {
	var nodes []hashring.Node
	addrs := make(map[string]string)
	for i := range 60 {
		id := fmt.Sprint("10.0.0.", i, ":11211")
		nodes = append(nodes, hashring.Node{ID: id})
		addrs[id] = id
	}
	r := testenv.Must(hashring.NewRendezvous(nodes))
	s := testenv.Must(compat.NewSelector(r, addrs))

	for rank, id := range r.AppendOwners(nil, "key", r.Len()) {
		if got, err := s.PickServer("key"); err != nil || got.String() != id {
			t.Fatalf("with %d nodes down, got %v, %v; want %s", rank, got, err, id)
		}
		if rank == 1 {
			const runs = 1000 // the count includes the runtime's own allocations, such as those for a new thread
			total := testenv.Allocated(func() {
				for range runs {
					s.PickServer("key")
				}
			})
			if got := total / runs; got > 200 {
				t.Errorf("one failover allocates %d bytes, want at most 200", got)
			}
		}
		testenv.Must(0, s.SetHealthy(id, false))
	}
}
