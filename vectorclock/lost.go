package vectorclock

// lost summarizes the entries that Trim has removed from a clock.
type lost struct {
	horizon int64  // the newest Updated time of those entries
	receipt uint64 // the XOR of their hashes
	trimmed bool   // at least one entry was removed
	tainted bool   // the receipt is invalid, and is kept at 0
}

// add records a trimmed entry. An entry with a count of zero is equivalent to no entry,
// and is ignored.
func (l *lost) add(actor string, e Entry) {
	if e.Count == 0 {
		return
	}
	if !l.trimmed || e.Updated > l.horizon {
		l.horizon = e.Updated
	}
	l.trimmed = true
	if !l.tainted {
		l.receipt ^= receipt(hashActor(actor), e.Count)
	}
}

// hides reports whether e is old enough to be one of the trimmed entries.
func (l *lost) hides(e Entry) bool { return l.trimmed && e.Updated <= l.horizon }

// restarted reports whether own, an entry of this clock, was counted from 1 again after old
// had been trimmed. Otherwise an entry newer than the horizon would have the higher count.
func (l *lost) restarted(own, old Entry) bool {
	return own.Count > 0 && own.Count <= old.Count && l.hides(old) && !l.hides(own)
}

// back must be called when e replaces a missing or zero entry. If e may have been trimmed
// before, back invalidates the receipt: the receipt still includes that entry, and
// trimming it again would cancel it out of the XOR.
func (l *lost) back(e Entry) {
	if e.Count > 0 && l.hides(e) {
		l.taint()
	}
}

// later returns the later of two horizons. At least one of the summaries must have
// trimmed set.
func (l *lost) later(o *lost) int64 {
	switch {
	case !l.trimmed:
		return o.horizon
	case !o.trimmed:
		return l.horizon
	}
	return max(l.horizon, o.horizon)
}

// taint invalidates the receipt.
func (l *lost) taint() { l.tainted, l.receipt = true, 0 }

// receipt returns the hash of an entry, given the hash of its actor and its count.
// Timestamps are left out, because comparisons ignore them.
func receipt(actor, count uint64) uint64 { return mix(actor ^ mix(count+1)) }

// hashActor returns the FNV-1a hash of a name. Package hash/fnv accepts only byte slices,
// through an interface.
func hashActor(name string) uint64 {
	h := uint64(0xcbf29ce484222325)
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 0x100000001b3
	}
	return h
}

// mix is the finalizer of SplitMix64. It makes the XORs of different sets of hashes
// unlikely to collide.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// hidden accumulates the differences between two clocks that trimming may have caused.
type hidden struct {
	a, b uint64 // the XOR of the hashes of such entries that only a has, and that only b has
	any  bool
}

// hide reports whether trimming may have caused the difference d, and records it if so.
func (h *hidden) hide(d difference, a, b *lost) bool {
	switch {
	case d.a.Count > 0 && d.b.Count == 0 && b.hides(d.a):
		h.a ^= receipt(hashActor(d.actor), d.a.Count)
	case d.b.Count > 0 && d.a.Count == 0 && a.hides(d.b):
		h.b ^= receipt(hashActor(d.actor), d.b.Count)
	case d.a.Count > d.b.Count && b.tainted && b.hides(d.a):
		// b may have trimmed a newer entry, and then regained an older one.
	case d.b.Count > d.a.Count && a.tainted && a.hides(d.b):
	default:
		return false
	}
	h.any = true
	return true
}

// accounts reports whether the recorded entries are exactly the difference between the
// sets that the two clocks have trimmed.
func (h *hidden) accounts(a, b *lost) bool {
	return !a.tainted && !b.tainted && a.receipt^b.receipt == h.a^h.b
}

// CompareTrimmed is like [Clock.Compare], but accounts for entries removed by
// [Clock.Trim]. It takes O(entries) time.
//
// A trimmed clock keeps a summary of its removed entries: their newest timestamp (the
// horizon) and a checksum (the receipt). An entry that appears in only one clock is
// ignored if the other clock may have trimmed it, that is, if the entry is no newer
// than the other's horizon. An older clock is therefore never reported as [After] a
// newer one that was trimmed, as it can be by Compare.
//
// The result exact is true if order is known to be the ordering of the untrimmed
// clocks. That is the case if the remaining entries are already concurrent, or if the
// checksums show that the ignored entries are the only difference between the two
// trimmed sets. The checksums are 64-bit and not cryptographic, so an attacker who
// chooses actor names can make them collide.
//
// These guarantees have two preconditions:
//
//   - Each event has a single timestamp, and an actor's timestamps never decrease.
//     [Clock.Increment] and [Clock.Merge] preserve this. [Clock.Set], [Clock.Remove],
//     and [Clock.Witness] with a different timestamp do not.
//   - No dot is issued twice. Increment restarts a trimmed actor at 1, so write with
//     [Clock.IncrementTrimmed]. CompareTrimmed recognizes a restarted count by its newer
//     timestamp and treats it as ahead, but [Clock.Merge] keeps the higher count.
func (c *Clock) CompareTrimmed(o *Clock) (order Ordering, exact bool) {
	a, b := c.summary(), o.summary()
	if !a.trimmed && !b.trimmed {
		return c.Compare(o), true
	}
	if c.aliases(o) {
		return Equal, !a.tainted
	}
	var h hidden
	ahead, behind, reused := false, false, false
	for d := range differences(c, o) {
		switch {
		case a.restarted(d.a, d.b):
			ahead, reused = true, true
		case b.restarted(d.b, d.a):
			behind, reused = true, true
		case h.hide(d, a, b):
			// Trimming explains this difference, so it puts neither clock ahead. hide has
			// added it to h, which decides below whether the result is exact.
		case d.a.Count > d.b.Count:
			ahead = true
		case d.a.Count < d.b.Count:
			behind = true
		}
	}
	order = OrderingOf(ahead, behind)
	return order, order == Concurrent || !reused && h.accounts(a, b)
}

// mergeLost returns the summary of trimmed entries for the merge of two clocks, at
// least one of which is trimmed.
func (c *Clock) mergeLost(other *Clock) lost {
	b, o := c.summary(), other.summary()
	var h hidden
	for d := range differences(c, other) {
		h.hide(d, b, o)
	}
	m := lost{trimmed: true, horizon: b.later(o)}
	switch {
	case b.tainted || o.tainted:
		m.taint()
	case h.accounts(b, o):
		m.receipt = b.receipt ^ h.b // minus the entries that the other clock restores
	case !h.any && !b.trimmed: // c is untrimmed, so it never had the entries that the other trimmed
		m.receipt = o.receipt
	case !h.any && !o.trimmed:
		m.receipt = b.receipt
	default:
		m.taint()
	}
	return m
}
