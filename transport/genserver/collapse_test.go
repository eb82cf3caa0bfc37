package genserver

import "testing"

func TestCollapse(t *testing.T) {
	tests := []struct {
		name         string
		lost, spared int // runs of each round
		want         int // the round of the verdict; 0 if there is none
	}{
		{"every run is lost", 1, 0, 95},
		{"two of three are", 2, 1, 94},
		{"half are", 1, 1, 0},
		{"a few are", 1, 9, 0},
	}
	for _, tt := range tests {
		var c collapse
		got := 0
		for round := 1; round <= 1000 && got == 0; round++ {
			for range tt.lost {
				c.noteRun()
				if c.noteLoss() {
					got = round
				}
			}
			for range tt.spared {
				c.noteRun()
			}
		}
		if got != tt.want {
			t.Errorf("%s: the verdict came in round %d, want %d", tt.name, got, tt.want)
		}
	}
}
