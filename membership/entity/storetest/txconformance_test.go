package storetest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestConformanceRejectsBrokenTxStores(t *testing.T) {
	for fault, want := range map[string]string{
		"":                             "", // the control, which also shows that Memory implements every interface
		"swap erases meta":             "Records",
		"consumes missing messages":    "Atomicity",
		"sends despite a conflict":     "Atomicity",
		"hides certain failures":       "InvalidCommits",
		"always replaces the alarm":    "Alarms",
		"loses bodies":                 "Delivery",
		"counts only due rows":         "Backlog",
		"ignores versions":             "ConcurrentCommits",
		"claims without postponing":    "ConcurrentClaims",
		"drops a lone message":         "LoneCommits",
		"reports the previous version": "BatchedReads",
		"limits all kinds together":    "UpcomingKinds",
		"enqueues without the delay":   "Enqueue",
		"sends without the delay":      "DelayedSends",
		"never deletes a document":     "Documents",
		"sets a loser's document":      "ConcurrentDocuments",
		"copies no documents":          "BulkDocuments",
		"skips no key":                 "Upcoming",
		"ignores the old due time":     "Reschedule",
		"skips Scheduled":              "TableScheduled",
		"skips Ready":                  "TableReady",
		"skips List":                   "TableChange",
		"skips Change":                 "TableConcurrentChanges",
		"skips Measure":                "TableMeasure",
		"only pretends to drop":        "QueueAdmin",
		"ends a scan after a page":     "Scan",
	} {
		t.Run(fault, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				for _, c := range checks {
					if want != "" && c.name != want {
						continue
					}
					if err := c.run(t.Context(), brokenTx{NewMemory(), fault}); (err != nil) != (want != "") || errors.Is(err, errNotImplemented) {
						t.Errorf("%s: got error %v", c.name, err)
					}
				}
			})
		})
	}
}

func TestMemoryBacksOffToAnHour(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s := newScript(t.Context(), NewMemory())
		s.alarm("key", past)
		for want := time.Second; time.Since(time.Date(2000, 1, 4, 0, 0, 0, 0, time.UTC)) < 0; want = min(2*want, time.Hour) {
			due := s.claim("when due", 1, "key")[0].Due
			if !s.want(time.Until(due) == want, "postponed by %v, want %v", time.Until(due), want) {
				t.Fatal(s.err)
			}
			time.Sleep(want)
		}
	})
}

// brokenTx is a TxStore with one fault.
type brokenTx struct {
	*Memory
	fault string
}

func (b brokenTx) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if b.fault == "swap erases meta" {
		return b.Memory.Commit(ctx, entity.Commit{Kind: kind, Key: key, Old: old, State: state})
	}
	return b.Memory.Swap(ctx, kind, key, old, state)
}

func (b brokenTx) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	switch b.fault {
	case "consumes missing messages":
		c.Consume = slices.DeleteFunc(slices.Clone(c.Consume), func(id string) bool { return b.queue[id] == nil })
	case "drops a lone message":
		if len(c.Send) == 1 && !c.SetAlarm {
			c.Send = nil
		}
	case "sends without the delay":
		for i := range c.Send {
			c.Send[i].Due = time.Time{}
		}
	case "never deletes a document":
		c.SetDocument = c.SetDocument && len(c.Document) > 0
	case "always replaces the alarm":
		c.SetAlarm = true
	case "ignores versions":
		r, _ := b.Fetch(ctx, c.Kind, c.Key)
		c.Old, c.Consume = r.Version, nil
	}
	version, err := b.Memory.Commit(ctx, c)
	switch {
	case b.fault == "sends despite a conflict" && errors.Is(err, entity.ErrConflict):
		b.Memory.Commit(ctx, entity.Commit{Send: c.Send})
	case b.fault == "sets a loser's document" && errors.Is(err, entity.ErrConflict):
		b.mu.Lock()
		defer b.mu.Unlock()
		b.setDocumentLocked(name{c.Kind, c.Key}, c.Document)
	case b.fault == "hides certain failures" && errors.Is(err, entity.ErrStore):
		err = errors.New("failed")
	}
	return version, err
}

func (b brokenTx) Enqueue(ctx context.Context, m entity.Message) error {
	if b.fault == "enqueues without the delay" {
		m.Due = time.Time{}
	}
	return b.Memory.Enqueue(ctx, m)
}

func (b brokenTx) WriteRows(ctx context.Context, rows entity.Rows) error {
	if b.fault == "copies no documents" {
		defer clear(b.documents)
	}
	return b.Memory.WriteRows(ctx, rows)
}

func (b brokenTx) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	if b.fault == "claims without postponing" {
		return b.Pending(ctx, kind, limit)
	}
	rows, err := b.Memory.Claim(ctx, kind, limit)
	for i := range rows {
		if b.fault == "loses bodies" {
			rows[i].Body = nil
		}
	}
	return rows, err
}

func (b brokenTx) Backlog(ctx context.Context, kind string) (entity.Backlog, error) {
	backlog, err := b.Memory.Backlog(ctx, kind)
	if b.fault == "counts only due rows" {
		backlog.LateAlarms = len(b.reached(kind, 100, now(), due))
	}
	return backlog, err
}

func (b brokenTx) Drop(ctx context.Context, id string) (bool, error) {
	if b.fault == "only pretends to drop" {
		return b.Retry(ctx, id)
	}
	return b.Memory.Drop(ctx, id)
}

func (b brokenTx) Scan(ctx context.Context, kind, cursor string, limit int) ([]entity.Entry, string, error) {
	page, next, err := b.Memory.Scan(ctx, kind, cursor, limit)
	if b.fault == "ends a scan after a page" {
		next = ""
	}
	return page, next, err
}

func (b brokenTx) Upcoming(ctx context.Context, q entity.QueueQuery) ([]entity.QueueEntry, time.Time, error) {
	if b.fault == "skips no key" {
		q.Skip = nil
	}
	rows, now, err := b.Memory.Upcoming(ctx, q)
	if b.fault == "limits all kinds together" {
		rows = rows[:min(len(rows), q.Limit)]
	}
	return rows, now, err
}

func (b brokenTx) FetchVersion(ctx context.Context, kind, key string) (uint64, error) {
	version, err := b.Memory.FetchVersion(ctx, kind, key)
	if b.fault == "reports the previous version" && version > 0 {
		version--
	}
	return version, err
}

func (b brokenTx) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	if b.fault == "ignores the old due time" {
		changes[0].OldDue = time.Time{}
	}
	return b.Memory.Reschedule(ctx, changes)
}

func (b brokenTx) NativeStore() any { return b.Memory }

func (b brokenTx) AroundQueue(ctx context.Context, op string, run func(context.Context) (int, error)) error {
	if b.fault == "skips "+op {
		return nil
	}
	_, err := run(ctx)
	return err
}
