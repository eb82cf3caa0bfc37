package outbox

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// maxClaim limits the rows of one claim, and so their bytes.
const maxClaim = 64

// A claimer is the [source] for a store that offers only entity.TxStore.Claim. That store decides
// which rows the host gets, and doubles a row's delay with every claim. The host makes the first
// attempt of its own messages and alarms without the store's knowledge.
type claimer struct {
	*Store
	next time.Time // of a claim; belongs to Run
}

func (c *claimer) takeDue() time.Time {
	free := c.free()
	if free <= 0 {
		return time.Time{} // the end of a delivery wakes Run
	}
	if !time.Now().Before(c.next) {
		pause := c.claim(min(free, maxClaim))
		c.next = time.Now().Add(pause)
	}
	return c.next
}

// claim starts the delivery of up to limit rows, and returns the time until the next claim.
func (c *claimer) claim(limit int) time.Duration {
	if !c.ready() {
		return pollInterval
	}
	ctx, cancel := context.WithTimeout(c.Life, store.Timeout)
	defer cancel()
	rows, err := c.queue.Claim(ctx, c.Kind, limit)
	c.logQueueFailure(err)
	saturated := false
	for _, m := range rows {
		if !c.accept(&delivery{Message: m, pool: &c.incoming, backoff: backoff{failures: m.Attempts - 1}}) {
			saturated = true
		}
	}
	switch {
	case len(rows) == 0:
		return pollInterval
	case len(rows) < limit:
		// Rows are arriving, so poll again soon.
		return pollInterval / 10
	case saturated:
		// Pause briefly. Otherwise the whole backlog of one busy key would be claimed and postponed at
		// once.
		return 2 * time.Millisecond
	}
	return 0
}

func (c *claimer) takeScheduled() time.Time { return c.dispatcher.fireAlarms() }

func (c *claimer) kinds(context.Context) ([]string, error) { return nil, nil }

// A claim ends by itself, so the remaining methods have nothing to do.

func (c *claimer) maintain()              {}
func (c *claimer) sent()                  {}
func (c *claimer) returnLocked(*delivery) {}
func (c *claimer) droppedLocked(string)   {}
func (c *claimer) holdsRows() bool        { return false }
