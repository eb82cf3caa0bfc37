package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/internal/roster"
)

// keepAllRequests takes the place of the kind's KeepRequests, which only its hosts know. It shortens no ID's life.
const keepAllRequests = 100 * 365 * 24 * time.Hour

// erase is like [Host.erase], but cannot stop the key's entity. Its commit changes the key's version, so a host that
// still has the state cannot write it again. If that host commits first, erase starts over.
func (d Direct) erase(ctx context.Context, q Request) (r Reply, _ error) {
	if _, err := d.read(ctx, q); err != nil {
		return r, err
	}
	e := erasure{Direct: d, kind: q.Kind, key: string(q.Key)}
	var backoff flow.Backoff
	err := e.attempt(ctx)
	for errors.Is(err, protocol.ErrConflict) {
		if !backoff.Wait(ctx, flow.PollMax, nil) {
			return Reply{Count: e.count}, fmt.Errorf("%w: a host that is out of reach keeps updating the key; stop its calls, or connect to that host", protocol.ErrIncomplete)
		}
		err = e.attempt(ctx)
	}
	// An instance may still have the state or the rows. An empty record counts too, because an earlier erasure may
	// have failed at this step.
	if err == nil && e.existed && d.Queue != nil {
		err = d.announceErasure(ctx, q.Kind)
	}
	if err == nil && d.Queue != nil {
		err = d.Queue.PruneErrors(ctx)
	}
	return Reply{Count: e.count}, err
}

// announceErasure makes the instances load the states of a kind again. The recall reaches their next jobs. Calls
// read no pause, so the news for them travels in the record that each instance reads for its heartbeat.
func (d Direct) announceErasure(ctx context.Context, kind string) error {
	var backoff flow.Backoff
	err := d.countErasure(ctx, kind)
	for errors.Is(err, protocol.ErrConflict) && backoff.Wait(ctx, flow.PollMax, nil) {
		err = d.countErasure(ctx, kind)
	}
	if err != nil {
		return fmt.Errorf("%w: the key is erased, but a replica may still pass its state to a handler: %v", protocol.ErrIncomplete, err)
	}
	return d.recall(ctx, kind)
}

func (d Direct) countErasure(ctx context.Context, kind string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*store.TimeoutOf(d.Records)) // for a read and a write
	defer cancel()
	stored, err := d.Records.Fetch(ctx, roster.Key)
	replicas := roster.Parse(stored.State)
	if err != nil || len(replicas.Entries) == 0 {
		return err
	}
	replicas.CountErasure(kind)
	_, err = d.Records.Commit(ctx, store.Commit{Key: roster.Key, Old: stored.Version, State: replicas.Marshal()})
	return err
}

// An erasure holds the results of the attempts to erase one key.
type erasure struct {
	Direct
	kind, key string
	count     int  // of the messages and the state
	existed   bool // the key had a record or a message
}

// attempt erases the key once, without a host. It fails with a conflict if a host commits meanwhile.
func (e *erasure) attempt(ctx context.Context) error {
	// Open the key as a host would, with stubs for the parts that only a host has.
	mode := &commit.InStore{
		Life: ctx, Kind: e.kind, Client: e.States, Requests: e.Requests, KeepRequests: keepAllRequests, Alarms: noSchedule{},
		Writers:   noWriters{},
		MayCreate: func(string) (bool, <-chan struct{}) { return true, nil },
	}

	const heldState, heldMeta = "", "" // only a host has any data of the key in memory
	noActivation := new(repair)
	c := mode.Open(e.key, heldState, heldMeta, noActivation)

	// Load the state before deleting the messages. A handler may commit after the deletion, and send its key another
	// message. That commit changes the version that was loaded, so c.Erase fails with a conflict.
	const forceRead = true
	old, _, err := c.Load(ctx, commit.Latest, forceRead)
	if err != nil && !errors.Is(err, protocol.ErrBadState) { // unreadable metadata is replaced
		return err
	}
	if err := e.dropMessages(ctx); err != nil {
		return err
	}

	// Read the record itself, for its version and the hash of its document. Version 0 means that the key was never
	// stored. Write nothing then, because the write would put the key's name in the store.
	record, err := e.States.Read(ctx, e.key)
	if err != nil || record.Version == 0 {
		return err
	}
	e.existed = true

	// The next record has no state and no alarms.
	next := old
	next.State = nil
	clearedAlarms := make([]store.AlarmTime, len(old.Alarms)) // a zero time for each alarm
	next.Advance(clearedAlarms, dedup.Cause{Ran: dedup.NoAlarm})

	// If the key has a document, which Kind.Document has derived from its state, delete that too. A Document without
	// JSON requests the deletion. The store requires a call of EnableDocuments before any commit that has a Document.
	if meta, _ := dedup.ParseMeta(record.Meta); meta.Document != (dedup.DocumentHash{}) {
		next.Document = &store.Document{Force: true}
		if err := e.Pages.EnableDocuments(ctx); err != nil {
			return err
		}
	}
	err = c.Erase(ctx, next)
	if err == nil && len(old.State) > 0 {
		e.count++
	}
	return err
}

func (e *erasure) dropMessages(ctx context.Context) error {
	if e.Queue == nil {
		return nil
	}
	n, err := e.Client.DropMessages(ctx, e.kind, e.key)
	e.count += n
	if n > 0 {
		e.existed = true
	}
	return err
}

// noSchedule is the [commit.Alarms] of a process that runs no alarms.
type noSchedule struct{}

func (noSchedule) Set(string, store.AlarmTime) {}

func (noSchedule) Reset(string, store.AlarmTime) {}

// noWriters is the [commit.Writers] of a process that keeps no state.
type noWriters struct{}

func (noWriters) Separated() bool { return false }

func (noWriters) Replica() bool { return false }

func (noWriters) ForeignWrites() uint64 { return 0 }
