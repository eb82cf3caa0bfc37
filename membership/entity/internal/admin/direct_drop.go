package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/pause"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// fenceAttempts exceeds the number of commits that can precede that of a running handler: one group in
// flight, and the next.
const fenceAttempts = 3

func (d Direct) drop(ctx context.Context, q Request) (Reply, error) {
	pending := func(ctx context.Context, limit int) ([]store.Row, error) { return d.Queue.List(ctx, q.Kind, limit) }
	row, idleUntil := listings{pending, d.Delayed}.find(ctx, q.Name)
	found, err := d.repair(ctx, q, d.Client.Drop)
	if err != nil || !found {
		return Reply{Found: found}, err
	}
	if time.Now().Before(idleUntil) {
		return Reply{Found: true, Idle: true}, nil
	}
	if row == nil || !row.IsAlarm() || !mayBeTaken(row) {
		return Reply{Found: true}, d.recall(ctx, q.Kind)
	}
	err = d.endBatches(ctx, q.Kind, row)
	if err != nil && !errors.Is(err, protocol.ErrIncomplete) {
		err = fmt.Errorf("%w: the alarm was deleted, but may continue with another batch; pause the kind, and drop it again: %v", protocol.ErrIncomplete, err)
	}
	return Reply{Found: true}, err
}

// mayBeTaken reports whether a host holds a row, or is about to.
func mayBeTaken(r *store.Row) bool {
	return r.Status == store.StatusRunning || time.Until(r.Due) < policy.Lookahead
}

// endBatches follows the deletion of an alarm's row, and returns once no host can write that row again.
//
// An alarm whose handler calls Tx.Continue runs in batches, one right after another. The commit of each batch writes the
// alarm's row again, which would undo the deletion. So fence makes the commit of the running batch fail, and dropAgain
// deletes the row if that commit came first.
//
// A host may also have taken the row for a batch that has yet to start. A recall makes the hosts give up such rows, but
// a host can still start the batch until the recall ends. So after a recall, endBatches calls fence and dropAgain once
// more, and returns if the row has not been rewritten.
func (d Direct) endBatches(ctx context.Context, kind string, alarm *store.Row) error {
	var backoff flow.Backoff
	recalled := false
	for {
		if err := d.fence(ctx, alarm.Key); err != nil {
			return err
		}
		rewritten, err := d.dropAgain(ctx, kind, alarm)
		switch {
		case err != nil:
			return err
		case rewritten: // a host may have taken the new row, so another recall is needed
			recalled = false
			if !backoff.Wait(ctx, flow.PollMax, nil) {
				return ctx.Err()
			}
		case recalled:
			return nil
		default:
			if err := d.recall(ctx, kind); err != nil {
				return err
			}
			recalled = true
		}
	}
}

// fence changes only the version of a key, so that a handler which is running now cannot commit later. After
// fenceAttempts conflicts, that handler has either committed or lost to another writer.
func (d Direct) fence(ctx context.Context, key string) error {
	for range fenceAttempts {
		r, err := d.States.Read(ctx, key)
		if err != nil || r.Version == 0 { // a write would only add the key's name
			return err
		}
		_, err = d.States.Write(ctx, store.Commit{Key: key, Old: r.Version, State: r.State, Meta: r.Meta})
		if !errors.Is(err, protocol.ErrConflict) {
			return err
		}
	}
	return nil
}

// dropAgain deletes the row of a dropped alarm if a batch has written it again, and reports whether one has.
// An alarm for any other time is a new one, and stays.
func (d Direct) dropAgain(ctx context.Context, kind string, alarm *store.Row) (bool, error) {
	if has, err := d.Client.Has(ctx, kind, alarm.ID); !has {
		return false, err
	}
	rows, err := d.Queue.List(ctx, kind, MaxRows)
	same := func(r store.Row) bool { return r.ID == alarm.ID && r.Created.Equal(alarm.Created) }
	if err != nil || !slices.ContainsFunc(rows, same) {
		return false, err
	}
	_, err = d.Client.Drop(ctx, alarm.ID)
	return true, err
}

func (d Direct) dropMessages(ctx context.Context, q Request) (int, error) {
	count, err := d.Client.DropMessages(ctx, q.Kind, string(q.Key))
	if err != nil || count == 0 {
		return count, err
	}
	return count, d.recall(ctx, q.Kind)
}

// recall follows the deletion of rows, and returns once no instance starts them any more.
//
// Every instance counts, whichever kinds it lists: it registers before its hosts start, but lists a kind only
// after that host has begun to deliver.
func (d Direct) recall(ctx context.Context, kind string) error {
	if has, err := d.HasReplicas(ctx); err == nil && !has {
		return nil
	}
	return pause.Recall(ctx, d.Records, kind)
}
