package compat

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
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

// claims is the queue.Adapter and the queue.Finder of a store that has only entity.TxStore.Claim. That
// store decides which rows the host gets, including those of other hosts' keys, and doubles a row's delay
// with every claim. A claim can be neither renewed nor returned.
type claims struct {
	adapter
	pace queue.Pace

	roundTrip time.Duration // the duration of the quickest claim, up to maxRoundTrip
	spacing   time.Duration // after the last claim of an idle queue

	warning sync.Once
}

func (c *claims) NewFinder() queue.Finder { return c }

func (c *claims) Measure(ctx context.Context, kind string) (store.Backlog, error) {
	return c.config.Client.Backlog(ctx, kind)
}

// Window finds no rows, because the store can list only the oldest ones.
func (c *claims) Window(context.Context, store.WindowQuery) ([]store.Row, time.Time, error) {
	return nil, c.config.Client.Now(), nil
}

// Held finds no rows, because a claim looks like a backoff.
func (c *claims) Held(context.Context, store.HeldQuery) ([]store.Row, time.Time, error) {
	return nil, c.config.Client.Now(), nil
}

// Find implements [queue.Finder], for a store that can only claim rows. It makes one claim if the host has room and
// c.pace, the schedule of reads, says that a read is due. Progress.Next tells the caller when to call again.
func (c *claims) Find(ctx context.Context, d queue.Demand, _ bool) (queue.Progress, error) {
	// Apply the host's hints: read at once if a row has been added, and no later than when a known row becomes due.
	if d.Enqueued {
		c.pace.Wake()
	}
	c.pace.Expect(d.Expected)

	// The host is full, so it makes no claim. If a read is due, stored rows may be waiting for room. Contended then
	// tells the host not to let new messages overtake those rows.
	if d.Limit == 0 {
		return queue.Progress{Next: time.Now().Add(policy.PollInterval), Contended: c.pace.Due()}, nil
	}
	if !c.pace.Due() {
		return queue.Progress{Next: c.pace.Next()}, nil
	}

	began, limit := time.Now(), min(d.Limit, maxClaim)
	messages, err := c.config.Client.Claim(ctx, c.config.Kind, limit)
	foundWork := len(messages) > 0
	c.pace.Rest(began, foundWork) // plans the next read, which comes sooner after work was found
	if err == nil {
		c.spaceOut(time.Since(began)) // slow claims make an idle queue poll less often
	}
	if len(messages) == limit {
		// A full claim suggests that more rows are due, so bring the next read forward from the time that Rest has
		// planned. It still waits for the brief WakePause. If the claims followed each other at once, the whole backlog
		// of one busy key would be claimed and postponed in one burst.
		c.pace.Expect(time.Now().Add(queue.WakePause))
	}

	p := queue.Progress{Next: c.pace.Next()}
	for _, m := range messages {
		p.Claimed = append(p.Claimed, store.Row{Message: m, Size: len(m.Body), Status: store.StatusRunning})
	}
	return p, err
}

// spaceOut postpones the next poll of an idle queue in proportion to the cost of the last claim. A claim has
// no [queue.Floor], so it reads the index entries of all consumed rows while a snapshot is open.
func (c *claims) spaceOut(took time.Duration) {
	c.roundTrip = min(c.roundTrip, took)
	if !c.pace.Idle() {
		return
	}
	c.spacing = queue.NextSpacing(c.spacing, took-c.roundTrip)
	c.pace.Poll = time.Now().Add(max(c.spacing, policy.PollInterval))
}

// Change grants every lease without the store's knowledge, and ignores all other changes. An alarm that
// is also claimed meanwhile is no longer due when its second delivery arrives.
func (c *claims) Change(_ context.Context, changes []store.Change) (rows []store.Row, _ error) {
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
				c.config.Log.Warn("entity.RetryAfter needs a LeaseStore; this store applies its own backoff instead")
			})
		}
	}
	return rows, nil
}
