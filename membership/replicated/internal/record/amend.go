package record

// This file changes the deadlines of values, without the values (rules 18 and 21).
//
// A value has a deadline, and a confirmed deadline that is not later. The two differ while an extension is not known to
// have succeeded.

// An Amendment is a change that a replica makes to some of its own cells. Unlike a merge, it depends on their state.
type Amendment byte

const (
	// Raise gives a value a later deadline, unless it has expired. The earlier deadline stays the confirmed one.
	Raise Amendment = 1 + iota
	// Confirm gives a value a later confirmed deadline.
	Confirm
	// Lapse deletes a value that has expired, unless it has got a later deadline since it was read.
	Lapse
)

// Encode returns the encoding of an amendment of the values of r, with their stamps and deadlines: the
// amendment as one byte, and their outline.
func (a Amendment) Encode(r Record) []byte {
	data := append(make([]byte, 0, 1+len(r)*usualHeaderLen), byte(a))
	for _, c := range r {
		if c.Value != nil {
			data = appendCell(data, Cell{Dot: c.Dot, Stamp: c.Stamp, Value: []byte{}, Deadline: c.Deadline})
		}
	}
	return data
}

// Amend applies an encoded amendment to r, and reports whether that has succeeded for each of its values. now is
// the replica's clock. After an error, r is unchanged.
func (r *Record) Amend(data []byte, now uint64) (complete bool, err error) {
	if len(data) == 0 || Amendment(data[0]) < Raise || Amendment(data[0]) > Lapse {
		return false, errInvalid
	}
	a, data := Amendment(data[0]), data[1:]
	if _, err := Summarize(data); err != nil {
		return false, err
	}

	complete = true
	for len(data) > 0 {
		var c Cell
		c, data, _ = parseCell(data)
		complete = r.amend(a, c, now) && complete
	}
	return complete, nil
}

// amend applies an amendment to the value that c names by its dot. It reports false if the replica cannot promise the
// amendment's effect, and so must not count toward its quorum.
//
// A record has one cell for each actor, or writer. A dot names one write by its actor and a count, which grows with
// each write. A tombstone is a cell without a value. A cell's stamp is the number of the view, or configuration of the
// store, in which the cell last changed.
func (r *Record) amend(a Amendment, c Cell, now uint64) (ok bool) {
	i, found := r.find(c.Actor)
	if !found || (*r)[i].Count < c.Count {
		// The replica has missed the write. It can still store a tombstone for it, but it has no deadline to raise.
		if a == Lapse {
			r.add(Cell{Dot: c.Dot, Stamp: c.Stamp})
		}
		return a == Lapse
	}

	own := &(*r)[i]
	switch {
	case own.Count > c.Count || own.Value == nil:
		return true // the value is gone, so its deadline no longer matters
	case own.Deadline == 0:
		// The value never expires, so it needs no later deadline, and must not be deleted.
		return a != Lapse
	case a == Lapse && own.Deadline > c.Deadline, a == Raise && own.Expired(now):
		// An expiry must not delete a value that an extension has reached first. An extension must not prolong a value
		// that has expired on this replica's clock, because its deletion may be in flight.
		return false
	}

	before := *own
	switch a {
	case Raise:
		own.raiseDeadlines(c.Deadline, 0)
	case Confirm:
		own.raiseDeadlines(c.Deadline, c.Deadline)
	case Lapse:
		*own = Cell{Dot: own.Dot, Stamp: own.Stamp} // a tombstone
	}

	// If the cell has changed, give it the amendment's stamp. A recent stamp shows that the other replicas may still
	// lack the change.
	if own.Deadline != before.Deadline || own.Confirmed != before.Confirmed {
		own.Stamp = max(own.Stamp, c.Stamp)
	}
	return true
}

// ConfirmedDeadline returns the time before which no expiry deletes the value of c, or 0 if it has no deadline.
func (c Cell) ConfirmedDeadline() uint64 {
	if c.Confirmed != 0 {
		return c.Confirmed
	}
	return c.Deadline
}

// raiseDeadlines merges a deadline and a confirmed one into those of c, by their maximum.
func (c *Cell) raiseDeadlines(deadline, confirmed uint64) {
	c.Confirmed, c.Deadline = max(c.ConfirmedDeadline(), confirmed), max(c.Deadline, deadline)
	if c.Confirmed == c.Deadline {
		c.Confirmed = 0
	}
}

// Outline returns a valid encoded record with each of its values emptied.
func Outline(data []byte) (outline []byte) {
	for len(data) > 0 {
		var c Cell
		if c, data, _ = parseCell(data); c.Value != nil {
			c.Value = c.Value[:0]
		}
		outline = appendCell(outline, c)
	}
	return outline
}

// Expired returns the cells of r whose values have expired by now.
func (r Record) Expired(now uint64) (cells Record) {
	for _, c := range r {
		if c.Expired(now) {
			cells = append(cells, c)
		}
	}
	return cells
}

// Raised returns the values of r as those of a [Raise] or a [Confirm] to a deadline, in the given view. It also
// returns the earliest of their confirmed deadlines that is below the new one, or 0 if there is none.
func (r Record) Raised(deadline, view uint64) (cells Record, before uint64) {
	for _, c := range r {
		if c.Value == nil {
			continue
		}
		cells = append(cells, Cell{Dot: c.Dot, Stamp: view, Value: c.Value, Deadline: deadline})
		if d := c.ConfirmedDeadline(); d != 0 && d < deadline && (before == 0 || d < before) {
			before = d
		}
	}
	return cells, before
}

// ConfirmCommon confirms the deadlines that all of a key's replicas have, in the given view. Each of them refuses
// the [Lapse] of an earlier deadline, so none can take effect.
func (r Record) ConfirmCommon(replicas []Record, view uint64) {
	for i, c := range r {
		common := c.Deadline
		for _, other := range replicas {
			if j, found := other.find(c.Actor); found && other[j].Count == c.Count {
				common = min(common, other[j].Deadline)
			} else {
				common = 0
			}
		}
		if common > c.ConfirmedDeadline() {
			r[i].raiseDeadlines(common, common)
			r[i].Stamp = max(c.Stamp, view)
		}
	}
}
