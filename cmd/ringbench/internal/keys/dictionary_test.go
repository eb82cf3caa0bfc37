package keys

import (
	"fmt"
	"strings"
	"testing"
)

// The keys cross several pages and sizes of the hash table.
func TestDictionaryNumbersKeysInOrder(t *testing.T) {
	all := []string{"", strings.Repeat("p", pageBytes), "next", strings.Repeat("p", pageBytes+1)}
	for i := range 4 * minSlots {
		all = append(all, fmt.Sprintf("%0*d", i%300, i))
	}

	var d dictionary
	for range 2 {
		for want, key := range all {
			if i, known := d.find([]byte(key)); known {
				t.Fatalf("key %d is found as %d before it is added", want, i)
			}
			if got := d.add([]byte(key)); got != want {
				t.Fatalf("key %d is added as %d", want, got)
			}
		}
		for want, key := range all {
			if got, known := d.find([]byte(key)); !known || got != want || d.key(want) != key {
				t.Fatalf("key %d is found as %d, %v, and reads %.20q", want, got, known, d.key(want))
			}
		}
		d.reset()
	}
}

// Among ten million keys, thousands of pairs share their 32 bits of hash.
func TestDictionaryTellsEqualHashesApart(t *testing.T) {
	var d dictionary
	d.add([]byte("a"))
	d.insert(slot{hash: d.hash([]byte("b")), number: 1})
	if i, known := d.find([]byte("b")); known {
		t.Errorf("b is found as key %d, which only has the same hash", i)
	}
}
