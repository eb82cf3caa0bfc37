package sqlbase

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// Applies reports whether the conditions of c hold for a row.
func Applies(c entity.QueueChange, row *entity.Message) bool {
	return row.Attempts == c.OldAttempts && (c.OldDue.IsZero() || c.OldDue.Equal(row.Due))
}

// ClaimDelay returns the time by which a claim postpones a row that has had the given attempts.
func ClaimDelay(attempts int) time.Duration {
	return min(time.Second<<min(max(attempts, 0), 12), MaxBackoff)
}

// Claim implements the method of [entity.TxStore] with the leases of s. It writes only if a row is due.
func Claim(ctx context.Context, s entity.LeaseStore, kind string, limit int) ([]entity.Message, error) {
	// Reschedule skips the rows that another transaction has locked. Those rows stay at the head of the queue, so each
	// round lists enough rows to get past those of the earlier rounds.
	tried := make(map[string]bool)
	for {
		listLimit := min(limit, math.MaxInt/2) + len(tried) // the cap keeps the sum from overflowing
		rows, _, err := s.Upcoming(ctx, entity.QueueQuery{Kinds: []string{kind}, Limit: listLimit})
		if err != nil {
			return nil, err
		}
		rows = slices.DeleteFunc(rows, func(e entity.QueueEntry) bool { return tried[e.ID] })

		// Claim up to limit rows, or fewer if their bodies reach PageBytes.
		var changes []entity.QueueChange
		for _, e := range Prefix(rows, limit, PageBytes, func(e entity.QueueEntry) int { return e.Size }) {
			tried[e.ID] = true
			changes = append(changes, entity.QueueChange{
				ID: e.ID, OldDue: e.Due, OldAttempts: e.Attempts,
				Delay: ClaimDelay(e.Attempts), Attempts: e.Attempts + 1, WithBody: true,
			})
		}
		if len(changes) == 0 {
			return nil, nil
		}

		// Another round follows only if every row was skipped. MaxCount ends the search in a long queue of locked rows.
		claimed, err := s.Reschedule(ctx, changes)
		if err != nil || len(claimed) > 0 || len(tried) >= MaxCount {
			return claimed, err
		}
	}
}

// HexList returns a JSON array of keys in hexadecimal, because a key need not be valid text.
func HexList(keys []string) string {
	encoded := make([]string, len(keys))
	for i, key := range keys {
		encoded[i] = hex.EncodeToString([]byte(key))
	}
	list, _ := json.Marshal(encoded) // strings cannot fail
	return string(list)
}
