package soak

import "sync"

// An outcome is the result of an increment, as far as the caller knows it.
type outcome byte

const (
	asked        outcome = iota // in flight
	acknowledged                // confirmed by a reply
	unanswered                  // may or may not have been applied
	refused                     // certainly not delivered
	found                       // present in the node's file at the end
	outcomes
)

// A ledger records every increment that was sent to one node, in one byte each. The node stores
// each increment's token, so a lost increment is detected even if an unanswered one makes up
// the total.
type ledger struct {
	first uint64 // the first token; ledgers use disjoint ranges

	mu   sync.Mutex
	rows []outcome // indexed by token - first
	sums [outcomes]uint64
}

// open returns the token of a new increment.
func (l *ledger) open() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows = append(l.rows, asked)
	return l.first + uint64(len(l.rows)-1)
}

// close records the outcome of an increment.
func (l *ledger) close(token uint64, o outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows[token-l.first] = o
	l.sums[o]++
}

// add adds the ledger's counts of each outcome to r.
func (l *ledger) add(r *Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Acknowledged += l.sums[acknowledged]
	r.Unanswered += l.sums[unanswered]
	r.Refused += l.sums[refused]
}

// audit compares the ledger with the tokens that the node has stored. It returns the number of
// acknowledged increments that are missing, and the number of stored ones that were duplicated,
// refused or never sent.
func (l *ledger) audit(tokens []uint64) (lost, invented uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lost = l.sums[acknowledged]
	for _, token := range tokens {
		row := token - l.first // out of range for a token of another ledger
		if row >= uint64(len(l.rows)) || l.rows[row] == refused || l.rows[row] == found {
			invented++
			continue
		}
		if l.rows[row] == acknowledged {
			lost--
		}
		l.rows[row] = found
	}
	return lost, invented
}
