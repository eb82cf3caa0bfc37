package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

func TestRestatesExit(t *testing.T) {
	tests := []struct {
		name      string
		op        placement.Op
		collected int // of the two operations that it supersedes
		want      bool
	}{
		{"a forgotten node evicts itself", placement.Op{Reason: placement.Evicted, By: "me"}, 2, true},
		{"it had returned since", placement.Op{Reason: placement.Evicted, By: "me"}, 1, false},
		{"it was never forgotten", placement.Op{Reason: placement.Evicted, By: "me"}, 0, false},
		{"another node evicts it", placement.Op{Reason: placement.Evicted, By: "you"}, 2, false},
		{"it leaves", placement.Op{Reason: placement.Left, By: "me"}, 2, true},
		{"it leaves a ring that remembers it", placement.Op{Reason: placement.Left, By: "me"}, 1, false},
		{"an operator removes it", placement.Op{Reason: placement.Removed, By: "me"}, 2, false},
		{"it joins again", placement.Op{Reason: placement.Met, By: "me"}, 2, false},
	}
	for _, tt := range tests {
		w := &written{key: "me", index: 2, op: tt.op, before: set{0b11}}
		l := newLedger()
		l.byKey["me"] = []*written{{index: 0}, {index: 1}, w}
		collected := func(o *written) bool { return o.index < tt.collected }
		if got := l.restatesExit(w, collected); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestLostFork(t *testing.T) {
	// The node me evicts you, and you evict me. Each row changes one fact.
	type fork struct {
		mine, yours  *written
		joined, left *written
		prevailed    bool
		collected    bool
		entries      map[*written]*placement.Entry
	}
	tests := []struct {
		name   string
		change func(f *fork)
		want   bool
	}{
		{"the other side has won", func(f *fork) {}, true},
		{"it has not", func(f *fork) { f.prevailed = false }, false},
		{"an operator's removal", func(f *fork) { f.mine.op.Reason = placement.Removed }, false},
		{"the author has left", func(f *fork) { f.yours.op.Reason = placement.Left }, false},
		{"it has evicted itself", func(f *fork) { f.yours.op.By = "me" }, false},
		{"it was evicted earlier", func(f *fork) { f.mine.author.table.Set(f.entries[f.yours]) }, false},
		{"it has collected its eviction", func(f *fork) { f.collected = true }, true},
		{"a leave", func(f *fork) { f.mine = f.left }, false},
		{"a leave of a node that the winner has forgotten", func(f *fork) { f.mine, f.collected = f.left, true }, false},
		{"a join through it", func(f *fork) { f.mine = f.joined }, false},
		{"an eviction by a node that joined the winning side", func(f *fork) {
			f.mine.author.node, f.joined.via.node = "new", "you"
			f.mine.author.table.Set(f.entries[f.joined])
		}, false},
		{"an eviction by the node that joined through it", func(f *fork) {
			f.mine.author.node = "new"
			f.mine.author.table.Set(f.entries[f.joined])
		}, true},
		{"the other side knew of that join", func(f *fork) {
			f.mine.author.node = "new"
			f.mine.author.table.Set(f.entries[f.joined])
			f.yours.author.table.Set(f.entries[f.joined])
		}, false},
		{"it was evicted later", func(f *fork) { f.yours.author.table.Set(f.entries[f.mine]) }, false},
		{"it was evicted from another ring", func(f *fork) { f.yours.before = nil }, false},
	}
	for _, tt := range tests {
		l := newLedger()
		f := &fork{prevailed: true, entries: make(map[*written]*placement.Entry)}
		rng := rand.New(rand.NewPCG(1, 2))
		write := func(old *placement.Entry, key string, op placement.Op) *written {
			author := placement.NewAuthor(rng)
			e := author.Write(time.Unix(1e9, 0), old, key, op)
			fresh, _, _ := l.note(e, 0, 0, true)
			f.entries[fresh[0]] = e
			fresh[0].author = alone(op.By)
			return fresh[0]
		}
		joined := f.entries[write(nil, "me", placement.Op{Reason: placement.Met, By: "me"})]
		f.yours = write(joined, "me", placement.Op{Reason: placement.Evicted, By: "you"})
		f.mine = write(nil, "you", placement.Op{Reason: placement.Evicted, By: "me"})
		f.mine.author.table.Set(joined)
		f.joined = write(nil, "new", placement.Op{Reason: placement.Met, By: "new"})
		f.joined.via = f.mine.author
		f.left = write(joined, "me", placement.Op{Reason: placement.Left, By: "me"})
		f.left.author = f.mine.author
		tt.change(f)
		winner := alone("you")
		if f.collected {
			winner.epoch = &message.Epoch{Tombs: []*placement.Entry{f.entries[f.yours]}}
		} else if f.prevailed {
			winner.table.Set(f.entries[f.yours])
		}
		r := &Run{ledger: l}
		if got := r.lostFork(f.mine, winner); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
