package compat

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/cespare/xxhash/v2"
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

// The searches for the first shards must agree with a sort of all, also if shards have equal hashes.
func TestGoRedisWalkMatchesASort(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 8))
	for round := range 500 {
		servers := make([]server, 1+rnd.IntN(12))
		for i := range servers {
			servers[i].name = strconv.Itoa(rnd.IntN(40))
		}
		r, ties := newRendezvous(servers)
		key := strconv.Itoa(round) // a key that is a shard's name gives it the score 0

		score := func(i uint32) uint64 {
			return xorshift(xxhash.Sum64String(key)^xxhash.Sum64String(servers[i].name)) * multiplier
		}
		var got, want []uint32
		for i := range servers {
			want = append(want, uint32(i))
		}
		slices.SortStableFunc(want, func(i, j uint32) int { return cmp.Compare(score(j), score(i)) })

		r.walk(key, ties > 0, func(shard uint32) bool {
			if !slices.Contains(got, shard) {
				got = append(got, shard)
			}
			return true
		})
		if !slices.Equal(got, want) {
			t.Fatalf("key %q, shards %v: got the order %v, want %v", key, servers, got, want)
		}
	}
}
