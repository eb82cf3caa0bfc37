package nodehost

import "testing"

// The measured time is that of the last node to observe a change.
func TestBookReportsTheLastObservation(t *testing.T) {
	b := newBook(3)
	if _, ok := b.everybody([]int{0, 1}, 1); ok {
		t.Error("all see one other before anybody saw anything")
	}
	b.saw(0, 1, true)
	if _, ok := b.everybody([]int{0, 1}, 1); ok {
		t.Error("all see one other, though the second sees nobody")
	}
	b.saw(1, 0, true)
	at, ok := b.everybody([]int{0, 1}, 1)
	if !ok || at != b.seen[1][0].at {
		t.Errorf("all see one other since %d (%v), want %d, when the second did", at, ok, b.seen[1][0].at)
	}
	b.saw(1, 0, true) // a repeated observation changes nothing
	if again, _ := b.everybody([]int{0, 1}, 1); again != at {
		t.Errorf("a repeated observation moved the time from %d to %d", at, again)
	}
}

func TestBookCountsFalls(t *testing.T) {
	b := newBook(3)
	if _, ok := b.agreed([]int{0, 1, 2}, 2, false); !ok {
		t.Error("a node that nobody has heard of is seen")
	}
	b.saw(0, 2, true)
	b.saw(1, 2, true)
	b.saw(1, 2, false)
	if _, ok := b.agreed([]int{0, 1, 2}, 2, false); ok {
		t.Error("nobody sees the last node, though the first does")
	}
	b.saw(0, 2, false)
	at, ok := b.agreed([]int{0, 1, 2}, 2, false)
	if !ok || at != b.seen[0][2].at {
		t.Errorf("gone for all since %d (%v), want %d", at, ok, b.seen[0][2].at)
	}
	if len(b.falls) != 2 || b.falls[0].By != 1 || b.falls[1].By != 0 || b.falls[0].About != 2 {
		t.Errorf("falls are %+v, want that 1 and 0 lost 2", b.falls)
	}
	b.saw(0, 9, true) // an index beyond the size is ignored
}
