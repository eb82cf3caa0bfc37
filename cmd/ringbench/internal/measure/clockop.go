package measure

import (
	"time"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// A clockOp is one operation on clocks.
type clockOp struct {
	name  string // the metric's name without "clock-"
	group Group
	means string
	least int // minimum number of entries
	// a and b select the operands from a pair; b is nil for a unary operation.
	a, b func(p *clockPair) []byte
	// loop runs n operations. It returns the sum of their results, so that the
	// compiler cannot optimize them away.
	loop func(w *clockWork, n int) (sum int, err error)
}

// metric returns the name of the operation's timing metric.
func (o *clockOp) metric() string { return "clock-" + o.name }

func mine(p *clockPair) []byte   { return p.mine }
func newer(p *clockPair) []byte  { return p.newer }
func left(p *clockPair) []byte   { return p.left }
func right(p *clockPair) []byte  { return p.right }
func others(p *clockPair) []byte { return p.others }

// clockOps returns the operations in the order of the report.
func clockOps() []clockOp {
	return []clockOp{
		{"increment", Increments, "time to increment the most recently incremented actor", 1, mine, nil, increments},
		{"compare-equal", Compares, "time to compare two equal clocks (same actors, warm)", 1, mine, mine, compares},
		{"compare-ahead", Compares, "time to compare clocks that differ by one event of the middle actor (same actors, warm)", 1, newer, mine, compares},
		{"compare-concurrent", Compares, "time to compare concurrent clocks that differ one third and two thirds of the way through (same actors, warm)", 2, left, right, compares},
		{"merge-nothing", Merges, "time to merge an equal clock, which changes nothing (same actors, warm)", 1, mine, mine, merges},
		{"merge-others", Merges, "time to clone a clock and merge in an equally large clock of different actors", 1, mine, others, mergesOfOthers},
		{"clone", Clones, "time to clone a clock", 1, mine, nil, clones},
		{"clone-write", Clones, "time to clone a clock and increment the copy", 1, mine, nil, clonesAndWrites},
		{"encode", Encodes, "time to append the binary encoding to a preallocated buffer", 1, mine, nil, encodes},
		{"decode", Decodes, "time to decode with a Decoder that has already seen the actors", 1, mine, nil, decodes},
	}
}

// A clockWork holds the operands of one instance of an operation.
type clockWork struct {
	turns   []clockTurn // the length is a power of two
	decoder vectorclock.Decoder
}

// A clockTurn holds the operands of one iteration. A loop cycles through the turns.
type clockTurn struct {
	own       string
	a, b      vectorclock.Clock
	data      []byte            // the encoding of a
	kept      vectorclock.Clock // the operation's result
	keptBytes []byte
}

// newClockWork decodes the operands of op. Package vectorclock shares equal actor lists, or
// caches their equality, so at most the first operation on two clocks compares all names.
// That operation runs during the warm-up.
func newClockWork(op *clockOp, pairs []clockPair) (*clockWork, error) {
	w := &clockWork{turns: make([]clockTurn, len(pairs))}
	for i := range pairs {
		p, t := &pairs[i], &w.turns[i]
		t.own, t.data = p.own, append([]byte(nil), op.a(p)...)
		var err error
		if t.a, err = new(vectorclock.Decoder).Decode(t.data); err != nil {
			return nil, err
		}
		if op.b == nil {
			continue
		}
		if t.b, err = new(vectorclock.Decoder).Decode(op.b(p)); err != nil {
			return nil, err
		}
	}
	return w, nil
}

func (w *clockWork) turn(i int) *clockTurn { return &w.turns[i&(len(w.turns)-1)] }

func increments(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		dot, err := t.a.Increment(t.own, clockEnd+int64(i))
		if err != nil {
			return 0, err
		}
		sum += int(dot.Count)
	}
	return sum, nil
}

func compares(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		sum += int(t.a.Compare(&t.b))
	}
	return sum, nil
}

func merges(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		sum += btoi(t.a.Merge(&t.b))
	}
	return sum, nil
}

func mergesOfOthers(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		t.kept = t.a.Clone()
		sum += btoi(t.kept.Merge(&t.b))
	}
	return sum, nil
}

func clones(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		t.kept = t.a.Clone()
	}
	return n, nil
}

func clonesAndWrites(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		t.kept = t.a.Clone()
		dot, err := t.kept.Increment(t.own, clockEnd+int64(i))
		if err != nil {
			return 0, err
		}
		sum += int(dot.Count)
	}
	return sum, nil
}

func encodes(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		if t.keptBytes, err = t.a.AppendBinary(t.keptBytes[:0]); err != nil {
			return 0, err
		}
		sum += len(t.keptBytes)
	}
	return sum, nil
}

func decodes(w *clockWork, n int) (sum int, err error) {
	for i := range n {
		t := w.turn(i)
		if t.kept, err = w.decoder.Decode(t.data); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// timed returns a function that runs op n times and returns the elapsed time.
func (w *clockWork) timed(watch stopwatch, op *clockOp, sum *int) func(n int) (time.Duration, error) {
	return func(n int) (time.Duration, error) {
		start := watch()
		got, err := op.loop(w, n)
		took := watch() - start
		*sum += got
		return took, err
	}
}
