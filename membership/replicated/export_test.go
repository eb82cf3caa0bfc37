package replicated

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/disk"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/views"
	"github.com/clusterluck/clusterluck/membership/replicated/internal/witness"
	"github.com/clusterluck/clusterluck/transport"
)

// startExporter compares exports with the ledger. Some are read so slowly that they span faults and handoffs.
func (s *schedule) startExporter(ctx context.Context, rng *rand.Rand) {
	keys := slices.Clone(s.keys)
	s.background.Go(func() {
		for sleep(ctx, time.Duration(rng.Int64N(int64(10*time.Second)))) {
			s.ledger.export(ctx, s.anyStore(rng), keys, pick(rng, []time.Duration{0, 0, 50 * ms}))
		}
	})
}

// export checks each of the keys as if a Get of it had lasted for the whole export.
func (l *ledger) export(ctx context.Context, s *Store, keys []string, pause time.Duration) {
	began, start := l.tick(), time.Now()
	exported := make(map[string][][]byte)
	for e, err := range s.Export(ctx) {
		if err != nil {
			l.count("failed-exports")
			return
		}
		if len(exported[e.Key]) > 0 || len(e.Values) == 0 {
			l.errorf("an export has %s twice, or without a value", e.Key)
		}
		for _, v := range e.Values {
			exported[e.Key] = append(exported[e.Key], v.Data)
		}
		sleep(ctx, pause)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts["exports"]++
	for _, key := range keys {
		got, _ := l.checkLocked("an export", key, began, exported[key])
		if slices.ContainsFunc(got, func(w *write) bool { return l.hasExpiredLocked(key, w, start) }) {
			l.errorf("violation of rule 18: an export has %q of %s after a deadline", exported[key], key)
		}
	}
}

// The member that exports is the sender of all records, and has missed the last writes.
func TestExportReflectsAcknowledgedWrites(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		for _, key := range []string{"changed", "deleted", "kept"} {
			c.add("n1", key, "old")
		}
		c.setFor("n1", "expired", "old", time.Second)
		c.intercept(func(_ string, r transport.RequestInfo) error {
			if r.Event == eventMerge && r.Node == "n3" {
				return errInjected
			}
			return nil
		})
		c.ok(c.store("n1").Set(c.Context(), "changed", []byte("new")))
		c.ok(c.store("n1").Clear(c.Context(), "deleted"))
		c.add("n1", "added", "new")
		elapse(time.Second)
		c.intercept(nil)

		var got []string
		for _, e := range c.exportOf(c.store("n3")) {
			got = append(got, fmt.Sprintf("%s=%s", e.Key, e.Values[0].Data))
		}
		if want := []string{"added=new", "changed=new", "kept=old"}; !slices.Equal(got, want) {
			c.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestExportTakesEachRecordFromOnePage(t *testing.T) {
	const keys, size = 600, 20 << 10 // several pages on each member
	scenario(t, 5, func(c *cluster) {
		for i := range keys {
			c.add("n1", fmt.Sprint(i), strings.Repeat("x", size))
		}
		var reads atomic.Int32
		c.intercept(func(from string, r transport.RequestInfo) error {
			if r.Event == eventRead && from == "n1" {
				reads.Add(1)
			}
			return nil
		})
		export := func() (received int) {
			traffic := func() (bytes int) {
				for _, id := range []string{"n2", "n3", "n4", "n5"} {
					bytes += int(c.Network().Stats(id, "n1").Bytes)
				}
				return bytes
			}
			before := traffic()
			entries := c.exportOf(c.store("n1"))
			if len(entries) != keys || slices.ContainsFunc(entries, func(e Entry) bool { return len(e.Values[0].Data) != size }) {
				c.Fatalf("got %d entries, want %d with their values", len(entries), keys)
			}
			return traffic() - before
		}

		// n1 holds about three fifths of the keys itself.
		foreign := 0
		for i := range keys {
			_, g := c.store("n1").member.Load().view().Locate(fmt.Sprint(i))
			if !slices.ContainsFunc(g.All, func(r views.Replica) bool { return r.Node == "n1" }) {
				foreign += size
			}
		}
		if received := export(); received > foreign*11/10 || reads.Load() > 0 {
			c.Errorf("n1 has received %d bytes for %d, and made %d reads", received, foreign, reads.Load())
		}

		// Another replica takes the place of a silent sender, after one wait.
		c.Partition("n2")
		start := time.Now()
		if export(); time.Since(start) > 2*clockPatience {
			c.Errorf("the export has taken %v without n2", time.Since(start))
		}
	})
}

// A restored replica answers until it knows of its restore, and the caller then discards the reply.
func TestListingIgnoresThePageOfARestoredDisk(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setKeys("k", 3, "1")
		elapse(time.Second)
		c.delayLink("n2", "n1", 20*time.Millisecond)

		// Only n1 has seen the run that n3 has forgotten.
		m := c.store("n1").member.Load()
		forgotten := disk.Origin{Disk: c.diskOf("n3"), Mark: witness.Mark{Run: 1, Commit: 1 << 40}}
		m.disk.Note(m.view().FenceOf(views.Replica{}), forgotten)
		c.wantKeys("n1", "k0", "k1", "k2")
	})
}
