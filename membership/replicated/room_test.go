package replicated

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/disk"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
)

// fillUp leaves the storages of some nodes no room for more records than they have.
func (c *cluster) fillUp(ids ...string) {
	elapse(time.Second)
	for _, id := range ids {
		c.storages[id].inject(storageFaults{room: max(1, c.storages[id].image().recordBytes())})
	}
}

func (c *cluster) setKeys(prefix string, n int, value string) {
	for i := range n {
		c.ok(c.store("n1").Set(c.Context(), fmt.Sprint(prefix, i), []byte(value)))
	}
}

func (c *cluster) clearKeys(prefix string, n int) {
	for i := range n {
		c.ok(c.store("n1").Clear(c.Context(), fmt.Sprint(prefix, i)))
	}
}

// wantNoRecords checks that no node has a record whose key starts with prefix.
func (c *cluster) wantNoRecords(prefix string) {
	c.Helper()
	for id, storage := range c.storages {
		for key := range storage.image() {
			if views.IsRecordKey([]byte(key)) && strings.HasPrefix(key[views.PositionLen:], prefix) {
				c.Fatalf("%s still has a record of %s\n%s", id, key[views.PositionLen:], c.describe())
			}
		}
	}
}

// The full disk has missed new keys, their deletions, and the replacement of a value that it has.
func TestFullDiskDoesNotStopReclamation(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setKeys("replaced", 1, "old")
		c.fillUp("n3")
		c.ok(c.store("n2").Set(c.Context(), "replaced0", []byte("a longer value"))) // another actor leaves a tombstone
		c.setKeys("kept", 5, "value")
		c.setKeys("deleted", 5, "value")
		c.clearKeys("deleted", 5)
		c.awaitReclaimed()
		c.awaitReclaimed()
		c.wantNoRecords("deleted")
		if c.stats("n3").StorageFault == "" {
			t.Error("n3 does not report that it is full")
		}

		// The tombstone of the old value must have stayed, or n3 would bring that back.
		c.storages["n3"].inject(storageFaults{})
		elapse(3 * time.Second)
		if got, want := c.storages["n3"].image().recordBytes(), c.storages["n1"].image().recordBytes(); got != want {
			t.Errorf("with room, n3 has %d bytes of records, want %d", got, want)
		}
		c.kill("n1")
		c.want("n3", "replaced0", "a longer value")
	})
}

// Each disk has missed writes that another has, and refused writes share the commits of the deletions.
func TestFullStoreFreesItsRoom(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setKeys("old", 20, "1")
		for _, id := range []string{"n3", "n2", "n1"} {
			c.fillUp(id)
			_ = c.store("n1").Set(c.Context(), "after "+id, []byte("1"))
		}

		ctx, stop := context.WithCancel(c.Context())
		var writers sync.WaitGroup
		writers.Go(func() {
			for ctx.Err() == nil {
				_ = c.store("n2").Set(ctx, "large", make([]byte, 10_000))
			}
		})
		c.clearKeys("old", 20)
		c.awaitReclaimed()
		c.awaitReclaimed()
		stop()
		writers.Wait()
		c.wantNoRecords("old")
		c.setKeys("new", 5, "1")
	})
}

func TestDeletionsSucceedInTheCommitOfRefusedWrites(t *testing.T) {
	scenarioWith(t, options{nodes: 1, copies: 1}, func(c *cluster) {
		c.setKeys("old", 4, "1")
		c.fillUp("n1")
		m, data := c.store("n1").member.Load(), c.storages["n1"].image()

		// One batch of merges deletes the old keys, and adds so many large values that half of it has no room either.
		var ops []disk.Operation
		for i := range 4 {
			old := []byte(c.storageKey(fmt.Sprint("old", i)))
			var r record.Record
			c.ok(r.Merge(data.record(old)))
			r[0].Value = make([]byte, 1000)
			for j := range 3 {
				ops = append(ops, disk.Operation{Key: []byte(c.storageKey(fmt.Sprint("new", i, j))), Record: r.Encode()})
			}
			r[0].Value = nil
			ops = append(ops, disk.Operation{Key: old, Record: r.Encode()})
		}
		_, err := m.disk.Merge(m.view().FenceOf(m.disk.Stored().Self()), ops)
		if keys := c.stats("n1").Keys; keys != 0 || !errors.Is(err, disk.ErrWriteFailed) {
			t.Errorf("got %d keys and the error %v, want no keys and a failed write", keys, err)
		}
	})
}

// withoutLogs returns what a storage has after the loss of its logs, given an earlier image.
func withoutLogs(earlier image) image {
	data := maps.Clone(earlier)
	data["lost"] = []byte("its logs are gone")
	return data
}

// No node has a mark that would show the loss, because the marks were in the logs too.
func TestLostLogsCountAsARestore(t *testing.T) {
	for _, lost := range [][]string{{"n1"}, {"n1", "n2", "n3"}} {
		scenario(t, 3, func(c *cluster) {
			c.setKeys("k", 1, "old")
			files := make(map[string]image)
			for _, id := range lost {
				files[id] = withoutLogs(c.backUp(id))
			}
			c.setKeys("k", 1, "new")
			c.kill(c.running()...)
			for _, id := range lost {
				c.restore(id, files[id])
			}
			c.restart("n1", "n2", "n3") // the next start must still know
			c.WaitAgree()

			want := "new"
			if len(lost) == 3 {
				c.wantUnavailable("n1", "k0")
				if stats := c.stats("n1"); !stats.Stale || !strings.HasSuffix(stats.Damage, "its logs are gone") {
					t.Errorf("got stale %v, and the damage %q", stats.Stale, stats.Damage)
				}
				c.ok(c.command("n1", eventAcceptLoss))
				want = "old"
			}
			c.settle("n1")
			c.restart("n1")
			c.settle("n1")
			c.want("n1", "k0", want)
		})
	}
}

func TestCreationSurvivesAPowerFailure(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := startCluster(t, options{nodes: 3})
		for _, storage := range c.storages {
			storage.inject(storageFaults{writeDelay: 50 * time.Millisecond})
		}
		c.ok(c.store("n1").Create(t.Context(), 3))

		stored := 0
		for _, storage := range c.storages {
			stored += int(storage.state().View.Number)
		}
		if stored < 2 {
			t.Errorf("%d disks have the view, want a majority", stored)
		}
	})
}

// A member of the previous release ignores LastTight, so it would store a value or a tombstone without the stamp that
// protects it from the reclamation after a tight view.
func TestNoViewIsTightWhileAReplicaDoesNotKnowTheRule(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		m := c.store("n1").member.Load()
		v := m.view()
		poll := m.poll(c.Context(), v, nil)
		full := poll.answers["n3"]
		full.Passed, full.Failing, full.Full = 0, true, true
		poll.answers["n3"] = full

		nextIsTight := func() bool {
			l := &leader{member: m, v: v, passed: make(map[views.Replica]bool)}
			next, due := l.nextView(poll, v.New, l.replicasOfNew(poll, v.New))
			return due && next.Tight()
		}
		if !nextIsTight() {
			t.Error("a full replica gets no tight view")
		}

		s := poll.answers["n2"]
		poll.answers["n2"] = status{Format: s.Format, Disk: s.Disk, Passed: s.Passed, Synced: s.Synced}
		if nextIsTight() {
			t.Error("the next view is tight, although n2 has answered like the previous release")
		}
	})
}
