package client

import (
	"github.com/clusterluck/clusterluck/membership/internal/gossip"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// pageBranches is the number of branches of each table that a client requests at a time.
const pageBranches = gossip.PageBuckets / merkle.Fanout / 2

// A mirror is a client's copy of one table of one member. It is updated in rounds, which
// replace whole buckets, so it also follows the member's deletions.
type mirror[V merkle.Item] struct {
	whole merkle.Map[V]    // as of the last complete round
	next  merkle.Map[V]    // with the buckets received since
	todo  []message.Branch // the member's hashes, of the branches that are not requested yet
	want  map[uint8]uint64 // the announced hash of each bucket that is requested
	loose []V              // the leading parts of a bucket that was split over messages
	exact bool             // every bucket of this round had its announced hash
}

func newMirror[V merkle.Item](m *merkle.Map[V]) mirror[V] {
	return mirror[V]{whole: m.Clone(), next: m.Clone(), want: make(map[uint8]uint64)}
}

// begin starts a round for the branches that the member reported as different.
func (m *mirror[V]) begin(theirs []message.Branch) {
	m.todo, m.loose, m.exact = theirs, nil, true
	clear(m.want)
}

// request returns the hashes that make the member send the next page. Those of the wanted
// buckets cannot match, so that each is answered even if it has changed again.
func (m *mirror[V]) request() (page []message.Branch) {
	for ; len(m.todo) > 0 && len(page) < pageBranches; m.todo = m.todo[1:] {
		ask := m.todo[0]
		for at := range replica.Buckets(&m.next, m.todo[:1]) {
			m.want[at] = m.todo[0].Sums[at%merkle.Fanout]
			ask.Sums[at%merkle.Fanout] = ^m.want[at]
		}
		if ask != m.todo[0] {
			page = append(page, ask)
		}
	}
	return page
}

// receive applies the items of a message. A table consists of buckets, each with its own hash, and listed names the
// buckets that the message completes. A large bucket is split over several messages. leading is set if the message
// completes no bucket. Its items are then kept in m.loose until the rest arrives.
func (m *mirror[V]) receive(listed []uint8, items []V, leading bool) {
	m.loose = append(m.loose, items...)
	if leading {
		return
	}

	byBucket := make(map[uint8][]V)
	for _, v := range m.loose {
		at := merkle.BucketOf(v.Key())
		byBucket[at] = append(byBucket[at], v)
	}
	m.loose = nil

	for _, at := range listed {
		announced, wanted := m.want[at]
		if !wanted { // not requested in this round, or already received
			continue
		}
		delete(m.want, at)

		// Replace the bucket in a copy of the table, and compare its hash with the announced one.
		next := m.next.Clone()
		next.SetBucket(at, byBucket[at])
		bucketHash := next.Branch(int(at / merkle.Fanout))[at%merkle.Fanout] // a branch holds the hashes of Fanout buckets
		exact := bucketHash == announced

		// Another hash means that the bucket has changed again, or that a part of it was lost. A lost part must not
		// make members disappear, so an inexact bucket is taken only if it does not shrink the table.
		m.exact = m.exact && exact
		if exact || next.Len() >= m.next.Len() {
			m.next = next
		}
	}
}
