package placement

import (
	"crypto/ed25519"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// An Author writes operations. A process needs a new one at every start and every
// reset: an author that went on after it lost what it had written would write two
// operations under one dot, and members that hold different ones could not tell.
type Author struct {
	Actor string // a random UUID: the author's name in dots
	Count uint64 // operations that it wrote
	last  uint64 // latest hybrid time that it wrote or observed
	rng   *rand.Rand

	Key ed25519.PrivateKey // signs what needs an operator; empty: nothing is signed
}

// NewAuthor returns an author with a name of its own. It keeps rng, in case that it needs
// another one.
func NewAuthor(rng *rand.Rand) Author { return Author{Actor: newActor(rng), rng: rng} }

func newActor(rng *rand.Rand) string {
	var id [16]byte
	for i := range id {
		id[i] = byte(rng.Uint32())
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // version 4: random
	text := hex.EncodeToString(id[:])
	return text[:8] + "-" + text[8:12] + "-" + text[12:16] + "-" + text[16:20] + "-" + text[20:]
}

// Write returns the entry of an id after an operation that comes in place of all
// that e knows. The entry e may be nil. Write sets op.At: the time now, or just
// after the latest that was observed if a clock is ahead.
func (a *Author) Write(now time.Time, e *Entry, id string, op Op) *Entry {
	a.Observe(e.Decided())
	a.last = max(after(a.last), hybrid(now))
	op.At = a.last
	// What this replaces may have replaced what an operator decided, and be all that tells how
	// late that was. Others may have claimed any time for it: no more than a day is believed.
	if latest := e.Latest(); op.free(id) || len(a.Key) > 0 && latest <= hybrid(now.Add(24*time.Hour)) {
		op.At = max(op.At, after(latest))
	}

	context := e.Context()
	a.Count = max(a.Count, context.Count(a.Actor))
	if a.Count >= vectorclock.MaxCount { // somebody claims that it wrote so many
		a.Actor, a.Count = newActor(a.rng), 0
	}
	_, err := context.Witness(vectorclock.Dot{Actor: a.Actor, Count: a.Count}, 0)
	if err != nil {
		panic(fmt.Errorf("placement: Author was not created by NewAuthor: %w", err))
	}
	var ops vectorclock.Siblings[Op]
	if e != nil {
		ops = e.ops.Clone()
	}
	op = op.normal(id).sign(a.Key, id, vectorclock.Dot{Actor: a.Actor, Count: a.Count + 1})
	dot, err := ops.Put(context, a.Actor, op)
	if err != nil {
		panic(fmt.Errorf("placement: invalid Author counter: %w", err))
	}
	a.Count = dot.Count
	return newEntry(id, ops)
}

// Observe notes the time of an operation, so that those that the author writes
// from now on are later.
func (a *Author) Observe(at uint64) { a.last = max(a.last, at) }

// Last returns the latest time that the author wrote or observed. The author that
// follows it observes that.
func (a *Author) Last() uint64 { return a.last }

const counterBits = 16

// hybrid returns the first hybrid time of a millisecond.
func hybrid(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 0)) << counterBits }

// after returns the next hybrid time, and the last one for that.
func after(at uint64) uint64 { return max(at, at+1) }

// Time returns the millisecond of a hybrid time.
func Time(at uint64) time.Time { return time.UnixMilli(int64(at >> counterBits)) }
