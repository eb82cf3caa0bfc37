package core_test

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// Without ForgetAfter, IDs are never forgotten, so the table can fill up. A Crowded event
// must warn of that, and further IDs must be rejected with ErrFull.
func TestIDLimit(t *testing.T) {
	w := newWorld(t, core.Config{MaxEntries: 8}, "a", "b", "c")
	if err := w.meet("a", "b"); err != nil {
		t.Fatal(err)
	}
	many := ghosts("g", 3) // two more entries hold the ring's ID and settings
	if d := w.command("a", func(m *member, out *effect.Output) message.Ticket { return m.Insert(w.now, many[:1], out) }); d.Err != nil {
		t.Fatal(d.Err)
	}
	if n := w.count("b", effect.Crowded, ""); n != 0 {
		t.Errorf("got %d Crowded events with three IDs free, want none", n)
	}
	w.command("a", func(m *member, out *effect.Output) message.Ticket { return m.Insert(w.now, many[1:], out) })
	w.run(time.Second)
	if n := w.count("b", effect.Crowded, ""); n != 1 {
		t.Errorf("%d alarms when three quarters are taken, want one", n)
	}
	if err := w.insert("b", "h", 1); err != nil {
		t.Errorf("the last id is refused: %v", err)
	}
	if err := w.insert("b", "i", 1); !errors.Is(err, effect.ErrFull) {
		t.Errorf("insert into a full ring: %v", err)
	}
	w.run(time.Second)
	if err := w.meet("c", "a"); !errors.Is(err, effect.ErrFull) {
		t.Errorf("meet a full ring: %v", err)
	}
	w.wantRule("Meet/full")
}

// A node's record of its former rings must not grow each time it joins and leaves.
func TestRepeatedLeavesDoNotGrowState(t *testing.T) {
	w := newWorld(t, core.Config{Durable: true}, "a", "b")
	past := func() int { return len(w.nodes["a"].disk.Past.RingIDs) }
	first := 0
	for i := range 20 {
		if err := w.meet("a", "b"); err != nil {
			t.Fatal(err)
		}
		if d := w.command("a", func(m *member, out *effect.Output) message.Ticket { return m.Leave(w.now, out) }); d.Err != nil {
			t.Fatal(d.Err)
		}
		w.run(5 * time.Second)
		if i == 0 {
			first = past()
		}
	}
	if n := past(); n != first || n == 0 {
		t.Errorf("the node remembers %d ring IDs after 20 leaves, and %d after the first", n, first)
	}
}
