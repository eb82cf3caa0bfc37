package witness_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/witness"
)

func TestRestored(t *testing.T) {
	mark := func(run, start, commit uint64) witness.Mark {
		return witness.Mark{Run: run, Start: start, Commit: commit}
	}
	seen := mark(1, 10, 20)
	tests := []struct {
		name string
		own  witness.Mark
		want bool
	}{
		{"the same run", mark(1, 10, 25), false},
		{"a restart", mark(2, 20, 21), false},
		{"a restart after unseen commits", mark(2, 30, 31), false},
		{"a backup that lacks one commit", mark(2, 19, 20), true},
		{"a backup whose run has overtaken the mark", mark(2, 15, 40), true},
		{"a backup from before the run", mark(2, 3, 4), true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			// The evidence must survive the disk's own messages, in either order.
			for _, marks := range [][]witness.Mark{{seen}, {seen, tt.own}, {tt.own, seen}} {
				table := make(witness.Table)
				for _, m := range marks {
					table.Merge(witness.Table{"disk": m})
				}
				if got := table.Restored("disk", tt.own); got != tt.want {
					t.Errorf("after %v, Restored = %v, want %v", marks, got, tt.want)
				}
			}
			if current := (witness.Table{"disk": seen}).Note("disk", tt.own); current == tt.want {
				t.Errorf("Note = %v, want %v", current, !tt.want)
			}
		})
	}
}
