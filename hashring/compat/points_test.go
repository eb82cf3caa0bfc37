package compat

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestKetamaRoundsInFloat32(t *testing.T) {
	short := []int{25, 47, 50, 55, 61, 71, 94, 100}
	for n := 1; n <= 100; n++ {
		want := 4 * 40
		if slices.Contains(short, n) {
			want = 4 * 39
		}
		if got := ketamaCounts(slices.Repeat([]server{{weight: 1}}, n))[0]; got != want {
			t.Errorf("each of %d equal servers has %d points, want %d", n, got, want)
		}
	}
}

func TestSplitNginx(t *testing.T) {
	for name, want := range map[string][2]string{
		"a:80":      {"a", "80"},
		"a80":       {"a80", ""},
		"80":        {"80", ""},
		"a:http":    {"a:http", ""},
		"[::1]":     {"[::1]", ""},
		"[::1]:080": {"[::1]", "080"},
		"unix:a:80": {"a:80", ""},
	} {
		if host, port := splitNginx(name); [2]string{host, port} != want {
			t.Errorf("splitNginx(%q) = %q, %q; want %q", name, host, port, want)
		}
	}
}

// The index must agree with a linear search, also at both ends of the circle, at the
// edges of buckets, and when all points share one bucket.
func TestCircleMatchesLinearSearch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 400 {
		draw := []func() uint64{
			r.Uint64,
			func() uint64 { return r.Uint64N(20) },
			func() uint64 { return math.MaxUint64 - r.Uint64N(20) },
			func() uint64 { return r.Uint64N(16) << 60 },
		}[round%4]
		points := make([]point, 1+r.IntN(40))
		for i := range points {
			points[i] = point{draw(), uint32(i)}
		}
		c, _ := newCircle(slices.Clone(points), false)
		for _, p := range points {
			for _, pos := range []uint64{0, p.pos - 1, p.pos, p.pos + 1, math.MaxUint64} {
				want := slices.MinFunc(points, func(a, b point) int { return cmp.Compare(a.pos-pos, b.pos-pos) })
				if got := c.owner(pos); got != want.server {
					t.Fatalf("owner(%#x) = %d, want %d; points: %x", pos, got, want.server, points)
				}
			}
		}
	}
}

func TestOneServerDoesNotTieWithItself(t *testing.T) {
	if _, ties := newCircle([]point{{5, 0}, {5, 0}, {9, 1}}, false); ties != 0 {
		t.Errorf("got %d ties, want 0", ties)
	}
}

func TestShardsWithEqualHashesTie(t *testing.T) {
	r, ties := newRendezvous([]server{{name: "a"}, {name: "a"}, {name: "a"}})
	if got := r.owner("key"); ties != 1 || got != 0 {
		t.Errorf("got %d ties and owner %d, want 1 tie and the first shard", ties, got)
	}
}
