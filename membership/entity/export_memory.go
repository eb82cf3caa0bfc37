package entity

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
)

// maxExportHops is the length of a chain of messages in memory for which an export waits. The messages
// of a busy kind never end.
const maxExportHops = 8

// awaitMessages waits until the kinds in memory have delivered their pending messages, and those that follow from them.
// The export of an idle service then has only states. That of a busy one also has the messages that are newer.
func (x *exporter) awaitMessages(ctx context.Context, kinds []string) error {
	deadline := time.Now().Add(x.wait())
	var awaited map[string]bool // the messages of the current hop, by ID
	var backoff flow.Backoff
	for hops := 0; ; {
		pending, isComplete, err := x.listMessages(ctx, kinds)
		if err != nil {
			return err
		}
		if isComplete {
			maps.DeleteFunc(awaited, func(id string, _ bool) bool { return !pending[id] })
		}
		if isComplete && len(awaited) == 0 {
			if len(pending) == 0 || hops == maxExportHops {
				return nil
			}
			awaited = pending
			hops++
		}

		if time.Now().After(deadline) {
			if hops > 1 { // the messages that are older than the export have arrived
				return nil
			}
			return fmt.Errorf("%w: the pending messages of %q are in memory, and have not been delivered within %v", ErrIncomplete, kinds, x.wait().Round(time.Second))
		}
		if !backoff.Wait(ctx, flow.PollMax, nil) {
			return context.Cause(ctx)
		}
	}
}

// listMessages returns the IDs of the messages that the kinds hold, and reports whether those are all. It fails
// for a message that is not about to be delivered.
func (x *exporter) listMessages(ctx context.Context, kinds []string) (ids map[string]bool, isComplete bool, _ error) {
	ids, isComplete = make(map[string]bool), true
	for _, kind := range kinds {
		rows, err := x.admin.Pending(ctx, kind, MaxAdminRows)
		if err != nil {
			return nil, false, fmt.Errorf("kind %q: %w", kind, err)
		}
		if len(rows) == MaxAdminRows {
			isComplete = false
		}
		for _, row := range rows {
			if row.Method == "" { // an alarm follows from its state
				continue
			}
			if row.Parked || row.Postponed {
				return nil, false, fmt.Errorf("kind %q: %w: its %s messages are in memory, and cannot be exported", kind, ErrIncomplete, row.Status)
			}
			ids[row.ID] = true
		}
	}
	return ids, isComplete, nil
}
