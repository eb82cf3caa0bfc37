package replica

import (
	"cmp"
	"math"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A Member describes a node to insert into the ring, or to update.
type Member struct {
	ID     string
	Addr   string // empty keeps the known address
	Weight uint16 // 0 keeps the current weight, or selects the default for a new member
	Zone   string // failure domain; empty keeps the current one
}

// Changes is a set of changes that one command applies atomically. An ID must not occur twice.
type Changes struct {
	Insert, Update []Member
	Remove         []string
}

// Operations validates c and translates it into operations on this node's table. It omits
// changes that would have no effect.
func (r *Replica) Operations(c Changes) (ops []Operation, err error) {
	// An insertion of a member has no effect. Known includes this node's writes that are still being saved.
	for _, m := range c.Insert {
		if known := r.Known(m.ID); !known.Present(r.Policy()) {
			ops = append(ops, r.presentOp(known, m, placement.Inserted))
		}
	}

	// An update inserts a node that is no member. For a member, it needs a new weight, address or zone.
	for _, m := range c.Update {
		known := r.Known(m.ID)
		o := r.presentOp(known, m, placement.Updated)
		_, old := known.Winner(r.Policy())
		differs := old.Weight != o.Op.Weight || old.Addr != o.Op.Addr || old.Zone() != o.Op.Zone()
		if !known.Present(r.Policy()) || differs {
			ops = append(ops, o)
		}
	}

	for _, id := range c.Remove {
		if id == r.ID {
			return nil, effect.ErrSelf
		}
		if known := r.Known(id); known.Present(r.Policy()) {
			ops = append(ops, Operation{ID: id, Known: known, Op: placement.Op{Kind: placement.Tomb, Reason: placement.Removed}})
		}
	}

	// Validate the operations, and count the IDs that the table lacks. Each of those needs a new entry, which counts
	// toward the table's limit.
	fresh := 0
	for _, o := range ops {
		if err := placement.Check(o.ID, o.Op); err != nil {
			return nil, err
		}
		if o.Known == nil {
			fresh++
		}
	}
	return ops, r.CheckCapacity(fresh)
}

// presentOp returns the operation that makes a node a member. Fields that it leaves empty keep their
// current values.
func (r *Replica) presentOp(known *placement.Entry, m Member, reason placement.Reason) Operation {
	op := placement.Op{Kind: placement.Present, Reason: reason, Weight: m.Weight, Addr: m.Addr}
	if known.Present(r.Policy()) {
		_, old := known.Winner(r.Policy())
		op.Weight, op.Addr = cmp.Or(op.Weight, old.Weight), cmp.Or(op.Addr, old.Addr)
		m.Zone = cmp.Or(m.Zone, old.Zone())
	}
	op.More = op.More.With(placement.FieldZone, m.Zone)
	op.Weight = cmp.Or(op.Weight, r.defaultWeight())
	return Operation{ID: m.ID, Known: known, Op: op}
}

// DefaultWeight is the weight of a node that was given none, unless the cluster's settings
// specify another.
const DefaultWeight = 3

// defaultWeight returns the weight of a node that was given none.
func (r *Replica) defaultWeight() uint16 {
	if r.Alone() { // it is about to found a ring
		return DefaultWeightOf(r.cfg.Settings)
	}
	return DefaultWeightOf(r.Settings)
}

// DefaultWeightOf returns that weight in a ring with the given settings.
func DefaultWeightOf(s placement.Settings) uint16 {
	if w := s.Weight; w > 0 && w <= math.MaxUint16 {
		return uint16(w)
	}
	return DefaultWeight
}
