package modelcheck

import (
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// Indexes into a [book]: of entries (0 is none), operations, messages and views.
type (
	eid = uint16
	rid = uint16
	mid = uint16
	vid = uint16
)

// A book interns the values that a search encounters, so that a state is a few small integers.
// It also memoizes the results of package placement.
type book struct {
	policy  placement.Policy
	entries []*placement.Entry
	facts   []fact
	numbers map[string]eid
	merged  [][]eid   // by two entries; 0 if not computed yet
	fences  [][]bool3 // by two entries
	written map[writing]eid

	records  []record
	dots     []vectorclock.Dot
	recordOf map[record]rid
	covered  [][]bool3 // by entry and record
	shown    [][]bool3

	epochs    []epoch
	epochOf   map[epoch]uint16
	messages  []envelope
	messageOf map[envelope]mid
	views     []view
	viewOf    map[view]vid

	// The values that the real rules read; see facts.go.
	rng        *rand.Rand
	settings   *placement.Entry
	identities map[uint16][]uint64
	realEpochs map[uint16]*message.Epoch
	pasts      map[exit]admission.Past
	lineages   map[lineage][]*placement.Entry
}

// A fact caches the frequently used properties of an entry.
type fact struct {
	key     uint8
	present bool
	reason  placement.Reason
	latest  uint64
	ops     int
}

// A record is an operation that a node performed, with the node's knowledge at the time.
type record struct {
	node, life, count uint8 // its dot: the node, the index of its author, and the author's count
	home, key         uint8
	reason            placement.Reason
	entry             eid // as it was written
	own               eid // the node's own entry before that
	told              eid // in a meeting, the other side's entry for the node
}

// A bool3 is a memoized boolean: unknown, false or true.
type bool3 uint8

func answer(is bool) bool3 { return 1 + bool3(bit(is)) }

func newBook(p placement.Policy) *book {
	b := &book{
		policy: p, entries: make([]*placement.Entry, 1), facts: make([]fact, 1), numbers: map[string]eid{},
		written: map[writing]eid{}, recordOf: map[record]rid{}, messageOf: map[envelope]mid{}, viewOf: map[view]vid{},
		epochs: make([]epoch, 1), epochOf: map[epoch]uint16{}, rng: rand.New(rand.NewPCG(0, 0)),
	}
	b.settings = b.reserve(placement.Config, placement.Op{Reason: placement.Founded, Settings: &placement.Settings{Policy: p}})
	return b
}

// number interns k, and returns its index.
func number[K comparable](known map[K]uint16, all *[]K, k K) uint16 {
	n, ok := known[k]
	if !ok {
		n = short(len(*all))
		known[k] = n
		*all = append(*all, k)
	}
	return n
}

func short(n int) uint16 {
	if n > 1<<16-1 {
		panic("modelcheck: the scope is too large")
	}
	return uint16(n)
}

func (b *book) message(m envelope) mid { return number(b.messageOf, &b.messages, m) }

func (b *book) view(v view) vid { return number(b.viewOf, &b.views, v) }

func (b *book) record(r record) rid {
	id := number(b.recordOf, &b.records, r)
	if int(id) == len(b.dots) {
		b.dots = append(b.dots, vectorclock.Dot{Actor: actorName(r.home, r.node, r.life), Count: uint64(r.count)})
	}
	return id
}

func (b *book) entry(e *placement.Entry) eid {
	if e == nil {
		return 0
	}
	code := string(placement.AppendEntry(nil, e))
	if id, ok := b.numbers[code]; ok {
		return id
	}
	id := short(len(b.entries))
	b.numbers[code] = id
	_, op := e.Winner(b.policy)
	f := fact{key: keyOf(e.Key()), present: op.Kind == placement.Present, reason: op.Reason, ops: e.Len(), latest: e.Decided()}
	b.entries, b.facts = append(b.entries, e), append(b.facts, f)
	return id
}

// cell returns a pointer to table[i][j], and grows the table as necessary.
func cell[T any](table *[][]T, i, j uint16) *T {
	if int(i) >= len(*table) {
		*table = append(*table, make([][]T, int(i)+1-len(*table))...)
	}
	row := &(*table)[i]
	if int(j) >= len(*row) {
		*row = append(*row, make([]T, int(j)+1-len(*row))...)
	}
	return &(*row)[j]
}

func (b *book) merge(e, o eid) eid {
	if o == 0 || e == o {
		return e
	}
	if e == 0 {
		return o
	}
	if int(e) < len(b.merged) {
		if row := b.merged[e]; int(o) < len(row) && row[o] != 0 {
			return row[o]
		}
	}
	m := b.entry(placement.Merge(b.entries[e], b.entries[o]))
	*cell(&b.merged, e, o) = m
	return m
}

func (b *book) fenced(mine, self eid) bool {
	if b.facts[mine].present && b.facts[mine].ops == 1 || mine == 0 {
		return false
	}
	c := cell(&b.fences, mine, self)
	if *c == 0 {
		*c = answer(placement.Fenced(b.entries[mine], b.entries[self]))
	}
	return *c == answer(true)
}

// covers reports whether an entry's causal context includes an operation.
func (b *book) covers(e eid, r rid) bool {
	if e == 0 || b.facts[e].key != b.records[r].key {
		return false
	}
	c := cell(&b.covered, e, r)
	if *c == 0 {
		*c = answer(b.entries[e].Context().Covers(b.dots[r]))
	}
	return *c == answer(true)
}

// shows reports whether an entry holds an operation.
func (b *book) shows(e eid, r rid) bool {
	if e == 0 || b.facts[e].key != b.records[r].key {
		return false
	}
	c := cell(&b.shown, e, r)
	if *c == 0 {
		is := false
		for dot := range b.entries[e].Ops() {
			is = is || dot == b.dots[r]
		}
		*c = answer(is)
	}
	return *c == answer(true)
}

// A writing holds all inputs of an operation, as the key of its memoized result.
type writing struct {
	node, life, count, home, key uint8
	reason                       placement.Reason
	on                           eid
	last                         uint64 // time that the author observed
}

// skews holds the clock offsets of the nodes.
var skews = [nodes]time.Duration{0, 10 * time.Minute, -time.Hour}

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// write returns the entry that an operation produces. The author has a short, fixed name
// instead of a random one.
func (b *book) write(w writing) eid {
	if e, ok := b.written[w]; ok {
		return e
	}
	author := placement.NewAuthor(rand.New(rand.NewPCG(0, 0)))
	author.Actor, author.Count = actorName(w.home, w.node, w.life), uint64(w.count)
	author.Observe(w.last)
	op := placement.Op{Reason: w.reason, By: keyName(w.node)}.Superseding(b.entries[w.on])
	e := b.entry(author.Write(start.Add(skews[w.node]), b.entries[w.on], keyName(w.key), op))
	b.written[w] = e
	return e
}

// keyNames holds the IDs of the three nodes, and two IDs without a running node.
const keyNames = "abcde"

func keyName(key uint8) string { return keyNames[key : key+1] }

func keyOf(id string) uint8 { return id[0] - keyNames[0] }

func actorName(home, node, life uint8) string {
	return string(placement.HomeOf(uint64(home))) + keyName(node) + string('0'+rune(life))
}
