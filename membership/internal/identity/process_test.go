package identity

import "testing"

func TestOutranks(t *testing.T) {
	const admitted = 10
	tests := []struct {
		name      string
		p, holder Process
		want      bool
	}{
		{"a newcomer, even with a slow clock", Process{1, false}, Process{2, true}, false},
		{"a member against a standalone node", Process{2, true}, Process{1, false}, true},
		{"the earlier of two members", Process{1, true}, Process{2, true}, true},
		{"the later of two members", Process{2, true}, Process{1, true}, false},
		{"the earlier of two standalone nodes", Process{1, false}, Process{2, false}, true},
		{"an evicted process against its replacement", Process{1, true}, Process{admitted, true}, false},
		{"a replacement against the evicted process", Process{admitted, true}, Process{1, true}, true},
		{"a duplicate of the replacement", Process{admitted + 1, true}, Process{admitted, true}, false},
		{"a replacement against an earlier release", Process{admitted, true}, Process{0, true}, false},
		{"equal times", Process{1, true}, Process{1, true}, false},
		{"an earlier release", Process{0, true}, Process{2, false}, false},
		{"against an earlier release", Process{1, true}, Process{0, true}, false},
	}
	for _, tt := range tests {
		if got := tt.p.Outranks(tt.holder, admitted); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestProcessFollowsTheClaim(t *testing.T) {
	for n := range claimIDsMax + 2 {
		claim := Claim{name: 1, ids: make([]uint64, n)}.Encode()
		for born, app := range map[uint64][]byte{0: claim, 7: AppendBorn(claim, 7)} {
			if got, ok := ParseProcess(app); !ok || got != (Process{born, n > 0}) {
				t.Errorf("with %d ring IDs and the time %d: got %+v, %t", n, born, got, ok)
			}
		}
	}
}
