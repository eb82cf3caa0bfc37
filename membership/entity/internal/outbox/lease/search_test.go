package lease

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestChoose(t *testing.T) {
	// A row is a message to the key a, b or c, the alarm of a (A), or a suspect (s).
	entry := func(row string) store.QueueEntry {
		e := store.QueueEntry{ID: row, Key: strings.ToLower(row), Alarm: row == "A"}
		if row == "s" {
			e.Due = dueWith(policy.WaitingMark(1))
		}
		return e
	}
	share := strings.Repeat("a", policy.MinHeld)
	for _, tt := range []struct {
		name, due       string
		free, examined  int
		leased, skipped string
	}{
		{"all fit", "abca", 5, 4, "abca", ""},
		{"stops at the first key too many", "abaca", 2, 3, "aba", ""},
		{"a backlog hides no other key", share + "aab", 5, len(share) + 3, share + "b", "a"},
		{"a backlog does not hide its key's alarm", share + "aA", 5, len(share) + 2, share + "A", "a"},
		{"a backlog yields the last place", share + "b", 1, len(share), share, "a"},
		{"a suspect takes no place", "sa", 1, 2, "a", ""},
	} {
		var due []store.QueueEntry
		for row := range strings.SplitSeq(tt.due, "") {
			due = append(due, entry(row))
		}
		l := newSource()
		changes, examined := l.choose(due, tt.free)
		leased := ""
		for _, c := range changes {
			leased += c.ID
		}
		skipped := strings.Join(slices.Sorted(maps.Keys(l.search.skipped)), "")
		if examined != tt.examined || leased != tt.leased || skipped != tt.skipped {
			t.Errorf("%s: examined %d, leased %q and skipped %q, want %d, %q and %q",
				tt.name, examined, leased, skipped, tt.examined, tt.leased, tt.skipped)
		}
	}
}

func TestSkippedKeyResumesWhereItLeftOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSource()
		s := &l.search
		s.reached = time.Now()
		s.next = time.Now().Add(time.Second)
		s.nextFull = s.next
		from := time.Now().Add(-time.Hour)
		s.skipLocked("a", from, 8)

		s.noteHeldLocked("a", 5)
		if l.beginSweep() {
			t.Fatal("a sweep began before half of the key's messages were done")
		}
		s.noteHeldLocked("a", 4)
		if began := l.beginSweep(); !began || !s.position.Equal(from) || len(s.skipped) > 0 {
			t.Errorf("beginSweep = %t at %v, skipping %v, want true at %v, skipping none", began, s.position, s.skipped, from)
		}
	})
}

func TestHostsShareAPollerOnlyForEqualStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ps Pollers
		join := func(value any) (*Poller, context.CancelFunc) {
			life, leave := context.WithCancel(t.Context())
			return ps.Join(life, value, new(store.Client)), leave
		}
		first, leaveFirst := join("db")
		second, leaveSecond := join("db")
		if first != second {
			t.Error("equal stores have different pollers")
		}
		for _, value := range []any{"other", []string{"not comparable"}} {
			if p, _ := join(value); p == first {
				t.Errorf("the store %v shares the poller of another", value)
			}
		}
		leaveFirst()
		synctest.Wait()
		if first.life.Err() != nil {
			t.Error("the poller has ended before its last member")
		}
		leaveSecond()
		synctest.Wait()
		if next, _ := join("db"); first.life.Err() == nil || next == first {
			t.Error("the poller has outlived its last member")
		}
	})
}
