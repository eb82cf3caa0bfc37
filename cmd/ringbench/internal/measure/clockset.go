package measure

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// Parameters of the generated clocks, which result files record.
const (
	ClockCountMax = 1_000_000      // the largest count of an actor
	ClockSpan     = 24 * time.Hour // the range of the timestamps
)

// ClockEntriesMax is the largest number of entries of a clock that is timed.
const ClockEntriesMax = 100_000

const (
	// An operation cycles through several clocks, so that the branch predictor cannot
	// memorize one. Together they have at most turnEntries entries, so that they stay
	// in the caches, and there are at most turnsMax of them.
	turnEntries = 512
	turnsMax    = 64

	// loadMax is the most entries that are set individually, since each one copies
	// the actor list. Larger clocks are built by merging.
	loadMax = 16
)

// clockEnd is the upper bound of all timestamps: 2026-01-02T00:00:00Z, in Unix
// microseconds.
const clockEnd = 1_767_312_000_000_000

// A clockEntry is an actor and its entry.
type clockEntry struct {
	actor string
	vectorclock.Entry
}

// uuids returns n UUIDs of version 4 in lower case, in ascending order.
func uuids(n int, rng *rand.Rand) []string {
	out := make([]string, n)
	for i := range out {
		a, b := rng.Uint64(), rng.Uint64()
		out[i] = fmt.Sprintf("%08x-%04x-4%03x-%04x-%012x", uint32(a), uint16(a>>32), a>>52, 0x8000|b>>50, b&(1<<48-1))
	}
	slices.Sort(out)
	return out
}

// entriesOf returns an entry for each actor.
func entriesOf(actors []string, rng *rand.Rand) []clockEntry {
	span := ClockSpan.Microseconds()
	out := make([]clockEntry, len(actors))
	for i, actor := range actors {
		a, b := clockEnd-1-rng.Int64N(span), clockEnd-1-rng.Int64N(span)
		out[i] = clockEntry{actor, vectorclock.Entry{
			Count: 1 + rng.Uint64N(ClockCountMax), Inserted: min(a, b), Updated: max(a, b),
		}}
	}
	return out
}

// loaded returns a clock with the given entries.
func loaded(entries []clockEntry) (c vectorclock.Clock, err error) {
	if len(entries) > loadMax {
		half := len(entries) / 2
		if c, err = loaded(entries[:half]); err != nil {
			return c, err
		}
		rest, err := loaded(entries[half:])
		c.Merge(&rest)
		return c, err
	}
	for _, e := range entries {
		if _, err := c.Set(e.actor, e.Count, e.Updated, e.Inserted); err != nil {
			return c, err
		}
	}
	return c, nil
}

// A clockPair holds the encoded operands of the operations. All except others have
// the same actors.
type clockPair struct {
	own         string // the middle actor, which increments use
	mine        []byte
	newer       []byte // mine, with own incremented
	left, right []byte // mine, incremented at one third and two thirds of the actor list
	others      []byte // a clock of the same size with different actors
}

// clockPairs returns the operands for clocks of n entries. The number of pairs is a
// power of two, and all pairs share their actors. The result depends only on n and
// seed.
func clockPairs(n int, seed uint64) ([]clockPair, error) {
	rng := rand.New(rand.NewPCG(seed, uint64(n)))
	count := 1
	for count < turnsMax && 2*count*n <= turnEntries {
		count *= 2
	}
	actors := uuids(n, rng)
	pairs := make([]clockPair, count)
	for i := range pairs {
		p := &pairs[i]
		p.own = actors[n/2]
		mine, err := loaded(entriesOf(actors, rng))
		if err != nil {
			return nil, err
		}
		others, err := loaded(entriesOf(uuids(n, rng), rng))
		if err != nil {
			return nil, err
		}
		for _, c := range []struct {
			to    *[]byte
			clock *vectorclock.Clock
			event string // the actor to increment, or ""
		}{
			{&p.mine, &mine, ""}, {&p.others, &others, ""}, {&p.newer, &mine, p.own},
			{&p.left, &mine, actors[n/3]}, {&p.right, &mine, actors[2*n/3]},
		} {
			clock := c.clock.Clone()
			if c.event != "" {
				if _, err := clock.Increment(c.event, clockEnd); err != nil {
					return nil, err
				}
			}
			if *c.to, err = clock.MarshalBinary(); err != nil {
				return nil, err
			}
		}
	}
	return pairs, nil
}

// ClockDigest returns a digest of the clocks that seed generates, to check that two
// results measured the same clocks. It is independent of their encoding.
func ClockDigest(seed uint64) string {
	const n = 100
	rng := rand.New(rand.NewPCG(seed, n))
	h := sha256.New()
	for _, e := range entriesOf(uuids(n, rng), rng) {
		h.Write([]byte(e.actor))
		for _, v := range []uint64{e.Count, uint64(e.Inserted), uint64(e.Updated)} {
			h.Write(binary.LittleEndian.AppendUint64(nil, v))
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}
