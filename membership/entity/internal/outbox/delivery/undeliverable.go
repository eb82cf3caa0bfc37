package delivery

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A refusal records the attempts of a message that its receiver's program cannot handle.
type refusal struct {
	first time.Time

	// expires is when a stored row is assumed to be gone, because it has not come back. Another host may
	// have delivered it. It is zero for a message that this host holds.
	expires time.Time

	// missed is set if the last measurement found no message as old as this one.
	missed bool
}

// undeliverable holds up to maxFailures refusals, by message ID. Reporter.mu guards it.
type undeliverable map[string]refusal

// note records the end of an attempt; see [Reporter.Note].
func (u undeliverable) note(m *store.Message, err error, returns time.Duration) {
	if m.IsAlarm() || !policy.Undeliverable(err) {
		if len(u) > 0 && policy.Classify(err) != policy.Waiting {
			delete(u, m.ID)
		}
		return
	}
	r, known := u[m.ID]
	if !known && len(u) >= maxFailures {
		return
	}
	if !known {
		r.first = time.Now()
	}
	if returns > 0 {
		r.expires = time.Now().Add(returns)
	}
	r.missed = false
	u[m.ID] = r
}

// prune forgets the rows that are gone, given a measurement of the backlog and its time.
//
// This host does not learn that another has delivered a row. It concludes so if the row has not come back
// in time, or if it was first refused before the oldest remaining message existed. A row has no age while
// it runs, so unless the queue is empty, the second reason must hold in two measurements in a row.
func (u undeliverable) prune(measured time.Time, b store.Backlog) {
	const rounding = time.Second
	for id, r := range u {
		if r.expires.IsZero() {
			continue
		}
		missed := measured.Sub(r.first) > b.OldestMessage+rounding
		confirmed := r.missed || b.Messages == 0
		if measured.After(r.expires) || missed && confirmed {
			delete(u, id)
			continue
		}
		r.missed = missed
		u[id] = r
	}
}
