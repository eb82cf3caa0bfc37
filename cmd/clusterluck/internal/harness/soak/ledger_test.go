package soak

import "testing"

// An increment that was applied but not acknowledged must not mask a lost one.
func TestLedgerDetectsEachLostIncrement(t *testing.T) {
	const first = 1 << 56
	tests := []struct {
		name           string
		has            []uint64 // the stored tokens: 0 and 1 were acknowledged, 2 unanswered, and 3 refused
		lost, invented uint64
	}{
		{"all", []uint64{0, 1, 2}, 0, 0},
		{"all that it must", []uint64{1, 0}, 0, 0},
		{"as many as it must, and not the same", []uint64{0, 2}, 1, 0},
		{"one twice in place of another", []uint64{0, 0}, 1, 1},
		{"one that was refused", []uint64{0, 1, 3}, 0, 1},
		{"one of another node", []uint64{0, 1, 1 << 56}, 0, 1},
		{"none", nil, 2, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := ledger{first: first}
			for _, o := range []outcome{acknowledged, acknowledged, unanswered, refused} {
				l.close(l.open(), o)
			}
			has := make([]uint64, len(tt.has))
			for i, n := range tt.has {
				has[i] = first + n
			}
			if lost, invented := l.audit(has); lost != tt.lost || invented != tt.invented {
				t.Errorf("%d lost, %d invented, want %d and %d", lost, invented, tt.lost, tt.invented)
			}
		})
	}
}
