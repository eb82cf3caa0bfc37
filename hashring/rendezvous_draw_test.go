package hashring

import (
	"math"
	"math/rand/v2"
	"testing"
)

// Both leastDrawGo and this CPU's implementation must match the definition, for every
// length to beyond rendezvousFew, with the winner at every index and a close second at a
// random one.
func TestLeastDraw(t *testing.T) {
	t.Log("AVX-512:", hasAVX512) // scripts/avx512.sh checks this line
	rnd := rand.New(rand.NewPCG(3, 4))
	check := func(draws []uint64) {
		t.Helper()
		// The seeds on both sides of the slice would win if they were read.
		hash, want := rnd.Uint64(), uint64(math.MaxUint64)
		seeds := []uint64{mixStart(hash)}
		for i, draw := range draws {
			seeds = append(seeds, mixStart(hash)^unmixFinish(draw))
			want = min(want, draw&^slotMask|uint64(i))
		}
		seeds = append(seeds, mixStart(hash))
		seeds = seeds[1 : len(seeds)-1]
		if got, pure := leastDraw(seeds, mixStart(hash)), leastDrawGo(seeds, mixStart(hash)); got != want || pure != want {
			t.Fatalf("%d seeds: got %#x, and %#x in pure Go, want %#x", len(draws), got, pure, want)
		}
	}
	random := func(n int) []uint64 {
		draws := make([]uint64, n)
		for i := range draws {
			draws[i] = rnd.Uint64()
		}
		return draws
	}
	for n := 1; n <= rendezvousFew+17; n++ {
		for winner := range n {
			// The second ties if it differs only in the slot bits, and is otherwise close.
			for _, differ := range []uint64{0, slotMask, 1<<33 - 1, 1<<34 - 1} {
				draws, low := random(n), rnd.Uint64()>>16
				draws[rnd.IntN(n)] = low ^ rnd.Uint64()&differ
				draws[winner] = low
				check(draws)
			}
		}
		draws := random(n)
		check(draws)
		for i := range draws {
			draws[i] = math.MaxUint64
		}
		check(draws)
	}
	draws := random(MaxNodes)
	draws[MaxNodes-9] = 1 << slotBits
	check(draws)
}

// unmixFinish is the inverse of mixFinish.
func unmixFinish(x uint64) uint64 {
	x = (x ^ x>>31 ^ x>>62) * 0x319642b2d24d8ec3
	return (x ^ x>>27 ^ x>>54) * 0x96de1b173f119089
}
