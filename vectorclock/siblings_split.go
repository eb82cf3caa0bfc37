package vectorclock

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
)

// SyncValues is like [Siblings.Sync], but also keeps both values if s and o hold
// different values for the same dot. That happens when a replica loses its state and
// writes again under its old actor name. Sync keeps one of the two on each side, so such
// replicas never converge, although [Siblings.Same] is true and their hashes agree.
//
// The function key identifies a value. It must return equal strings exactly for equal
// values, on every replica; the value's encoding is a good choice.
//
// SyncValues retires the reused dot, and gives each value a new dot whose actor name
// starts with "~" and is derived from the old dot and the key. Older values of the same
// actor get new dots too. All replicas derive the same dots, so they converge without
// duplicates, even if some of them only call Sync. A context that was read before the
// merge does not supersede the renamed values, and each adds one actor permanently.
//
// A reused dot can be detected only while both sides hold a value for it. If one side has
// seen that dot superseded, the other side's value is discarded, as by Sync. A replica
// that has lost its state should therefore still switch to a new name.
//
// SyncValues takes O(writers + values) time if no dot was reused, and calls key twice for
// each dot that both sides hold.
func (s *Siblings[V]) SyncValues(o *Siblings[V], key func(V) string) (changed bool) {
	var renamed Siblings[V]
	renamed.rename(s, o, key)
	renamed.rename(o, s, key)
	changed = s.Sync(o)
	return s.Sync(&renamed) || changed
}

// rename adds to s the values of from that need a new dot in a merge with other, and
// covers their old dots. A writer can cover only a prefix of its writes, so the values
// that are older than a reused dot are renamed with it.
func (s *Siblings[V]) rename(from, other *Siblings[V], key func(V) string) {
	add := func(w writer[V]) { s.Sync(&Siblings[V]{[]writer[V]{w}}) }
	rest := other.writers
	for _, w := range from.writers {
		for len(rest) > 0 && rest[0].actor < w.actor {
			rest = rest[1:]
		}
		if len(rest) == 0 || rest[0].actor != w.actor {
			continue
		}
		theirs, retired := rest[0], false
		for i, v := range w.values {
			dot := Dot{w.actor, w.count - uint64(i)}
			covered := dot.Count <= theirs.first()
			if covered && !other.hasRenamed(dot) {
				continue
			}
			// A dot that the other side has renamed may have a third value here.
			if !retired && (covered || dot.Count <= theirs.count && key(v) != key(theirs.values[theirs.count-dot.Count])) {
				retired = true
				add(writer[V]{actor: w.actor, count: dot.Count})
			}
			if retired {
				sum := sha256.Sum256([]byte(key(v)))
				add(writer[V]{fmt.Sprintf("%s%x", renamedPrefix(dot), sum[:16]), 1, []V{v}})
			}
		}
	}
}

// hasRenamed reports whether a value of the dot was given a new dot.
func (s *Siblings[V]) hasRenamed(d Dot) bool {
	if s.writers[len(s.writers)-1].actor < "~" {
		// Renamed actors start with "~", and the sorted writers have none. This saves hashing d.
		return false
	}
	prefix := renamedPrefix(d)
	i, _ := s.search(prefix)
	return i < len(s.writers) && strings.HasPrefix(s.writers[i].actor, prefix)
}

// renamedPrefix returns the start of the actor names for the values of a retired dot.
// The names are stored and exchanged, so they must never change.
func renamedPrefix(d Dot) string {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(d.Actor), d.Count))
	return fmt.Sprintf("~%x-", sum[:8])
}
