package soak

import "sync"

// An outcome is what a caller knows of an increment.
type outcome byte

const (
	asked        outcome = iota // it has no answer yet
	acknowledged                // it was answered
	unanswered                  // it may have been counted, or not
	refused                     // it certainly reached no node
	found                       // the node has it in the end
	outcomes
)

// A ledger has every increment that one node was asked for. The node writes down the token of
// each, so that one that is lost is missed whatever became of the others. It takes a byte each.
type ledger struct {
	first uint64 // token; ledgers have no token in common

	mu   sync.Mutex
	rows []outcome // by token
	sums [outcomes]uint64
}

// open returns the token of a new increment.
func (l *ledger) open() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows = append(l.rows, asked)
	return l.first + uint64(len(l.rows)-1)
}

// close says what became of an increment.
func (l *ledger) close(token uint64, o outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows[token-l.first] = o
	l.sums[o]++
}

// add adds up the increments of which an outcome is known.
func (l *ledger) add(r *Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Acknowledged += l.sums[acknowledged]
	r.Unanswered += l.sums[unanswered]
	r.Refused += l.sums[refused]
}

// audit returns how many acknowledged increments are not among those that the node has, and how
// many of these nobody made, or made once only.
func (l *ledger) audit(tokens []uint64) (lost, invented uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lost = l.sums[acknowledged]
	for _, token := range tokens {
		row := token - l.first // of a token from elsewhere it is beyond all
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
