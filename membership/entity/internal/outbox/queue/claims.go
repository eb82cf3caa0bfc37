package queue

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// maxClaim limits the rows of one claim, and so their bytes.
	maxClaim = 64

	// maxRoundTrip is the most of a claim's duration that counts as the distance to the store. A host that
	// starts during a backup has seen no quick claim.
	maxRoundTrip = 100 * time.Millisecond
)

// claims finds rows in a store that has only entity.TxStore.Claim. That store decides which rows the host
// gets, including those of other hosts' keys, and doubles a row's delay with every claim. A claim can be
// neither renewed nor returned.
type claims struct {
	queue *Queue
	pace  pace

	roundTrip time.Duration // the duration of the quickest claim, up to maxRoundTrip
	spacing   time.Duration // after the last claim of an idle queue

	warning sync.Once
}

func (c *claims) next(ctx context.Context, d Demand, _ bool) (Progress, error) {
	if d.Enqueued {
		c.pace.wake()
	}
	c.pace.expect(d.Expected)
	if d.Limit == 0 {
		return Progress{Next: time.Now().Add(policy.PollInterval), Contended: c.pace.due()}, nil
	}
	if !c.pace.due() {
		return Progress{Next: c.pace.next()}, nil
	}
	began, limit := time.Now(), min(d.Limit, maxClaim)
	messages, err := c.queue.config.Client.Claim(ctx, c.queue.config.Kind, limit)
	c.pace.rest(began, len(messages) > 0)
	if err == nil {
		c.spaceOut(time.Since(began))
	}
	if len(messages) == limit {
		// Without a pause, the whole backlog of one busy key would be claimed and postponed at once.
		c.pace.expect(time.Now().Add(wakePause))
	}
	p := Progress{Next: c.pace.next()}
	for _, m := range messages {
		p.Claimed = append(p.Claimed, store.Row{Message: m, Size: len(m.Body), Status: store.StatusRunning})
	}
	return p, err
}

// spaceOut postpones the next poll of an idle queue in proportion to the cost of the last claim. A claim has
// no [floor], so it reads the index entries of all consumed rows while a snapshot is open.
func (c *claims) spaceOut(took time.Duration) {
	c.roundTrip = min(c.roundTrip, took)
	if !c.pace.idle() {
		return
	}
	c.spacing = nextSpacing(c.spacing, took-c.roundTrip)
	c.pace.poll = time.Now().Add(max(c.spacing, policy.PollInterval))
}

// change grants every lease without the store's knowledge, and ignores all other changes. An alarm that
// is also claimed meanwhile is no longer due when its second delivery arrives.
func (c *claims) change(changes []store.Change) (rows []store.Row) {
	for _, change := range changes {
		switch change.Status {
		case store.StatusRunning:
			m := store.Message{ID: change.ID, Kind: change.Kind, Key: change.Key, Due: time.Now().Add(change.Delay), Attempts: change.Attempts}
			if m.ID == "" {
				m.ID = protocol.NewMessageID()
			}
			rows = append(rows, store.Row{Message: m, Status: store.StatusRunning})
		case store.StatusPostponed:
			c.warning.Do(func() {
				c.queue.config.Log.Warn("entity.RetryAfter needs a LeaseStore; this store applies its own backoff instead")
			})
		}
	}
	return rows
}
