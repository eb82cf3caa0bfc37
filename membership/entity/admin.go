package entity

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// MaxAdminRows, 1,000, is the largest limit that [Admin.Top] and [Admin.Pending] accept.
const MaxAdminRows = admin.MaxRows

// An Admin inspects and repairs the entities of a whole cluster, without knowing their types. It is
// safe for concurrent use. It returns states and replies as CBOR, which wire.Unmarshal decodes. It
// takes states and requests as any value that encodes like the kind's type, or as [JSON] or [CBOR].
//
// A process that hosts any kind builds one from the result of service.Start:
//
//	admin := entity.Admin{Kernel: app.Node().Kernel(), Node: app.Node().ID()}
//
// Keys and states are user data, so the requests of an observer fail with transport.ErrDenied.
// The error wraps [ErrNoHost] if no member hosts the kind, and [ErrOldHost] if the request needs a
// host whose release lacks it. The methods that [StoreAdmin] has too need no host of their kind, if
// a host of another kind with Handlers has the same store.
type Admin struct {
	// Kernel is the local RPC endpoint that sends the requests.
	Kernel genserver.Kernel

	// Node is the ID of the member that forwards the requests to the hosts. It must have started
	// a host of any kind.
	Node string
}

// A Snapshot is the committed state of one key.
type Snapshot struct {
	// Host is the ID of the key's owner. It is empty if the state was read without a host of the
	// kind.
	Host string

	// Active reports whether the entity has a running server.
	Active bool

	// State is the encoded state, without Kind.Upgrade. It is empty if the key has none.
	State []byte
}

// A KeyLoad is the load of one key on one host, in the last 30 to 60 seconds.
type KeyLoad struct {
	// Kind and Key identify the entity, and Host is the ID of its host.
	Kind, Key, Host string

	// Calls is the number of calls, messages, alarms and timers that reached a handler. It is too
	// low by at most 1/128 of the kind's calls on the host.
	Calls uint64

	// Busy is the time spent in handlers, and Slowest is the longest run or commit. Fast handlers
	// are sampled, so a slow run among them may count up to a second less than it took.
	Busy, Slowest time.Duration

	// Waiting is the number of calls that now wait in the mailbox or for a commit.
	Waiting int

	// Size is the size of the encoded state in bytes.
	Size int
}

// A Pending is an undelivered message or a late alarm.
type Pending struct {
	// ID identifies it for [Admin.Retry] and [Admin.Drop].
	ID string

	// Kind and Key identify the receiver, and Method is empty for an alarm.
	Kind, Key, Method string

	// Request is the encoded request of a message. It is omitted if it exceeds 512 bytes.
	Request []byte

	// Created is the time at which the message was sent, or for which the alarm is scheduled.
	Created time.Time

	// Attempts counts the failed deliveries. In store mode it also counts one while a host holds
	// the row, and every claim if the Store is not a [LeaseStore].
	Attempts int

	// Error is the start of the last failure, if the store keeps it or a running host remembers it.
	Error string

	// Parked reports whether it runs again only after [Admin.Retry], because it has reached
	// Kind.MaxAttempts or has crashed its host repeatedly.
	Parked bool

	// Postponed reports whether it waits because its handler has returned a [RetryAfter].
	Postponed bool

	// Status is "waiting", "running", "failed", "blocked", "postponed", "crashed" or "parked". In
	// memory mode, a run shows after a second.
	Status string
}

// Get returns the state of a key. It does not activate the entity, wait for its handler, or
// delay its expiry. It waits while the key moves. In memory mode, the error wraps [ErrIncomplete]
// if the key has no state and its previous owner is down.
func (a Admin) Get(ctx context.Context, kind, key string) (Snapshot, error) {
	r, err := a.do(ctx, admin.GetEvent, admin.Request{Kind: kind, Key: []byte(key)})
	return Snapshot(r.Snapshot), err
}

// Call calls the method, the view or the event with the given name, as [Method.Call], [View.Call]
// or [Call] does, and returns the encoded reply. If the reply of Node is lost, the outcome is unknown.
// A method refuses a nil request, unless it takes an empty struct, a pointer or an interface.
func (a Admin) Call(ctx context.Context, kind, key, name string, req any) (reply []byte, err error) {
	q := admin.Request{Kind: kind, Key: []byte(key), Name: name}
	q.Body, q.JSON, err = encodeInput(req)
	if q.JSON != nil {
		q.Body, err = wire.FromJSON(q.JSON, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("entity: call %q: %w: %w", kind, transport.ErrBadRequest, err)
	}
	r, err := a.do(ctx, admin.CallEvent, q)
	return r.Body, err
}

// Scan yields the encoded states of a kind, with the guarantees of [Kind.Scan]. An error is the
// last value. In memory mode it wraps [ErrIncomplete] if a host is down.
func (a Admin) Scan(ctx context.Context, kind string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		visit := func(key string, state []byte) bool { return yield(Entry{key, state}, nil) }
		err := admin.Client(a).Scan(ctx, admin.Request{Kind: kind}, visit)
		if err != nil && err != protocol.ErrScanStopped {
			yield(Entry{}, fmt.Errorf("entity: scan %q: %w", kind, err))
		}
	}
}

// Top returns the limit busiest, the limit slowest and the limit largest among the keys that were
// recently called, once each and in no particular order. An empty kind selects all kinds.
//
// If a host did not answer, Top returns the keys of the others, and an error that wraps [ErrIncomplete].
func (a Admin) Top(ctx context.Context, kind string, limit int) ([]KeyLoad, error) {
	r, err := a.do(ctx, admin.TopEvent, admin.Request{Kind: kind, Limit: limit})
	var loads []KeyLoad
	for _, k := range r.Loads {
		k.Key, _ = url.PathUnescape(k.Key)
		loads = append(loads, KeyLoad(k))
	}
	return loads, err
}

// Pending returns up to limit of the undelivered messages and late alarms that the statistics of a
// kind count, the oldest first. In store mode these are the messages to the kind, and the Store must be a
// [QueueAdmin]. In memory mode they are the messages from the kind. The result can be incomplete,
// as that of [Admin.Top].
//
// If there are more, it prefers the oldest and the newest of the parked and failing rows, then the oldest
// waiting ones, and then postponed ones. Through a custom store, a message behind the oldest rows has the
// Method "?" and no Request.
func (a Admin) Pending(ctx context.Context, kind string, limit int) ([]Pending, error) {
	return a.listQueue(ctx, admin.PendingEvent, kind, limit)
}

func (a Admin) listQueue(ctx context.Context, event, kind string, limit int) ([]Pending, error) {
	r, err := a.do(ctx, event, admin.Request{Kind: kind, Limit: limit})
	return pendingOf(r), err
}

func pendingOf(r admin.Reply) (rows []Pending) {
	for _, p := range r.Pending {
		p.Key, _ = url.PathUnescape(p.Key)
		rows = append(rows, Pending(p))
	}
	return rows
}

// Retry ends the backoff of a message or an alarm that [Admin.Pending] lists for a kind, and
// reports whether it exists. A parked one starts over, with no attempts. A running one is left alone, and so
// is a new message whose first attempt may be running, unless the Store is no [LeaseStore].
func (a Admin) Retry(ctx context.Context, kind, id string) (found bool, err error) {
	r, err := a.do(ctx, admin.RetryEvent, admin.Request{Kind: kind, Name: id})
	return r.Found, err
}

// Drop deletes a message or an alarm that [Admin.Pending] lists for a kind, and reports whether it
// existed. Once it has succeeded, the handler does not start. One that is already running can still commit,
// except that of a stored message; see [QueueAdmin]. A dropped alarm stays unscheduled until its time changes.
// In store mode, dropping an alarm between its batches needs a [LeaseStore]; see [Tx.Continue].
//
// If a host did not answer, the error wraps [ErrIncomplete]. A row that was found is still deleted, but that
// host may start its handler. No host can have taken a parked or delayed row, so its drop succeeds regardless.
func (a Admin) Drop(ctx context.Context, kind, id string) (found bool, err error) {
	r, err := a.do(ctx, admin.DropEvent, admin.Request{Kind: kind, Name: id})
	return r.Found, err
}

// RetryAll is like [Admin.Retry] for all messages and late alarms of a kind that have failed, and counts
// them. It leaves running ones alone, unless the Store is no [LeaseStore]. The same goes for those that
// a [RetryAfter] postpones for more than another hour. If a host did not answer, the error wraps [ErrIncomplete].
func (a Admin) RetryAll(ctx context.Context, kind string) (int, error) {
	r, err := a.do(ctx, admin.RetryAllEvent, admin.Request{Kind: kind})
	return r.Count, err
}

// DropMessages deletes the undelivered messages to a key, and counts them. It stops the key's entity
// meanwhile, as [Admin.Set] does, and so ends a chain in which each message sends the next to the same
// key. The key keeps its state and its alarm. In memory mode, only the messages that the kind itself
// has sent are dropped. After a success, none of the messages starts. Among instances that cannot reach each other,
// that takes a second. If a host did not answer, the error wraps [ErrIncomplete].
func (a Admin) DropMessages(ctx context.Context, kind, key string) (int, error) {
	r, err := a.do(ctx, admin.DropMessagesEvent, admin.Request{Kind: kind, Key: []byte(key)})
	return r.Count, err
}

// Pause stops the delivery of the messages to a kind, and of its alarms, on all hosts. Once it has
// returned, none of their handlers starts. Running handlers finish, calls continue, and new messages wait
// without using up attempts. In memory mode they wait at their senders, within Kind.MaxQueue.
//
// The pause lasts until [Admin.Resume], and applies to hosts that start meanwhile. In store mode it is kept
// in the Store, and in memory mode for as long as any host of the kind runs. If a host did not answer,
// the others are paused and the error wraps [ErrIncomplete]. For a kind without
// Handlers, it wraps transport.ErrBadRequest.
func (a Admin) Pause(ctx context.Context, kind string) error {
	_, err := a.do(ctx, admin.PauseEvent, admin.Request{Kind: kind})
	return err
}

// Resume undoes [Admin.Pause], and has the same errors. It does nothing if the kind is not paused.
func (a Admin) Resume(ctx context.Context, kind string) error {
	_, err := a.do(ctx, admin.ResumeEvent, admin.Request{Kind: kind})
	return err
}

// Paused reports whether a kind is paused. It makes the hosts read that from their store, so unlike Stats.Paused
// it sees a recent [StoreAdmin.Pause]. The error wraps [ErrIncomplete] if no host could.
func (a Admin) Paused(ctx context.Context, kind string) (bool, error) {
	r, reloadErr := a.do(ctx, admin.ReloadPauseEvent, admin.Request{Kind: kind})
	if reloadErr != nil && (r.AllFailed || !errors.Is(reloadErr, ErrIncomplete)) {
		return false, reloadErr
	}
	census, err := membership.Operator{Kernel: a.Kernel, Node: a.Node}.Census(ctx)
	if err != nil {
		return false, fmt.Errorf("entity: %w", err)
	}

	hosted := false
	for _, member := range census {
		for _, k := range member.Kinds {
			if k.Kind == kind && k.Paused {
				return true, nil
			}
			hosted = hosted || k.Kind == kind
		}
	}
	if !hosted {
		return false, reloadErr
	}
	return false, nil
}

func (a Admin) do(ctx context.Context, event string, q admin.Request) (admin.Reply, error) {
	r, err := admin.Client(a).Do(ctx, event, q)
	if err != nil && !protocol.IsVerbatim(err) {
		return r, fmt.Errorf("entity: %s: %w", event, err)
	}
	return r, err
}
