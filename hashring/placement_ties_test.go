package hashring_test

import (
	"math"
	"math/bits"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/zeebo/xxh3"
)

// unmix undoes splitMixFinish.
func unmix(x uint64) uint64 {
	x = (x ^ x>>31 ^ x>>62) * inverse(0x94d049bb133111eb)
	x = (x ^ x>>27 ^ x>>54) * inverse(0xbf58476d1ce4e5b9)
	return x ^ x>>30 ^ x>>60
}

// inverse returns the multiplicative inverse of an odd number modulo 2^64.
func inverse(odd uint64) uint64 {
	x := odd // correct in three bits; each step doubles that
	for range 5 {
		x *= 2 - odd*x
	}
	return x
}

// A point exactly at a probe is the nearest, and the first of two equally near
// probes wins. Neither happens by chance, so the test constructs such hashes.
func TestMultiProbeDecidesTies(t *testing.T) {
	nodes := placementNodes(20)
	m, err := hashring.NewMultiProbe(nodes, 2)
	if err != nil {
		t.Fatal(err)
	}
	ref := newReferenceMultiProbe(nodes, 2)
	first, second := splitMix(0, 0)|1, splitMix(0, 1)|1
	even := bits.TrailingZeros64(first - second)
	check := func(what string, mixed uint64) {
		t.Helper()
		hash := unmix(mixed)
		if got, want := m.Locate(hash), ref.locate(hash); got != want {
			t.Errorf("%s: hash %#x is on node %d, want %d", what, hash, got, want)
		}
	}
	for _, a := range ref.points {
		check("a point at the first probe", a[0]*inverse(first))
		check("a point at the second probe", a[0]*inverse(second))
		for _, b := range ref.points {
			if apart := a[0] - b[0]; apart != 0 && bits.TrailingZeros64(apart) >= even {
				check("two points at one distance", apart>>even*inverse((first-second)>>even))
			}
		}
	}
}

// These two IDs, found by search, share a point. It must belong to the lesser ID.
func TestMultiProbeSharedPoint(t *testing.T) {
	const greater, lesser, apart = "n2698138", "n16002343", 44_701
	point := splitMix(xxh3.HashString(greater), 0)
	if point != splitMix(xxh3.HashString(lesser), apart) {
		t.Fatal("they share no point")
	}
	m, err := hashring.NewMultiProbe([]hashring.Node{{ID: greater}, {ID: lesser, Weight: apart + 1}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if got := m.Locate(unmix(point * inverse(splitMix(0, 0)|1))); got != 1 {
		t.Errorf("the point belongs to node %d, want 1", got)
	}
}

// These two IDs, found by search, tie for hash 1, and the third has a worse score.
// The lesser ID must win, with equal and with unequal weights.
func TestRendezvousTiesGoToTheLesserID(t *testing.T) {
	for _, weight := range []int{1, 2} {
		nodes := []hashring.Node{{ID: "n915896", Weight: weight}, {ID: "other"}, {ID: "n2921440", Weight: weight}}
		r, err := hashring.NewRendezvous(nodes)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Locate(1); got != 2 {
			t.Errorf("weight %d: hash 1 is of node %d, want 2", weight, got)
		}
	}
}

// A MultiProbe takes up to 34 bytes per point, and about as much again while it is
// built. The rest of the limit allows for allocations by the runtime.
func TestMultiProbeIsSmall(t *testing.T) {
	const points = 1000
	got := testenv.Allocated(func() {
		if _, err := hashring.NewMultiProbe([]hashring.Node{{ID: "a", Weight: points}}, 0); err != nil {
			t.Fatal(err)
		}
	})
	if got > 200*points {
		t.Errorf("%d points take %d bytes", points, got)
	}
}

// A lookup skips the nodes whose draw exceeds a bound derived from the first score.
// For scores near 1, that bound no longer fits in 64 bits.
func TestRendezvousScoresAboutOne(t *testing.T) {
	nodes := []hashring.Node{{ID: "heavy", Weight: 2}, {ID: "light", Weight: 1}}
	r, err := hashring.NewRendezvous(nodes)
	if err != nil {
		t.Fatal(err)
	}
	seed := splitMixFinish(xxh3.HashString("heavy"))
	least, most := uint64((1-math.Exp(-2*0.999))*0x1p64), uint64((1-math.Exp(-2*1.001))*0x1p64)
	for i := range uint64(300_000) {
		hash := splitMix(34, i)
		if draw := splitMixFinish(hash ^ seed); draw < least || draw > most {
			continue
		}
		if got, want := r.Locate(hash), referenceRendezvous(nodes, hash); got != want {
			t.Errorf("hash %#x is on node %d, want %d", hash, got, want)
		}
	}
}
