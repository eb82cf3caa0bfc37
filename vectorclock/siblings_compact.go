package vectorclock

// Most keys of a store have a single writer. A clock for the history of such a key would take
// four times as much memory as the rest of it, and would only repeat that writer's count. This
// file has the operations that keep such a Siblings compact, which means without that clock.

// compact reports whether s has no clock for its history. It then has at most one writer, which
// is in s.holders.
func (s *Siblings[V]) compact() bool { return s.history.b == nil }

// siblingsOf returns a Siblings with the single writer w.
func siblingsOf[V any](w writer[V]) Siblings[V] {
	if len(w.values) == 0 {
		return Siblings[V]{history: w.clock()}
	}
	return Siblings[V]{holders: []writer[V]{w}}
}

// staysCompact reports whether s is compact, and neither it nor context names another actor.
func (s *Siblings[V]) staysCompact(context *Clock, actor string) bool {
	if !s.compact() || len(s.holders) > 0 && s.holders[0].actor != actor {
		return false
	}
	names := context.actors().names
	return len(names) == 0 || len(names) == 1 && names[0] == actor
}

// syncCompact merges o, which s is behind, into s if the result is compact. It reports whether
// it did.
func (s *Siblings[V]) syncCompact(o *Siblings[V]) bool {
	switch {
	case !s.compact() || !o.compact():
		return false
	case len(s.holders) == 0:
		*s = *o
	case s.holders[0].actor == o.holders[0].actor:
		*s = siblingsOf(s.holders[0].merge(o.holders[0]))
	default:
		return false
	}
	return true
}

// behindCompact is like behind if s, o or both are compact.
func (s *Siblings[V]) behindCompact(o *Siblings[V]) bool {
	if s.compact() && o.compact() && len(s.holders) > 0 && len(o.holders) > 0 {
		a, b := &s.holders[0], &o.holders[0]
		return a.actor != b.actor || a.count < b.count || a.first() < b.first()
	}

	for latest, values := range o.writers() {
		w := s.writer(latest.Actor)
		superseded := latest.Count - uint64(len(values))
		if w.count < latest.Count || w.first() < superseded {
			return true
		}
	}
	return false
}
