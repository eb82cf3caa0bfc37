package sim

import (
	"testing"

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
		{"it leaves", placement.Op{Reason: placement.Left, By: "me"}, 2, false},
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
