package vectorclock

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"unsafe"
)

// emptyCache evicts all rosters.
func emptyCache() {
	rosters.mu.Lock()
	defer rosters.mu.Unlock()
	for set := range cacheSets {
		rosters.emptyLocked(set)
	}
}

// checkCacheLimits fails the test if the cache has lost count of its size, or exceeds a limit.
func checkCacheLimits(t *testing.T) {
	t.Helper()
	var total, largest int64
	for set := range rosters.sets {
		for way := range rosters.sets[set] {
			size := rosters.sets[set][way].Load().bytes()
			total, largest = total+size, max(largest, size)
		}
	}
	if counted := rosters.bytes.Load(); counted != total || total > cacheBytes || largest > cachedRosterBytes {
		t.Fatalf("the cache holds %d bytes, counted as %d, and a roster of %d", total, counted, largest)
	}
}

// Clocks and siblings fill one cache from several goroutines. It must stay within its limit, and
// return only the names that it was asked for.
func TestCacheStaysWithinItsLimit(t *testing.T) {
	defer emptyCache()
	var all sync.WaitGroup
	for g := range 4 {
		all.Add(1)
		go func() {
			defer all.Done()
			rnd := rand.New(rand.NewPCG(uint64(g), 1))
			data, names := uuidClock(t, rnd, 100)
			for range 1500 {
				long := fmt.Sprint(rnd.IntN(3000)) + strings.Repeat("x", 1000)
				want := []string{long, "z" + long}
				if got := rosters.shareNames(want); !slices.Equal(got, want) {
					t.Errorf("got the names %.8q, want %.8q", got, want)
				}
				if c, err := new(Decoder).Decode(data); err != nil || !slices.Equal(c.actors().names, names) {
					t.Errorf("decoded other actors, or failed: %v", err)
				}
			}
		}()
	}
	all.Wait()
	checkCacheLimits(t)

	for i, n := range slices.Repeat([]int{1000, 1000, 2000}, 10) { // the third is too large
		rosters.add(uint64(i), &roster{names: slices.Repeat([]string{strings.Repeat("x", 36)}, n)})
		checkCacheLimits(t)
	}
}

// Names that never recur fill the cache. Those that recur must still be admitted.
func TestFullCacheAdmitsRecurringNames(t *testing.T) {
	defer emptyCache()
	for i := range 4 * cacheSets {
		names := []string{fmt.Sprint("once-", i)}
		rosters.add(rosters.hashNames(names), &roster{names: names})
	}

	names := []string{"recurring-1", "recurring-2"}
	for range 50 * admitOdds { // all fail with probability e^-50
		rosters.shareNames(names)
	}
	if a, b := rosters.shareNames(names), rosters.shareNames(names); &a[0] != &b[0] {
		t.Error("two keys with the same writers have a list each")
	}
	checkCacheLimits(t)
}

// Keys whose lists of writers differ must still share each name.
func TestDecodedSiblingsShareSingleNames(t *testing.T) {
	var codec SiblingsCodec[string]
	var encoded [][]byte
	for _, other := range []string{"x", "y"} {
		s := siblingsOf([]writer[string]{{actor: "common", count: 1}, {actor: other, count: 1}})
		data, _ := codec.Append(nil, &s)
		encoded = append(encoded, data)
	}

	emptyCache()
	var texts []*byte
	for _, data := range encoded {
		s, err := codec.Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, unsafe.StringData(s.names[0]))
	}
	if texts[0] != texts[1] {
		t.Error("two keys have a copy each of their common writer's name")
	}
}

// The decoder does not validate a cached name, so an invalid one must never be cached.
func TestInvalidNameIsRejectedEveryTime(t *testing.T) {
	emptyCache()
	var codec SiblingsCodec[string]
	for range 3 {
		if _, err := codec.Decode([]byte("S\x01\x01\x00\x01\xff\x01\x00")); err == nil || !strings.Contains(err.Error(), "not UTF-8") {
			t.Fatalf("got error %v, want one about UTF-8", err)
		}
	}
}
