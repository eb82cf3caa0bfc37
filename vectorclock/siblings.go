package vectorclock

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Siblings is a multi-value register, a CRDT that holds all concurrently written values
// of one key together with their causal history. A value is discarded only when a later
// write supersedes it. The zero value is empty and ready to use.
//
// It is implemented as a compact dotted version vector set (Almeida, Preguica et al.,
// "Scalable and Accurate Causality Tracking for Eventually Consistent Stores", 2014). A
// writer is an actor that appears in the history.
//
// Siblings is safe for concurrent reads, but a write requires exclusive access. Values
// are shared with clones and must not be modified.
//
// # Deleting a key
//
// To delete a key, [Siblings.Put] a tombstone, a value that your program treats as absent,
// and keep the Siblings. To recreate the key, Put the new value with the context of the
// tombstone.
//
// Do not replace the Siblings with an empty one and then write under the same actor name.
// The actor's count would restart at 1, so a replica that still has the tombstone would
// treat the new value as superseded, and [Siblings.Sync] would discard it.
//
// To reclaim the space, drop the Siblings only after every replica has the tombstone, or
// the deleted value can return. Whenever a replica writes to a key for which it has no
// state, it must use an actor name that it has never used for that key, such as its ID
// plus a persistent counter. A late tombstone is then a sibling of the new value, and
// readers can ignore it.
type Siblings[V any] struct {
	writers []writer[V] // ascending by actor
}

// A writer holds the known writes of one actor. Their number is count, and values holds
// the latest ones that have not been superseded, newest first.
type writer[V any] struct {
	actor  string
	count  uint64
	values []V
}

// Put records value as the next write by actor, and returns the dot of that write. The
// write supersedes the values that context covers; concurrent values remain as
// siblings. Pass the [Siblings.Context] from an earlier read, or nil if
// nothing was read. For a client that writes again without reading, use
// [Siblings.PutAck].
//
// Put takes O(writers + the actor's values) time. The error wraps [ErrActor] or
// [ErrCount], and s is unchanged on error.
//
// An actor name must be used by only one replica at a time, and a replica that has lost
// its state must switch to a new name. Otherwise two different writes can get the same
// dot, and the replicas diverge without noticing, unless they merge with
// [Siblings.SyncValues].
func (s *Siblings[V]) Put(context *Clock, actor string, value V) (Dot, error) {
	if context == nil {
		context = new(Clock)
	}
	if err := checkActor(actor); err != nil {
		return Dot{}, fmt.Errorf("vectorclock: %w", err)
	}
	if err := checkFloor(actor, max(s.count(actor), context.Count(actor))); err != nil {
		return Dot{}, fmt.Errorf("vectorclock: %w", err)
	}
	s.discard(context)
	i, ok := s.search(actor)
	if !ok {
		s.writers = slices.Insert(s.writers, i, writer[V]{actor: actor}) // discard copied the slice, so no clone shares it
	}
	w := &s.writers[i]
	w.count++
	w.values = append([]V{value}, w.values...)
	return Dot{actor, w.count}, nil
}

// discard removes the values that context covers, and raises each writer's count to its
// count in context. It always replaces s.writers with a new slice.
func (s *Siblings[V]) discard(context *Clock) {
	kept := make([]writer[V], 0, len(s.writers)+context.Len())
	i := 0
	for actor, e := range context.All() {
		for i < len(s.writers) && s.writers[i].actor < actor {
			kept = append(kept, s.writers[i])
			i++
		}
		if i < len(s.writers) && s.writers[i].actor == actor {
			kept = append(kept, s.writers[i].without(e.Count))
			i++
		} else if e.Count > 0 {
			kept = append(kept, writer[V]{actor: actor, count: e.Count})
		}
	}
	s.writers = append(kept, s.writers[i:]...)
}

// without returns w with its writes 1 to covered superseded.
func (w writer[V]) without(covered uint64) writer[V] {
	if covered >= w.count {
		return writer[V]{w.actor, covered, nil}
	}
	if left := w.count - covered; uint64(len(w.values)) > left {
		w.values = w.values[:left:left]
	}
	return w
}

// first returns the number of the writer's superseded writes, which precede its values.
func (w writer[V]) first() uint64 { return w.count - uint64(len(w.values)) }

// merge combines two replicas' records of one actor. It keeps the values that neither
// record has superseded.
func (w writer[V]) merge(o writer[V]) writer[V] {
	if w.count < o.count {
		w, o = o, w
	}
	return w.without(o.first())
}

// Sync merges o into s, and reports whether s changed. It keeps every value of either
// side, unless one side has seen a write that supersedes it. Sync is commutative,
// associative and idempotent. It takes O(writers) time, and does not allocate if s is
// unchanged.
func (s *Siblings[V]) Sync(o *Siblings[V]) (changed bool) {
	if !s.behind(o) {
		return false
	}
	merged := make([]writer[V], 0, len(s.writers)+len(o.writers))
	a, b := s.writers, o.writers
	for len(a) > 0 || len(b) > 0 {
		switch order := compareFirst(a, b); {
		case order < 0:
			merged, a = append(merged, a[0]), a[1:]
		case order > 0:
			merged, b = append(merged, b[0]), b[1:]
		default:
			merged, a, b = append(merged, a[0].merge(b[0])), a[1:], b[1:]
		}
	}
	s.writers = merged
	return true
}

func compareFirst[V any](a, b []writer[V]) int {
	switch {
	case len(a) == 0:
		return 1
	case len(b) == 0:
		return -1
	}
	return strings.Compare(a[0].actor, b[0].actor)
}

// behind reports whether o has seen a write that s has not, or has superseded a write
// that s has not.
func (s *Siblings[V]) behind(o *Siblings[V]) bool {
	a := s.writers
	for _, w := range o.writers {
		for len(a) > 0 && a[0].actor < w.actor {
			a = a[1:]
		}
		if len(a) == 0 || a[0].actor != w.actor || a[0].count < w.count || a[0].first() < w.first() {
			return true
		}
	}
	return false
}

func (s *Siblings[V]) search(actor string) (int, bool) {
	return slices.BinarySearchFunc(s.writers, actor, func(w writer[V], actor string) int { return cmp.Compare(w.actor, actor) })
}

func (s *Siblings[V]) count(actor string) uint64 {
	if i, ok := s.search(actor); ok {
		return s.writers[i].count
	}
	return 0
}

// Len returns the number of values. More than one value means that there were
// concurrent writes.
func (s *Siblings[V]) Len() int {
	n := 0
	for _, w := range s.writers {
		n += len(w.values)
	}
	return n
}

// Values returns an iterator over the values and the dots of their writes. They are
// sorted by actor, and each actor's values are yielded newest first.
func (s *Siblings[V]) Values() iter.Seq2[Dot, V] {
	return func(yield func(Dot, V) bool) {
		for _, w := range s.writers {
			for i, v := range w.values {
				if !yield(Dot{w.actor, w.count - uint64(i)}, v) {
					return
				}
			}
		}
	}
}

// Context returns the causal context of s: a clock that covers every write that s has
// seen. A [Siblings.Put] with this context supersedes the current values, but not
// values that arrive later. The clock's timestamps are zero.
func (s *Siblings[V]) Context() Clock {
	b := newBody(noActors, 0, len(s.writers))
	names := make([]string, len(s.writers))
	for i, w := range s.writers {
		names[i] = w.actor
		b.append(Entry{Count: w.count})
	}
	b.actors = rosterOf(names, noActors)
	return Clock{b: b}
}

// Forget removes retired actors from s, and so from its context, and returns the number of
// entries that it removed. An actor is retired if it will never write again. The lanes of
// [Siblings.PutAck] retire with their actor, and are not passed to retired.
//
// The argument stable must be a state that every replica has merged, such as a clone from
// a time when all replicas were the [Siblings.Same]. Forget removes an actor only if stable
// has seen all of its writes superseded, so it never removes a value. An older state that
// is merged later, such as a backup, can return superseded values as siblings.
//
// A replica or context that still has an entry restores it, which is harmless, so call
// Forget after each Put and Sync. It takes O(writers * log(writers)) time.
func (s *Siblings[V]) Forget(stable *Siblings[V], retired func(actor string) bool) int {
	kept := make([]writer[V], 0, len(s.writers)) // clones share s.writers
	for _, w := range s.writers {
		i, known := stable.search(w.actor)
		settled := known && len(w.values) == 0 && stable.writers[i].first() >= w.count
		if !settled || !retired(laneOwner(w.actor)) {
			kept = append(kept, w)
		}
	}
	removed := len(s.writers) - len(kept)
	s.writers = kept
	return removed
}

// Reconcile resolves a conflict. It calls f with all current values, and replaces them
// with the result, recorded as a new write by actor. It does nothing if there are fewer
// than two values. It returns the same errors as [Siblings.Put].
func (s *Siblings[V]) Reconcile(actor string, f func([]V) V) error {
	if s.Len() < 2 {
		return nil
	}
	values := make([]V, 0, s.Len())
	for _, v := range s.Values() {
		values = append(values, v)
	}
	context := s.Context()
	_, err := s.Put(&context, actor, f(values))
	return err
}

// MarshalJSON always returns an error. Siblings has no JSON encoding, and the default,
// an empty object, would silently lose the values. Use a [SiblingsCodec] instead.
func (s Siblings[V]) MarshalJSON() ([]byte, error) {
	return nil, errors.New("vectorclock: cannot marshal Siblings as JSON: use a SiblingsCodec")
}

// MarshalText always returns an error, so that encoders such as encoding/xml do not
// silently lose the values. Use a [SiblingsCodec] instead.
func (s Siblings[V]) MarshalText() ([]byte, error) {
	return nil, errors.New("vectorclock: cannot marshal Siblings: use a SiblingsCodec")
}

// MarshalBinary always returns the same error as [Siblings.MarshalText].
func (s Siblings[V]) MarshalBinary() ([]byte, error) { return s.MarshalText() }

// Clone returns an independent copy of s. It takes O(1) time, because the two share
// memory copy-on-write. The values themselves are not copied.
func (s *Siblings[V]) Clone() Siblings[V] { return Siblings[V]{slices.Clip(s.writers)} }
