package modelcheck

import (
	"encoding/binary"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
)

const (
	nodes       = 3
	keys        = 5 // the nodes, and two ids that no node has
	ringsMax    = 16
	recordsMax  = 32
	messagesMax = 96
	viewsMax    = 96
)

// A table has the entry of each key.
type table [keys]eid

// A memory is a node's persistent state.
type memory struct {
	table     table             // empty if the node is alone
	past      eid               // its merged entries from the rings that it left
	ringIDs   uint16            // of its ring, as bits
	left      uint16            // the IDs of those rings, as bits
	epoch     uint16            // by its number in the book
	pastEpoch uint16            // when it last came out of a ring
	met       uint8             // members that it has had contact with, as bits
	life      uint8             // how many authors it had before this one
	arrival   admission.Arrival // recorded only in a seeded scope
}

// A node is a member, or a node that is alone.
type node struct {
	memory
	disk     memory
	count    uint8  // operations of its author
	home     uint8  // the ring ID that is the home of its author, if that has written
	asks     uint8  // nodes with which it has a pending meeting, as bits
	fresh    uint16 // the ID of the ring that a meeting would found
	leaving  bool
	staysOut bool   // only in a seeded scope
	heard    uint32 // operations that it has seen as a member, as bits

	restored   bool   // it has lost its disk, or the latest state on it, or entered a past epoch
	unshared   uint8  // keys whose last change no other node can have merged, as bits
	carried    table  // through a discard; empty between steps
	carriedIDs uint16 // likewise
}

// A state is the global state: the nodes, the messages in the network, and the history of
// operations, which only the checks use.
type state struct {
	node  [nodes]node
	ops   uint8 // commands that remain
	falls uint8 // crashes that remain
	saves uint8
	rings uint8 // the number of rings founded

	adoptions [2]adoption // zero if unused

	nrecords, nmessages, nviews uint8

	lost     uint32 // operations whose loss is permitted, as bits
	records  [recordsMax]rid
	messages [messagesMax]mid
	views    [viewsMax]vid
}

// A packet is a protocol message. It stays in the network permanently, and may be delivered
// late, repeatedly or never.
type packet struct {
	kind     kind
	from, to uint8
	ringIDs  uint16 // of the sender's ring
	self     eid    // the sender's own entry
	entry    eid
}

type kind uint8

const (
	gossip     kind = iota // an entry of the sender's table; without one, a Hello
	refusal                // NotMember: the receiver's tombstone
	asking                 // Meet, with the sender's entry for the receiver
	welcome                // its reply
	rejoining              // an automatic Meet
	rejoined               // its reply
	farewell               // the sender's own tombstone
	inviting               // a welcome for a member of an earlier epoch
	kindsCount = iota
)

// A view is a current or past state of a node. It stands for all the messages that the node
// could send its peers in that state.
type view struct {
	from    uint8
	ringIDs uint16
	to      uint8 // its peers, as bits
	asks    uint8 // the nodes with which it had a pending meeting
	table   table
	epoch   uint16
}

func bit(is bool) uint8 {
	if is {
		return 1
	}
	return 0
}

func (m *memory) append(dst []byte) []byte {
	for _, e := range m.table {
		dst = binary.LittleEndian.AppendUint16(dst, e)
	}
	for _, v := range [...]uint16{m.past, m.ringIDs, m.left, m.epoch, m.pastEpoch} {
		dst = binary.LittleEndian.AppendUint16(dst, v)
	}
	return append(dst, m.met, m.life, uint8(m.arrival))
}

// append appends the encoding of a state. Equal states have equal encodings.
func (s *state) append(dst []byte) []byte {
	for i := range s.node {
		n := &s.node[i]
		dst = n.disk.append(n.memory.append(dst))
		dst = binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint32(dst, n.heard), n.fresh)
		dst = append(dst, n.count, n.home, n.asks, bit(n.leaving), bit(n.restored), n.unshared, bit(n.staysOut))
	}
	dst = append(dst, s.ops, s.falls, s.saves, s.rings, s.nrecords, s.nmessages, s.nviews)
	dst = binary.LittleEndian.AppendUint32(dst, s.lost)
	for _, a := range s.adoptions {
		for _, v := range [...]uint16{a.ringIDs, a.from, a.to} {
			dst = binary.LittleEndian.AppendUint16(dst, v)
		}
	}
	for _, list := range [...][]uint16{s.records[:s.nrecords], s.messages[:s.nmessages], s.views[:s.nviews]} {
		for _, id := range list {
			dst = binary.LittleEndian.AppendUint16(dst, id)
		}
	}
	return dst
}

// A reader decodes the output of [state.append].
type reader []byte

func (r *reader) byte() uint8 {
	b := (*r)[0]
	*r = (*r)[1:]
	return b
}

func (r *reader) short() uint16 {
	v := binary.LittleEndian.Uint16(*r)
	*r = (*r)[2:]
	return v
}

func (r *reader) long() uint32 {
	v := binary.LittleEndian.Uint32(*r)
	*r = (*r)[4:]
	return v
}

func (r *reader) memory(m *memory) {
	for k := range m.table {
		m.table[k] = r.short()
	}
	m.past, m.ringIDs, m.left, m.epoch, m.pastEpoch = r.short(), r.short(), r.short(), r.short(), r.short()
	m.met, m.life, m.arrival = r.byte(), r.byte(), admission.Arrival(r.byte())
}

func (r *reader) state(s *state) {
	for i := range s.node {
		n := &s.node[i]
		r.memory(&n.memory)
		r.memory(&n.disk)
		n.heard, n.fresh = r.long(), r.short()
		n.count, n.home, n.asks, n.leaving = r.byte(), r.byte(), r.byte(), r.byte() == 1
		n.restored, n.unshared, n.staysOut = r.byte() == 1, r.byte(), r.byte() == 1
	}
	s.ops, s.falls, s.saves, s.rings = r.byte(), r.byte(), r.byte(), r.byte()
	s.nrecords, s.nmessages, s.nviews = r.byte(), r.byte(), r.byte()
	s.lost = r.long()
	for i := range s.adoptions {
		s.adoptions[i] = adoption{r.short(), r.short(), r.short()}
	}
	for _, list := range [...][]uint16{s.records[:s.nrecords], s.messages[:s.nmessages], s.views[:s.nviews]} {
		for i := range list {
			list[i] = r.short()
		}
	}
}

// put inserts id into a sorted list unless it is present, and returns its index.
func put(list []uint16, count *uint8, id uint16) (at int, added bool) {
	at, found := slices.BinarySearch(list[:*count], id)
	if found {
		return at, false
	}
	if int(*count) == len(list) {
		panic("modelcheck: the scope is too large")
	}
	copy(list[at+1:*count+1], list[at:*count])
	list[at] = id
	*count++
	return at, true
}

// addRecord adds an operation to the history. The history is sorted by index, so that states
// that differ only in an unobservable order are equal.
func (s *state) addRecord(r rid) {
	at, _ := put(s.records[:], &s.nrecords, r)
	s.lost = widen(s.lost, at)
	for i := range s.node {
		s.node[i].heard = widen(s.node[i].heard, at)
	}
}

// widen inserts a zero bit at the given position.
func widen(bits uint32, at int) uint32 {
	low := uint32(1)<<at - 1
	return bits&low | bits&^low<<1
}
