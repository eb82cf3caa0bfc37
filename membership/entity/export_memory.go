package entity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
)

// maxExportHops is the length of a chain of messages in memory for which an export waits. The messages
// of a busy kind never end.
const maxExportHops = 8

// awaitMessages waits until the kinds in memory have delivered their pending messages, and the messages that those send
// in turn. The export of an idle service then has only states. Reaching a limit on the wait is no error, because the
// export includes each message that remains.
func (x *exporter) awaitMessages(ctx context.Context, kinds []string) error {
	deadline := time.Now().Add(x.wait())
	var awaited map[string]bool // the messages of the current hop, by ID
	var backoff flow.Backoff
	for hops := 0; ; {
		pending, isComplete, err := x.listMessages(ctx, kinds)
		if err != nil {
			return err
		}

		// A hop is the set of messages that were pending when the previous hop ended. It ends once none of them is
		// pending, which only a complete listing can show. Before the first hop, awaited is empty.
		if isComplete {
			maps.DeleteFunc(awaited, func(id string, _ bool) bool { return !pending[id] })
		}
		hopEnded := isComplete && len(awaited) == 0
		if hopEnded {
			if len(pending) == 0 || hops == maxExportHops {
				return nil
			}
			awaited = pending
			hops++
		}

		if time.Now().After(deadline) {
			return nil
		}
		if !backoff.Wait(ctx, flow.PollMax, nil) {
			return context.Cause(ctx)
		}
	}
}

// listMessages returns the IDs of the messages that the kinds are about to deliver. The result isComplete is false if
// the limit of MaxAdminRows may have hidden further messages.
func (x *exporter) listMessages(ctx context.Context, kinds []string) (ids map[string]bool, isComplete bool, _ error) {
	ids, isComplete = make(map[string]bool), true
	closed := make(map[string]bool) // whether a receiving kind is paused or has no host
	for _, kind := range kinds {
		rows, err := x.admin.Pending(ctx, kind, MaxAdminRows)
		if err != nil {
			return nil, false, fmt.Errorf("kind %q: %w", kind, err)
		}

		// A message that cannot be delivered now is not worth waiting for.
		stuck := 0
		for _, row := range rows {
			if _, known := closed[row.Kind]; !known {
				closed[row.Kind] = x.isClosed(ctx, row.Kind)
			}
			switch {
			case row.Parked, row.Postponed, row.Attempts > 0, row.Error != "", closed[row.Kind]:
				stuck++
			case row.Method == "": // an alarm needs no wait, because an import derives it from the exported state
			default:
				ids[row.ID] = true
			}
		}

		// A full listing counts as incomplete only if none of its rows is stuck. Stuck rows do not go away, so a kind with
		// many of them would otherwise delay each export by all of ExportOptions.Wait. If the wait ends too early as a
		// result, nothing is lost, because the export includes the messages that remain.
		isComplete = isComplete && len(rows)-stuck < MaxAdminRows
	}
	return ids, isComplete, nil
}

// isClosed reports whether a kind is known to receive no messages, because it is paused or has no host.
func (x *exporter) isClosed(ctx context.Context, kind string) bool {
	paused, err := x.admin.Paused(ctx, kind)
	if errors.Is(err, ErrNoHost) {
		x.found[kind] = true // ExportOptions.All must not omit its messages in silence
		return true
	}
	return paused
}
