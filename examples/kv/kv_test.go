package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// A cluster is a test cluster with a store on every node.
type cluster struct {
	*clustertest.Cluster
	disks  map[string]string // the directory of each node
	stores map[string]*genserver.Server
	lists  *atomic.Int64 // the number of times that a node listed its keys for another
}

func newCluster(t *testing.T, n int) cluster {
	disks, lists := make(map[string]string), new(atomic.Int64)
	stores := make(map[string]*genserver.Server)
	config := clustertest.Config{Node: func(c *membership.Config) { disks[c.ID] = c.Dir }}
	return cluster{config.New(t, n, func(node *membership.Cluster) (*genserver.Server, error) {
		server, err := startStore(node, disks[node.ID()])
		if err == nil {
			stores[node.ID()] = server
			server.Observe(func(o genserver.Observation) {
				if o.Event == "list" && o.Err == nil {
					lists.Add(1)
				}
			})
		}
		return server, err
	}), disks, stores, lists}
}

// ask returns the values on one replica.
func ask(t *testing.T, c client, owner, key string) (values []string, err error) {
	state, err := genserver.Call[[]byte](t.Context(), c.node.Kernel(), "kv@"+owner, "get", entry{Ring: fingerprint(c.node.Ring()), Key: key})
	if err != nil {
		return nil, err
	}
	s, err := codec.Decode(state)
	for _, v := range s.Values() {
		values = append(values, v)
	}
	return values, err
}

// waitAll blocks until every member has synced with the ring.
func waitAll(t *testing.T, c cluster) {
	t.Helper()
	c.WaitAgree()
	for _, node := range c.Nodes() {
		if !node.Alone() {
			if err := (client{node}).wait(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// An adder adds words to sets, and records the acknowledged ones.
type adder struct {
	client
	acked map[string][]string // by key
	count atomic.Int64        // the number of acknowledged words
}

// union returns the words of all values.
func union(values []string) []string {
	words := strings.Fields(strings.Join(values, " "))
	slices.Sort(words)
	return slices.Compact(words)
}

func (a *adder) add(ctx context.Context, key, word string) {
	values, seen, err := a.get(ctx, key)
	if err == nil {
		err = a.put(ctx, key, strings.Join(append(union(values), word), " "), seen)
	}
	if err == nil {
		a.acked[key] = append(a.acked[key], word)
		a.count.Add(1)
	}
}

// Three clients write to the same keys throughout. Every acknowledged write must survive
// as one node is killed, two are partitioned, one joins, one is removed, and finally all
// are killed at once and one loses its disk.
func TestNoAcknowledgedWriteIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		keys := strings.Fields("k0 k1 k2 k3 k4 k5 k6 k7")
		ctx, cancel := context.WithCancel(t.Context())
		var wait sync.WaitGroup
		var adders []*adder
		for _, id := range []string{"n1", "n2", "n5"} {
			a := &adder{client: client{c.Node(id)}, acked: make(map[string][]string)}
			adders = append(adders, a)
			wait.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					a.add(ctx, keys[i%len(keys)], fmt.Sprint(id, "-", i))
					time.Sleep(400 * time.Millisecond)
				}
			})
		}
		during := func(what string, fault func()) {
			before := adders[0].count.Load()
			fault()
			time.Sleep(5 * time.Second)
			if adders[0].count.Load() == before {
				t.Errorf("no write was acknowledged %s", what)
			}
		}
		check := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		during("while all was well", func() {})
		during("while a node was dead", func() { c.Kill("n3") })
		during("when it came back", func() { c.Restart("n3") })
		during("in a partition", func() { c.Partition("n4", "n5") })
		during("after the partition", c.Heal)
		during("when a node joined", func() { check(c.Add("n6").Meet(ctx, c.Node("n1").Addr())) })
		during("when one was removed", func() { check(c.Node("n1").Remove(ctx, "n3")) })
		cancel()
		wait.Wait()

		all := []string{"n1", "n2", "n4", "n5", "n6"}
		first := c.Node("n1").Owner(keys[0])
		c.Kill(all...)
		c.Wipe(first)
		for _, id := range all {
			c.Restart(id)
		}
		waitAll(t, c)

		for _, key := range keys {
			values, _, err := client{c.Node("n4")}.get(t.Context(), key)
			if err != nil {
				t.Fatal(err)
			}
			got := union(values)
			for _, a := range adders {
				for _, word := range a.acked[key] {
					if !slices.Contains(got, word) {
						t.Errorf("%s: %s was acknowledged, and is lost", key, word)
					}
				}
			}
		}
	})
}

// The keys survive the replacement of every node, one at a time.
func TestKeysFollowTheRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		for i := range 30 {
			if err := (client{c.Node("n1")}).put(t.Context(), fmt.Sprint("k", i), "milk", vectorclock.Clock{}); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 3 {
			id := fmt.Sprint("n", 4+i)
			if err := c.Add(id).Meet(t.Context(), c.Node("n3").Addr()); err != nil {
				t.Fatal(err)
			}
			waitAll(t, c)
			if _, err := c.Node(fmt.Sprint("n", 1+i)).Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			waitAll(t, c)
		}
		for i := range 30 {
			if got, _, err := (client{c.Node("n6")}).get(t.Context(), fmt.Sprint("k", i)); fmt.Sprint(got) != "[milk]" {
				t.Errorf("key %d has %v, %v", i, got, err)
			}
		}
	})
}

// A new replica does not serve a key before it has every acknowledged write, and no node
// serves a sender with a different ring.
func TestNewOwnersCatchUpBeforeTheyServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, owners := missWrite(t)
		last := client{c.Node(owners[3])}
		c.Kill(owners[1])
		c.WaitAgree()
		before := last.node.Ring()
		if err := last.node.Remove(t.Context(), owners[0]); err != nil {
			t.Fatal(err)
		}
		refused := func(who string) {
			t.Helper()
			time.Sleep(time.Minute)
			if got, _, err := last.get(t.Context(), "cart"); !errors.Is(err, errQuorum) || !errors.Is(err, errBehind) {
				t.Errorf("of %s the key has %v, %v", who, got, err)
			}
		}
		refused("two owners that missed the write")
		c.Kill(owners[3])
		last.node = c.Restart(owners[3]) // forgets that it had another ring
		refused("the same two, one of them restarted,")

		c.Restart(owners[1])
		waitAll(t, c)
		if got, _, err := last.get(t.Context(), "cart"); fmt.Sprint(got) != "[milk]" {
			t.Errorf("when all are back the key has %v, %v", got, err)
		}
		old := fingerprint(before)
		if _, err := genserver.Call[[]byte](t.Context(), last.node.Kernel(), "kv", "get", entry{Ring: old, Key: "cart"}); !errors.Is(err, errBehind) {
			t.Errorf("a read with the old ring returned %v", err)
		}
		if _, err := genserver.Call[struct{}](t.Context(), last.node.Kernel(), "kv", "list", old); !errors.Is(err, errBehind) {
			t.Errorf("a sync with the old ring returned %v", err)
		}
	})
}

// Concurrent writes are both kept until a write has seen both. A write that is concurrent
// with a deletion is also kept.
func TestConcurrentWritesAreSiblings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		n1, n2 := client{c.Node("n1")}, client{c.Node("n2")}
		for _, values := range [][]string{{"milk", "tea"}, {"bread", "eggs"}, {"all"}} {
			_, seen, err := n1.get(t.Context(), "cart")
			if err != nil {
				t.Fatal(err)
			}
			var wait sync.WaitGroup
			for i, v := range values {
				wait.Go(func() { // through different owners, because a client would send all writes to the first
					w := write{fingerprint(n1.node.Ring()), "cart", "=" + v, seen}
					if _, err := genserver.Call[struct{}](t.Context(), n1.node.Kernel(), fmt.Sprint("kv@n", 1+i), "put", w); err != nil {
						t.Error(err)
					}
				})
			}
			wait.Wait()
			if got, _, err := n2.get(t.Context(), "cart"); !slices.Equal(got, values) {
				t.Errorf("the key has %v, %v; want %v", got, err, values)
			}
		}
		_, seen, _ := n1.get(t.Context(), "cart")
		if err := errors.Join(n2.put(t.Context(), "cart", "more", seen), n1.remove(t.Context(), "cart", seen)); err != nil {
			t.Error(err)
		}
		if got, _, err := n2.get(t.Context(), "cart"); fmt.Sprint(got) != "[more]" {
			t.Errorf("after n1 deleted what it had read the key has %v, %v", got, err)
		}
	})
}

// missWrite returns four nodes in the order of the preference list of "cart". The third has
// missed a write but still serves, because an even split has no minority.
func missWrite(t *testing.T) (c cluster, owners []string) {
	t.Helper()
	c = newCluster(t, 4)
	waitAll(t, c)
	owners = c.Node("n1").Owners("cart", 4) // the fourth node is not yet an owner
	first := client{c.Node(owners[0])}
	c.Partition(owners[2:]...)
	c.WaitAgree()
	if err := first.put(t.Context(), "cart", "milk", vectorclock.Clock{}); err != nil {
		t.Fatal(err)
	}
	c.Heal()
	c.WaitAgree()
	if got, err := ask(t, first, owners[2], "cart"); got != nil || err != nil {
		t.Fatalf("the third owner has %v, %v; want nothing", got, err)
	}
	return c, owners
}

// A read repairs a stale replica.
func TestReadRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, owners := missWrite(t)
		first := client{c.Node(owners[0])}
		c.Kill(owners[1]) // so that the third is one of the two that answer
		if got, _, err := first.get(t.Context(), "cart"); fmt.Sprint(got) != "[milk]" {
			t.Errorf("the key has %v, %v", got, err)
		}
		if got, err := ask(t, first, owners[2], "cart"); fmt.Sprint(got) != "[=milk]" {
			t.Errorf("after a read the third owner has %v, %v", got, err)
		}
	})
}

// Anti-entropy repairs a stale replica without any read.
func TestAntiEntropyRepairsStaleReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, owners := missWrite(t)
		time.Sleep(2 * syncTime)
		if got, err := ask(t, client{c.Node("n1")}, owners[2], "cart"); fmt.Sprint(got) != "[=milk]" {
			t.Errorf("the third owner has %v, %v", got, err)
		}
	})
}

// firstAnswer returns a node's first successful read of a key. It needs a synctest bubble.
func firstAnswer(t *testing.T, c client, key string) (values []string, err error) {
	values, err = ask(t, c, c.node.ID(), key)
	for began := time.Now(); errors.Is(err, errBehind) && time.Since(began) < syncTime/2; {
		<-time.After(10 * time.Millisecond)
		values, err = ask(t, c, c.node.ID(), key)
	}
	return values, err
}

// dieBeforeWrite returns five nodes in the order of the preference list of "cart". The
// first is dead and has missed a write.
func dieBeforeWrite(t *testing.T) (cluster, []string) {
	t.Helper()
	c := newCluster(t, 5)
	waitAll(t, c)
	all := c.Node("n1").Owners("cart", 5)
	c.Kill(all[0])
	c.WaitAgree()
	if err := (client{c.Node(all[1])}).put(t.Context(), "cart", "milk", vectorclock.Clock{}); err != nil {
		t.Fatal(err)
	}
	return c, all
}

// A restarted node's first reply includes the writes that it missed, even while the two
// members that are not replicas are dead.
func TestNodeSyncsAfterARestart(t *testing.T) {
	for _, dead := range []int{0, 2} {
		t.Run(fmt.Sprint("dead=", dead), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, all := dieBeforeWrite(t)
				c.Kill(all[copies : copies+dead]...)
				c.Restart(all[0])
				if got, err := firstAnswer(t, client{c.Node(all[0])}, "cart"); fmt.Sprint(got) != "[=milk]" || err != nil {
					t.Errorf("the owner that missed the write returned %v, %v", got, err)
				}
			})
		})
	}
}

// Three of five nodes resume after a restart without waiting for the two dead ones.
func TestMajorityResumesAfterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		waitAll(t, c)
		all := c.Node("n1").Owners("cart", 5)
		c.Kill(all...)
		for _, id := range all[:copies] {
			c.Restart(id)
		}
		time.Sleep(syncTime / 2)
		if err := (client{c.Node(all[0])}).put(t.Context(), "cart", "milk", vectorclock.Clock{}); err != nil {
			t.Error(err)
		}
	})
}

// A replica that was removed and reinserted while it was down sees an unchanged ring. The
// writes in between may be on two unreachable members, so it must wait for them.
func TestNodeThatMissedRingChangeWaitsForDeadMembers(t *testing.T) {
	for _, how := range []string{"killed", "cut off"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 5)
				waitAll(t, c)
				all := c.Node("n1").Owners("cart", 5)
				x, p, q, r := all[0], all[1], all[2], all[3]
				was, _ := c.Node(p).Member(x)
				ok := func(err error) {
					if err != nil {
						t.Fatal(err)
					}
				}
				if c.Partition(x); how == "killed" {
					c.Kill(x)
				}
				ok(c.Node(p).Remove(t.Context(), x))
				time.Sleep(syncTime / 3)
				c.Partition(q, r)
				time.Sleep(syncTime / 3)
				ok(client{c.Node(q)}.put(t.Context(), "cart", "milk", vectorclock.Clock{}))
				c.Kill(q, r)
				ok(c.Node(p).Insert(t.Context(), membership.Node{ID: x, Addr: was.Addr, Weight: was.Weight}))
				time.Sleep(time.Second)
				if c.Heal(); how == "killed" {
					c.Restart(x)
				}
				time.Sleep(2 * syncTime)
				if got, _, err := (client{c.Node(p)}).get(t.Context(), "cart"); !errors.Is(err, errQuorum) {
					t.Errorf("without the two that have the write the key has %v, %v", got, err)
				}
				c.Restart(q)
				c.Restart(r)
				waitAll(t, c)
				if got, _, err := (client{c.Node(p)}).get(t.Context(), "cart"); fmt.Sprint(got) != "[milk]" {
					t.Errorf("with them it has %v, %v", got, err)
				}
			})
		})
	}
}

// A restarted node skips dead members, but not two live ones that do not reply.
func TestRestartedNodeWaitsForLiveMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		waitAll(t, c)
		c.Kill("n3")
		if err := errors.Join(c.stores["n1"].Stop(t.Context()), c.stores["n2"].Stop(t.Context())); err != nil {
			t.Fatal(err)
		}
		c.Restart("n3")
		if got, err := firstAnswer(t, client{c.Node("n3")}, "cart"); !errors.Is(err, errBehind) {
			t.Errorf("a node that has pulled from no member returned %v, %v", got, err)
		}
	})
}

// Two restarted nodes of five serve nothing until a third returns.
func TestNodeThatStartsInAMinorityWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, all := dieBeforeWrite(t)
		c.Kill(all[1:4]...)
		c.Restart(all[0])
		back := client{c.Node(all[0])}
		if got, err := firstAnswer(t, back, "cart"); !errors.Is(err, errBehind) {
			t.Errorf("with two of five nodes up, got %v, %v", got, err)
		}
		c.Restart(all[1])
		if got, err := firstAnswer(t, back, "cart"); fmt.Sprint(got) != "[=milk]" || err != nil {
			t.Errorf("with three of five nodes up, got %v, %v", got, err)
		}
	})
}

// After each partition, a node's first reply includes the writes that it missed.
func TestNodeSyncsAfterAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		waitAll(t, c)
		n1, n3 := client{c.Node("n1")}, client{c.Node("n3")}
		for _, key := range []string{"cart", "bag"} {
			c.Partition("n3")
			c.WaitAgree()
			if err := n1.put(t.Context(), key, "milk", vectorclock.Clock{}); err != nil {
				t.Fatal(err)
			}
			c.Heal()
			if got, err := firstAnswer(t, n3, key); fmt.Sprint(got) != "[=milk]" {
				t.Errorf("after the partition, n3's read of %s returned %v, %v", key, got, err)
			}
			waitAll(t, c)
		}
	})
}

// Three of five nodes resume after a brief partition without waiting for the two dead ones.
func TestMajorityResumesAfterPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		waitAll(t, c)
		all := c.Node("n1").Owners("cart", 5)
		c.Kill(all[copies:]...)
		c.Partition(all[0])
		c.WaitAgree()
		time.Sleep(time.Second)
		c.Heal()
		c.WaitAgree()
		time.Sleep(3 * patience)
		if err := (client{c.Node(all[0])}).put(t.Context(), "cart", "milk", vectorclock.Clock{}); err != nil {
			t.Error(err)
		}
	})
}

// A returning node tolerates one failing member but not two, and pulls from each only once.
func TestNodeResumesDespiteOneFailingMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		var failing atomic.Value // the IDs of the failing members
		var lists atomic.Int64
		failing.Store("")
		c := clustertest.New(t, copies, func(node *membership.Cluster) (*genserver.Server, error) {
			if node.ID() == "n1" {
				return startStore(node, dir)
			}
			return genserver.Start(node.Kernel(), "kv", func(_ context.Context, s *genserver.Server) error {
				genserver.HandleStream(s, "list", func(context.Context, genserver.From, string, io.Reader) (struct{}, io.Reader, error) {
					if strings.Contains(failing.Load().(string), node.ID()) {
						return struct{}{}, nil, errBehind
					}
					lists.Add(1)
					return struct{}{}, strings.NewReader(""), nil
				})
				return nil
			})
		})
		n1 := client{c.Node("n1")}
		if err := n1.wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Partition("n1")
		c.WaitAgree()
		time.Sleep(time.Second)
		failing.Store("n2 n3")
		lists.Store(0)
		c.Heal()
		c.WaitAgree()
		for answered, ids := range []string{"n2 n3", "n3", ""} {
			failing.Store(ids)
			time.Sleep(2 * patience)
			if _, err := ask(t, n1, "n1", "cart"); (err == nil) != (answered > 0) || lists.Load() != int64(answered) {
				t.Errorf("while %q fail, n1 returned %v, and has pulled from others %d times", ids, err, lists.Load())
			}
		}
	})
}

// A sync from before the latest partition does not let a node resume.
func TestSyncFromBeforePartitionIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := &store{node: newCluster(t, 3).Node("n1"), cut: 2}
		for _, tt := range []struct{ synced, want int }{{1, 2}, {2, 0}} {
			if got, _ := st.cutOff(t.Context(), genserver.From{}, tt.synced); got != tt.want {
				t.Errorf("after a sync that began at %d of 2 the count is %d, want %d", tt.synced, got, tt.want)
			}
		}
	})
}

// A replica that hangs during read repair leaves time to repair the third.
func TestReadSurvivesHungReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, copies, func(node *membership.Cluster) (*genserver.Server, error) {
			return genserver.Start(node.Kernel(), "kv", func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "get", func(context.Context, genserver.From, entry) (_ []byte, err error) {
					var has siblings
					switch node.ID() {
					case "n1":
						_, err = has.Put(&vectorclock.Clock{}, "n1", "=milk")
					case "n3":
						time.Sleep(patience / 10) // it answers last
					}
					return encode(has), err
				})
				genserver.Handle(s, "merge", func(context.Context, genserver.From, entry) (none struct{}, err error) {
					if node.ID() == "n2" {
						err = genserver.Later
					}
					return none, err
				})
				return nil
			})
		})
		if got, _, err := (client{c.Node("n1")}).get(t.Context(), "cart"); fmt.Sprint(got) != "[milk]" {
			t.Errorf("the key has %v, %v", got, err)
		}
	})
}

// The minority side of a partition rejects even the keys of which it has two replicas.
func TestMinorityRefusesWithTwoOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		waitAll(t, c)
		two := c.Node("n1").Owners("cart", quorum)
		inside := client{c.Node(two[0])}
		c.Partition(two...)
		c.WaitAgree()
		if err := inside.put(t.Context(), "cart", "milk", vectorclock.Clock{}); !errors.Is(err, errQuorum) {
			t.Errorf("two of five returned %v, want %v", err, errQuorum)
		}
		outside := client{c.Node(inside.node.Owners("cart", copies)[quorum])}
		if err := outside.put(t.Context(), "cart", "tea", vectorclock.Clock{}); !errors.Is(err, errQuorum) {
			t.Errorf("three of five, with one owner, returned %v, want %v", err, errQuorum)
		}
		c.Heal()
		waitAll(t, c)
		if got, _, err := inside.get(t.Context(), "cart"); got != nil || err != nil {
			t.Errorf("after the partition the key has %v, %v; want nothing", got, err)
		}
	})
}

// The side with one replica rejects a key even before it detects the partition, and the
// side with two keeps serving it.
func TestMinorityRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		var none vectorclock.Clock
		inside, outside := client{c.Node("n5")}, client{c.Node("n1")}
		var keys []string // keys with n4 as their only owner on this side: first, second and last in the preference list
		for key := "k"; len(keys) < copies; key += "k" {
			owners := inside.node.Owners(key, copies)
			if slices.Index(owners, "n4") == len(keys) && !slices.Contains(owners, "n5") {
				keys = append(keys, key)
			}
		}
		c.Partition("n4", "n5")
		var wait sync.WaitGroup
		for i, key := range keys {
			wait.Go(func() {
				if err := inside.put(t.Context(), key, "unnoticed", none); !errors.Is(err, errQuorum) {
					t.Errorf("the side with owner %d, which had not detected the partition, returned %v", i, err)
				}
			})
		}
		wait.Wait()
		c.WaitAgree()
		for _, key := range keys {
			if err := inside.put(t.Context(), key, "refused", none); !errors.Is(err, errQuorum) {
				t.Errorf("the side with one owner returned %v", err)
			}
			if _, _, err := inside.get(t.Context(), key); !errors.Is(err, errQuorum) {
				t.Errorf("a read on the side with one owner returned %v", err)
			}
			if err := outside.put(t.Context(), key, "taken", none); err != nil {
				t.Errorf("the side with two owners returned %v", err)
			}
		}
		c.Heal()
		waitAll(t, c)
		for _, key := range keys {
			if got, _, err := inside.get(t.Context(), key); !slices.Contains(got, "taken") || slices.Contains(got, "refused") {
				t.Errorf("after the partition the key has %v, %v", got, err)
			}
		}
	})
}

// A node that lost its disk must sync with every member before it serves. A node that has
// its disk need not.
func TestNodeCatchesUpBeforeItServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		var none vectorclock.Clock
		n1 := client{c.Node("n1")}
		c.Kill("n3")
		c.WaitAgree()
		if err := n1.put(t.Context(), "cart", "milk", none); err != nil { // on n1 and n2
			t.Fatal(err)
		}
		c.Kill("n2")
		c.Restart("n2")
		soon, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := (client{c.Node("n2")}).wait(soon); err != nil {
			t.Errorf("with its disk, n2 waits for n3: %v", err)
		}
		c.Kill("n2")
		c.Wipe("n2")
		c.Restart("n2")
		time.Sleep(time.Minute)
		if _, err := ask(t, n1, "n2", "cart"); !errors.Is(err, errBehind) {
			t.Errorf("without its disk and n3, n2 returned %v", err)
		}

		c.Restart("n3")
		for _, id := range []string{"n2", "n3"} {
			if err := (client{c.Node(id)}).wait(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := ask(t, n1, "n3", "cart"); fmt.Sprint(got) != "[=milk]" {
			t.Errorf("n3, which was dead during the write, serves %v, %v", got, err)
		}
		c.Kill("n1")
		if got, _, err := (client{c.Node("n3")}).get(t.Context(), "cart"); fmt.Sprint(got) != "[milk]" {
			t.Errorf("after the nodes caught up, the key has %v, %v", got, err)
		}
	})
}

// While a member is down, no node can sync with a new ring. Each waits for that member
// without pulling from the others repeatedly.
func TestSyncWaitsForDownMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4)
		c.Kill("n4")
		if err := c.Add("n5").Meet(t.Context(), c.Node("n1").Addr()); err != nil {
			t.Fatal(err)
		}
		c.WaitAgree()
		time.Sleep(10 * time.Second) // so that every node has synced with the others
		before := c.lists.Load()
		time.Sleep(time.Minute)
		if n := c.lists.Load() - before; n == 0 || n > 4*3 {
			t.Errorf("in a minute four nodes read each other %d times, want each the others once", n)
		}
		c.Kill("n3") // n5 has synced with it
		time.Sleep(2 * time.Minute)
		c.Restart("n4")
		soon, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := (client{c.Node("n5")}).wait(soon); err != nil {
			t.Errorf("a node that has read all others, though never all at a time, does not serve: %v", err)
		}
		c.Restart("n3")
		waitAll(t, c)
	})
}

// A node whose sync is slow serves once it completes.
func TestSlowSyncCompletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := clustertest.New(t, copies, func(node *membership.Cluster) (*genserver.Server, error) {
			if node.ID() == "n1" {
				return startStore(node, dir)
			}
			return genserver.Start(node.Kernel(), "kv", func(_ context.Context, s *genserver.Server) error {
				genserver.HandleStream(s, "list", func(context.Context, genserver.From, string, io.Reader) (struct{}, io.Reader, error) {
					return struct{}{}, &slow{t.Context(), 300}, nil
				})
				return nil
			})
		})
		soon, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if err := (client{c.Node("n1")}).wait(soon); err != nil {
			t.Errorf("when the others take 30 s each to send their keys: %v", err)
		}
	})
}

// slow delivers ten entries a second.
type slow struct {
	ctx     context.Context
	entries int
}

func (s *slow) Read(p []byte) (int, error) {
	if s.entries--; s.entries < 0 {
		return 0, io.EOF
	}
	pause(s.ctx)
	var none siblings
	line, err := json.Marshal(entry{Key: fmt.Sprint("k", s.entries), State: encode(none)})
	return copy(p, line), err
}

// A replica rejects a write that would make a key too large to replicate.
func TestLongValuesAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		n1, n2 := client{c.Node("n1")}, client{c.Node("n2")}
		var none vectorclock.Clock
		half := strings.Repeat("x", sizeMax/2)
		if err := n1.put(t.Context(), "cart", half, none); err != nil {
			t.Fatal(err)
		}
		if err := n2.put(t.Context(), "cart", half, none); !errors.Is(err, errLarge) {
			t.Errorf("a second value, too long beside the first, is put with %v", err)
		}
		got, seen, err := n2.get(t.Context(), "cart")
		if len(got) != 1 || err != nil {
			t.Errorf("the key has %d values, %v; want the first", len(got), err)
		}
		if err := n2.put(t.Context(), "cart", half, seen); err != nil {
			t.Errorf("in place of the first it is put with %v", err)
		}
	})
}

// A node that was out of the ring serves only after it has the writes that it missed.
func TestNodeCatchesUpAfterRejoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4)
		owners := c.Node("n1").Owners("cart", 2)
		owner, other := client{c.Node(owners[0])}, client{c.Node(owners[1])}
		waitAll(t, c)
		if _, err := owner.node.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		waitAll(t, c)
		if err := other.put(t.Context(), "cart", "milk", vectorclock.Clock{}); err != nil {
			t.Fatal(err)
		}
		if err := owner.node.Meet(t.Context(), other.node.Addr()); err != nil {
			t.Fatal(err)
		}
		got, err := ask(t, owner, owners[0], "cart")
		if fmt.Sprint(got) != "[=milk]" && !errors.Is(err, errBehind) {
			t.Errorf("the rejoined node returned %v, %v", got, err)
		}
	})
}
