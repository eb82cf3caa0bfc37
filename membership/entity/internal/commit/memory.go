package commit

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// InMemory is the [Mode] of a host without a store.
type InMemory struct {
	Alarms   Alarms
	Journals *Journals

	// Send queues the messages of a run, all or none. The error is ErrFull if there are too many.
	Send func(messages []store.Message, fromDelivery bool) error
}

// Open implements [Mode].
func (m *InMemory) Open(key, state, meta string, _ Activation) Committer {
	now := time.Now()
	c := &memoryCommitter{mode: m, key: key, opened: now, meta: dedup.Unpack(meta, now)}
	c.committed = SnapshotOf([]byte(state), &c.meta)
	return c
}

// Durable implements [Mode].
func (m *InMemory) Durable() bool { return false }

// Shared implements [Mode].
func (m *InMemory) Shared() bool { return false }

// MayBeShared implements [Mode].
func (m *InMemory) MayBeShared() bool { return false }

// Doubt implements [Mode].
func (m *InMemory) Doubt() {}

// trimInterval is the number of receipts after which a memoryCommitter trims them, which takes time
// proportional to their number.
const trimInterval = 256

// A memoryCommitter holds the only copy of a state. Its lock makes a run's state, alarm, messages and
// receipt take effect together, before or after a kill. Only messages get receipts, because only an
// outbox repeats an attempt that may have run.
type memoryCommitter struct {
	mode   *InMemory
	key    string
	opened time.Time

	mu        sync.Mutex
	committed Snapshot   // written only by the entity's goroutine, which may read it without the lock
	meta      dedup.Meta // moves with the state
	receipts  int        // counts those that were added
	revoked   bool
}

func (c *memoryCommitter) Admit(_ context.Context, inv *protocol.Invocation) (flow.Estimate, error) {
	switch {
	case inv.Client != 0 && inv.Message == "": // the client expects a receipt, so its placement is out of date
		return 0, protocol.ErrRetry
	case inv.RequestID != nil: // the message waits for a host that can keep its ID
		return 0, protocol.ErrOtherStore
	case inv.Store != "" && !inv.Deletes:
		// The caller will not delete the message's row, and this host cannot, so the message would be
		// delivered forever.
		return 0, protocol.ErrOtherStore
	}
	return 0, nil
}

func (c *memoryCommitter) Load(_ context.Context, _ Freshness, stale bool) (Snapshot, bool, error) {
	return c.committed, stale, nil
}

func (c *memoryCommitter) Doubted() bool { return false }

func (c *memoryCommitter) CheckVersion(context.Context) {}

func (c *memoryCommitter) Schedule(_ context.Context, s Snapshot) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.revoked {
		c.committed = s
		s.SaveAlarms(&c.meta)
		c.mode.Alarms.Set(c.key, s.Alarm)
	}
	return nil
}

func (c *memoryCommitter) Deduplicate(_ context.Context, r *Run) (err error) {
	inv := &r.Invocation
	if inv.Client == 0 && inv.Store == "" {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if inv.Store == "" {
		c.meta.Begin(c.opened)
		r.Result, r.Repeated, err = c.meta.Lookup(inv)
	} else if c.meta.HasRow(inv.Message) {
		r.Result, r.Repeated = protocol.Result{protocol.ResultConsumed}, true
	}
	return err
}

// needsReceipt reports whether a later attempt must recognize a run in memory mode.
func needsReceipt(r *Run) bool {
	inv := &r.Invocation
	switch {
	case r.Repeated:
		return false
	case inv.Store != "":
		return !r.Result.Failed()
	case inv.Client != 0:
		// A failure needs a receipt only to keep an earlier attempt, which is in doubt, from running
		// later.
		return !r.Result.Failed() || inv.InDoubt
	}
	return false
}

// addReceiptLocked records the run of a message.
func (c *memoryCommitter) addReceiptLocked(r *Run) {
	now := time.Now()
	if !r.Result.Failed() {
		c.meta.Imports.Add(&r.Invocation, len(c.committed.State) > 0)
	}
	switch {
	case r.Invocation.Store != "":
		c.meta.AddRow(r.Invocation.Message, now)
		r.Result = protocol.Result{protocol.ResultConsumed}
	case r.Result.Failed():
		c.meta.Add(&r.Invocation, r.Result, now)
	default: // the reply to a message is discarded
		c.meta.Add(&r.Invocation, protocol.Result{protocol.ResultReply}, now)
	}
	c.receipts++
	if c.receipts%trimInterval == 0 {
		c.meta.Trim(now)
	}
}

// Commit implements [Committer].
func (c *memoryCommitter) Commit(_ context.Context, r *Run) error {
	// A receipt records the run of a message, so that a repetition is recognized.
	receipt := needsReceipt(r)
	if !r.Changed && len(r.Messages) == 0 && !receipt {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.revoked { // the activation was killed
		return ErrRevoked
	}
	if len(r.Messages) > 0 { // first, because only this step can fail
		// An export must not contain a message without the change of state that has sent the message. So an export
		// undoes the sends that happen while it runs. For that purpose, beginSend enters two things in the export's
		// journal: the IDs of the messages, and the key's state from before its first send. If an export reads the key
		// after beginSend, it waits for c.mu, and so finds the new state.
		s := c.mode.Journals.beginSend(c.key, r.Messages, c.recordLocked)

		// r.Delivery marks the run of a message or an alarm, which gets a higher limit on queued messages. A message
		// leaves the outbox only after its run has committed, so a full outbox would otherwise deadlock.
		err := c.mode.Send(r.Messages, r.Delivery)
		c.mode.Journals.endSend(s, nil) // nil: in memory, the outcome of a send is never in doubt
		if err != nil {
			return err
		}
	}

	if receipt {
		c.addReceiptLocked(r)
	}
	if !r.Changed {
		return nil
	}

	// An alarm that has run is scheduled again even if its time is the same.
	if r.Alarm != c.committed.Alarm || r.RanAlarm {
		setAlarm(c.mode.Alarms, c.key, r.Alarm, r.RanAlarm)
	}
	c.committed = r.Snapshot
	r.SaveAlarms(&c.meta) // the metadata carries the alarms when the key moves
	return nil
}

// recordLocked returns a copy of the committed state, whose buffer the activation reuses.
func (c *memoryCommitter) recordLocked() (store.Record, error) {
	return store.Record{State: bytes.Clone(c.committed.State)}, nil
}

func (c *memoryCommitter) Acknowledge(uint64, uint64) {}

func (c *memoryCommitter) Fence(context.Context, Snapshot) (uint64, error) {
	return 0, protocol.ErrNoStore
}

func (c *memoryCommitter) Remember([]byte) {}

func (c *memoryCommitter) Wait() {}

func (c *memoryCommitter) State() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return string(c.committed.State)
}

func (c *memoryCommitter) Meta() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.meta.Trim(time.Now())
	return c.meta.Pack()
}

func (c *memoryCommitter) Revoke() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.revoked = true
}

// Abort adds a receipt even if inv is not in doubt yet. Its sender may have handed the message to
// another host, whose attempt would be too old for a key without receipts.
func (c *memoryCommitter) Abort(inv protocol.Invocation, failure protocol.Result) bool {
	if inv.Client != 0 {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.meta.Add(&inv, failure, time.Now())
	}
	return true
}

func (c *memoryCommitter) Idle() bool { return true }
