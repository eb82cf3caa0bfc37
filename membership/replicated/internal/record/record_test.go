package record_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/clusterluck/clusterluck/membership/replicated/internal/record"
)

func merged(t *testing.T, records ...[]byte) []byte {
	var r record.Record
	for _, data := range records {
		if err := r.Merge(data); err != nil {
			t.Fatal(err)
		}
	}
	return r.Encode()
}

// draw returns a record over few actors and counts, so that two often collide. A dot determines its value.
func draw(rng *rand.Rand) []byte {
	var r record.Record
	for nonce := range uint64(3) {
		c := record.Cell{Actor: record.Actor{Nonce: nonce}, Count: rng.Uint64N(3), Stamp: rng.Uint64N(3)}
		if rng.IntN(2) == 0 {
			c.Value, c.Deadline = make([]byte, c.Count), 1000*c.Count
			if c.Deadline != 0 { // extensions have moved it
				c.Deadline += rng.Uint64N(3)
				c.Confirmed = (c.Deadline - 1 - rng.Uint64N(3)) * rng.Uint64N(2)
			}
		}
		if rng.IntN(3) > 0 {
			r = append(r, c)
		}
	}
	return r.Encode()
}

// Merge must be a join, or replicas that get the same writes in different orders would disagree permanently.
func TestMergeIsAJoin(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		a, b, c := draw(rng), draw(rng), draw(rng)
		switch {
		case !bytes.Equal(merged(t, a, a), a):
			t.Fatalf("not idempotent: %x", a)
		case !bytes.Equal(merged(t, a, b), merged(t, b, a)):
			t.Fatalf("not commutative: %x, %x", a, b)
		case !bytes.Equal(merged(t, merged(t, a, b), c), merged(t, a, merged(t, b, c))):
			t.Fatalf("not associative: %x, %x, %x", a, b, c)
		}
	}
}

// FuzzMerge checks that the parser accepts only the canonical encoding. Replicas compare records by their hashes.
func FuzzMerge(f *testing.F) {
	const cell = "\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x01\x02\x05milk"
	f.Add([]byte(cell))
	f.Add([]byte(cell + cell))                      // an actor twice
	f.Add([]byte(cell[:len(cell)-1]))               // a length that lies
	f.Add([]byte(cell[:8] + "\x80\x00" + cell[9:])) // a padded number
	f.Add([]byte(cell[:12] + "\x00"))               // a tombstone
	f.Add(record.Record{{Value: []byte("milk"), Deadline: 1}}.Encode())
	f.Add(record.Record{{Value: []byte("milk"), Deadline: 2, Confirmed: 1}}.Encode())
	f.Add(record.Record{{Value: []byte("milk"), Deadline: 2, Confirmed: 2}}.Encode()) // a second form of one deadline

	f.Fuzz(func(t *testing.T, data []byte) {
		var r record.Record
		if err := r.Merge(data); err != nil {
			if len(r) > 0 {
				t.Fatalf("the error left %v", r)
			}
			return
		}
		if again := r.Encode(); !bytes.Equal(again, data) {
			t.Fatalf("encoded as %x", again)
		}
		for i := 1; i < len(r); i++ {
			if r[i].Actor == r[i-1].Actor {
				t.Fatalf("an actor has two cells: %v", r)
			}
		}
	})
}

// The slots of one key would otherwise grow without limit, and so would the search for a free one.
func TestPoolForgetsAbandonedSlots(t *testing.T) {
	pool, used := record.NewPool(1), make(map[record.Actor]bool)
	early := pool.Reserve("k")
	for i := range 3000 {
		d := pool.Reserve("k")
		if used[d.Actor] || d.Actor.Slot > 2000 {
			t.Fatalf("write %d has the actor %v", i, d.Actor)
		}
		used[d.Actor] = true
		pool.Abandon(d)
		if i == 2000 {
			pool.Release("k", early) // its slot now belongs to an actor that was abandoned
		}
	}
}
