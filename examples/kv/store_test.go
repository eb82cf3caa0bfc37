package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// lacksN1 selects a key that the removal of n4 from a ring of four moves to n1.
func lacksN1(replicas []string) bool { return !slices.Contains(replicas, "n1") }

// checkQuorums fails if a write through one node succeeds, and a later read through the other misses it.
func (c *cluster) checkQuorums(writer, reader, key string) {
	elapse(time.Minute) // until each side has declared the other down
	if c.add(writer, key, "milk") != nil {
		return
	}
	if got, err := get(c.Context(), c.Node(reader), key); err == nil && got.Len() == 0 {
		c.Error("violation: a read has missed an acknowledged write")
	}
}

func TestNewReplicaAcknowledgesNoWriteWhileTheOldRingHasAQuorum(t *testing.T) {
	bubble(t, 4, func(c *cluster) {
		key := c.findKey(lacksN1)
		c.Partition("n3", "n4")
		c.ok(c.Node("n1").Remove(c.Context(), "n4"))
		c.checkQuorums("n1", "n4", key)

		if want := "the fill waits for [n3 n4]"; !strings.Contains(c.log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &c.log)
		}
		c.Heal()
		c.settle("n1")
	})
}

// A node saves the changes that it learns by gossip after a delay, so a crash can take its ring back.
func TestCrashDoesNotLiftTheFence(t *testing.T) {
	bubble(t, 4, func(c *cluster) {
		key := c.findKey(lacksN1)
		elapse(time.Minute) // until no save is pending
		c.Partition("n4")
		c.ok(c.Node("n1").Remove(c.Context(), "n4"))
		for c.stores["n1"].filled().Has("n4") || c.stores["n3"].filled().Has("n4") {
			elapse(time.Millisecond)
		}
		c.kill("n3")
		c.Partition("n3", "n4")
		if !c.Restart("n3").Ring().Has("n4") {
			t.Fatal("n3 has saved the removal already")
		}
		c.checkQuorums("n4", "n1", key)
		if c.stores["n3"].filled().Has("n4") {
			t.Error("violation: n3 has taken back its report")
		}

		c.Heal()
		c.settle("n1")
	})
}

// A ring that returns has its old name again. A write that one replica acknowledged before the ring changed can
// then still find its second replica, until it times out.
func TestDropWaitsForWritesInFlight(t *testing.T) {
	bubble(t, 4, func(c *cluster) {
		n1, next := c.Node("n1"), c.Node("n1").Ring().Ring()
		c.ok(next.SetWeight("n4", 100))
		key := "k"
		for i := 0; lacksN1(n1.Owners(key, copies)) || !lacksN1(next.AppendZoneOwners(nil, key, copies)); i++ {
			key = fmt.Sprint("k", i)
		}
		c.ok(c.add("n1", key, "milk"))

		c.ok(n1.Update(c.Context(), membership.Node{ID: "n4", Weight: 100}))
		elapse(callTimeout - time.Millisecond)
		if _, has := c.stored("n1", key); !has {
			t.Error("violation: n1 has dropped the key before its writes have timed out")
		}
		c.settle("n1")
		elapse(callTimeout)
		c.wantStored("n1", key)
	})
}

// A replica acknowledges a write and loses its disk, while the write is still on its way to the other two.
func TestRestoreWaitsForWritesInFlight(t *testing.T) {
	bubble(t, 4, func(c *cluster) {
		key := c.findKey(func(replicas []string) bool { return lacksN1(replicas) && replicas[0] == "n2" })
		const delay = callTimeout * 9 / 10
		for _, id := range []string{"n3", "n4"} {
			c.Network().Change("n1", id, func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = delay, delay })
		}
		written := make(chan error)
		go func() { written <- c.add("n1", key, "milk") }()
		elapse(callTimeout / 100)
		c.wantStored("n2", key, "milk")

		c.kill("n2")
		c.restores["n2"] = func(dir string) {
			c.ok(errors.Join(os.RemoveAll(filepath.Join(dir, keysDir)), os.Remove(filepath.Join(dir, progressFile))))
		}
		c.Restart("n2")
		c.ok(<-written)
		c.settle("n2")
		if _, has := c.stored("n2", key); !has {
			t.Error("violation: n2 has filled without a write that it acknowledged")
		}
	})
}

// A node returns to a snapshot of its whole disk, while the only other node with its later write is down.
func TestRestoreReusesNoDot(t *testing.T) {
	bubble(t, 3, func(c *cluster) {
		key := c.findKey(func(replicas []string) bool { return replicas[0] == "n1" })
		restore := c.backUp("n1", ".")
		c.kill("n3")
		c.WaitAgree()
		c.ok(c.add("n1", key, "first"))

		c.kill("n1", "n2")
		restore()
		c.Restart("n1")
		c.Restart("n3")
		c.WaitAgree()
		c.ok(c.add("n1", key, "second"))

		c.Restart("n2")
		elapse(2 * repairInterval)
		for _, id := range []string{"n1", "n2", "n3"} {
			if state, _ := c.stored(id, key); !slices.Equal(valuesOf(state), []string{"first", "second"}) {
				t.Errorf("violation: %s has %q, want both acknowledged writes", id, valuesOf(state))
			}
		}
	})
}

// A node that returns has the same ring as before, but has missed writes.
func TestNodeThatWasOutFillsAgain(t *testing.T) {
	bubble(t, 4, func(c *cluster) {
		key := c.findKey(func(replicas []string) bool { return slices.Contains(replicas, "n4") })
		c.ok(c.Node("n1").Remove(c.Context(), "n4"))
		c.settle("n1")
		c.ok(c.add("n1", key, "milk"))

		c.ok(c.Node("n4").Meet(c.Context(), c.Node("n1").Addr()))
		c.settle("n1")
		c.wantStored("n4", key, "milk")
	})
}

func TestReadsAndAntiEntropyRepairAReplica(t *testing.T) {
	bubble(t, 3, func(c *cluster) {
		c.kill("n3")
		c.ok(errors.Join(c.add("n1", "read", "milk"), c.add("n1", "unread", "tea")))
		c.kill("n2") // so that n3 is in the quorum
		c.Restart("n3")
		c.WaitAgree()

		_, err := get(c.Context(), c.Node("n1"), "read")
		c.ok(err)
		c.wantStored("n3", "read", "milk")
		c.wantStored("n3", "unread")
		elapse(repairInterval)
		c.wantStored("n3", "unread", "tea")
	})
}

// The reply to the client does not cancel the call to the slowest replica.
func TestWriteReachesTheThirdReplica(t *testing.T) {
	bubble(t, 3, func(c *cluster) {
		key := c.findKey(func(replicas []string) bool { return replicas[0] == "n1" })
		c.Network().Freeze("n3")
		c.ok(c.add("n1", key, "milk"))
		c.Network().Thaw("n3")
		elapse(callTimeout / 2)
		c.wantStored("n3", key, "milk")
	})
}

// A client that passes the context of another key must not erase values that it has never seen.
func TestContextOfAnotherKeyReplacesNothing(t *testing.T) {
	bubble(t, 3, func(c *cluster) {
		key := c.findKey(func(replicas []string) bool { return replicas[0] == c.Node("n1").Owner("other") })
		c.ok(errors.Join(c.add("n1", key, "milk"), c.add("n1", "other", "x")))
		other, err := get(c.Context(), c.Node("n1"), "other")
		c.ok(err)
		c.ok(put(c.Context(), c.Node("n1"), key, "tea", other.Context()))
		elapse(callTimeout)
		c.wantStored("n2", key, "milk", "tea")
	})
}

func TestWriteNeedsTwoWorkingDisks(t *testing.T) {
	bubble(t, 3, func(c *cluster) {
		for i, id := range []string{"n1", "n2"} {
			s := c.stores[id]
			s.mu.Lock()
			s.disk.sync = func(*os.File) error { return os.ErrInvalid }
			s.mu.Unlock()
			if err := c.add("n1", "cart", "milk"); (err == nil) != (i == 0) {
				t.Errorf("with %d failing disks, a write returns %v", i+1, err)
			}
			c.wantStored("n1", "cart")
		}
	})
}
