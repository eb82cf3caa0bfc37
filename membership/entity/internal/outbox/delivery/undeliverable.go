package delivery

import (
	"maps"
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
	u[m.ID] = r
}

// prune forgets the rows that are gone, given the age of the oldest message at the time of a measurement.
//
// This host does not learn that another has delivered a row. It concludes so if the row has not come back
// in time, or if it was first refused before the oldest remaining message existed.
func (u undeliverable) prune(measured time.Time, oldest time.Duration) {
	const rounding = time.Second
	maps.DeleteFunc(u, func(_ string, r refusal) bool {
		if r.expires.IsZero() {
			return false
		}
		return measured.After(r.expires) || measured.Sub(r.first) > oldest+rounding
	})
}
