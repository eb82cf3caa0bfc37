package vectorclocktest

import (
	"maps"
	"math/rand/v2"
)

// An Op is one step of a [Program]. Each step derives a new clock from one or two of
// the existing clocks.
type Op struct {
	// Kind selects the operation, modulo [Kinds].
	Kind Kind

	// A and B select the operands by index, modulo the number of clocks created so far.
	// Only Merge uses B.
	A, B uint8

	// Actor is an index into [Actors], modulo its length.
	Actor uint8

	// Wait is added to the simulated time before the step. A negative value moves the
	// time backward.
	Wait int8
}

// A Kind is the operation that an [Op] performs.
type Kind uint8

// The operations of a program.
const (
	// Increment increments the actor's counter in a clone of clock A.
	Increment Kind = iota

	// IncrementToo is the same as Increment. It makes increments twice as likely as
	// merges in a random program.
	IncrementToo

	// Merge merges clocks A and B.
	Merge

	// Insert adds an entry with a count of zero to a clone of clock A. If the
	// implementation has no Insert function, it acts as Increment.
	Insert

	// Kinds is the number of kinds.
	Kinds
)

// A Program is a sequence of operations that starts from one empty clock and builds the
// clocks on which the laws are checked. Any sequence of Op values is valid. Steps after
// the 16th are ignored.
type Program []Op

// programMax limits the steps of a program, because laws examine all pairs of its
// clocks.
const programMax = 16

var actors = []string{"a", "b", "c", "d0000000-0000-4000-8000-000000000000"}

// Actors returns the actor names that programs use.
func Actors() []string { return append([]string(nil), actors...) }

// random returns a program of 4 to 12 steps.
func random(rnd *rand.Rand) Program {
	p := make(Program, 4+rnd.IntN(9))
	waits := [...]int8{-1, 0, 0, 0, 1, 7} // often zero, because equal timestamps expose bugs
	for i := range p {
		p[i] = Op{Kind(rnd.IntN(int(Kinds))), uint8(rnd.IntN(256)), uint8(rnd.IntN(256)), uint8(rnd.IntN(256)), waits[rnd.IntN(len(waits))]}
	}
	return p
}

// A model holds the expected counts of a clock.
type model map[string]uint64

func (m model) merge(o model) model {
	out := maps.Clone(m)
	for a, n := range o {
		out[a] = max(out[a], n)
	}
	return out
}

// A state is a clock that a program built, with its model.
type state[C any] struct {
	clock C
	model model
	forms []C // the clock itself, a clone, and a decoded copy
}

// A step records one increment.
type step[C any] struct {
	before, after state[C]
	actor         string
	old           C // a clone of before.clock, taken before the increment
}

// A run holds the states and steps of one program.
type run[C any] struct {
	impl   *Implementation[C]
	states []state[C]
	steps  []step[C]
}

// play runs a program.
func (impl *Implementation[C]) play(p Program) *run[C] {
	r := &run[C]{impl: impl, states: []state[C]{{clock: impl.New(), model: model{}}}}
	now := int64(1000)
	for _, op := range p[:min(len(p), programMax)] {
		now += int64(op.Wait)
		a, b := r.pick(op.A), r.pick(op.B)
		actor := actors[int(op.Actor)%len(actors)]
		switch kind := op.Kind % Kinds; {
		case kind == Merge:
			merged, _ := impl.Merge(a.clock, b.clock)
			r.states = append(r.states, state[C]{clock: merged, model: a.model.merge(b.model)})
		case kind == Insert && impl.Insert != nil:
			r.states = append(r.states, state[C]{clock: impl.Insert(impl.Clone(a.clock), actor, now), model: a.model})
		default:
			r.increment(a, actor, now)
		}
	}
	for i := range r.states {
		r.states[i].forms = impl.forms(r.states[i].clock)
	}
	return r
}

// forms returns c, a clone of it and, if the implementation has an encoding, a
// decoded copy.
func (impl *Implementation[C]) forms(c C) []C {
	all := []C{c, impl.Clone(c)}
	if impl.Encode != nil && impl.Decode != nil {
		if data, err := impl.Encode(c); err == nil {
			if d, err := impl.Decode(data); err == nil {
				all = append(all, d)
			}
		}
	}
	return all
}

func (r *run[C]) pick(i uint8) state[C] { return r.states[int(i)%len(r.states)] }

func (r *run[C]) increment(a state[C], actor string, now int64) {
	m := maps.Clone(a.model)
	m[actor]++
	old := r.impl.Clone(a.clock)
	after := state[C]{clock: r.impl.Increment(r.impl.Clone(a.clock), actor, now), model: m}
	r.states = append(r.states, after)
	r.steps = append(r.steps, step[C]{a, after, actor, old})
}
