package hashring_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The expected values come from other implementations of jump hash, so that
// programs that use them agree on shards.
func TestJumpMatchesOtherImplementations(t *testing.T) {
	tests := []struct {
		hash    uint64
		n, want int
	}{
		{1, 1, 0},
		{42, 57, 43},
		{0xDEAD10CC, 1, 0},
		{0xDEAD10CC, 666, 361},
		{256, 1024, 520},
	}
	for _, tt := range tests {
		j, err := hashring.NewJump(tt.n)
		if err != nil {
			t.Fatal(err)
		}
		if got := j.Locate(tt.hash); got != tt.want {
			t.Errorf("hash %#x is of %d of %d nodes, want %d", tt.hash, got, tt.n, tt.want)
		}
	}
}

func TestJumpMovesKeysToTheNewNodeOnly(t *testing.T) {
	for i := range uint64(2000) {
		hash, before := splitMix(20, i), 0
		for n := 2; n <= 70; n++ {
			j, err := hashring.NewJump(n)
			if err != nil {
				t.Fatal(err)
			}
			now := j.Locate(hash)
			if now != before && now != n-1 {
				t.Fatalf("hash %#x moved from node %d to %d when node %d joined", hash, before, now, n-1)
			}
			before = now
		}
	}
}

// Guava's Hashing.consistentHash divides by a fraction, where the paper multiplies by its
// inverse. The results must agree all the same.
func TestJumpMatchesGuava(t *testing.T) {
	for _, n := range []int{1, 11, 100, 100_001} {
		j := testenv.Must(hashring.NewJump(n))
		for i := range uint64(5000) {
			hash, want := splitMix(7, i), 0
			for state, next := hash, 0.0; next >= 0 && next < float64(n); {
				want, state = int(next), state*2862933555777941757+1
				next = float64(want+1) / (float64(int32(state>>33)+1) / (1 << 31))
			}
			if got := j.Locate(hash); got != want {
				t.Fatalf("%d nodes: Locate(%#x) = %d, want %d", n, hash, got, want)
			}
		}
	}
}
