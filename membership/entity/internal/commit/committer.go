package commit

import (
	"context"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// ErrRevoked reports that a run did not commit, because its activation was killed.
var ErrRevoked = errors.New("the activation was killed")

// ErrLate reports that a call was not admitted, because its commit would end after its deadline.
var ErrLate = errors.New("the commit would be too late")

// A Mode opens the committers of a host.
type Mode interface {
	// Open returns the committer of an activation, with the state and the encoded dedup.Meta that
	// the host holds in memory.
	Open(key, state, meta string, a Activation) Committer

	// Durable reports whether a state outlives its activation without the host's table.
	Durable() bool

	// Shared reports whether separated instances can write the host's keys at any time.
	Shared() bool

	// MayBeShared is like Shared, and also expects a separated instance that the host has yet to
	// notice.
	MayBeShared() bool

	// Doubt records that the store may differ from any state that the host has loaded; see
	// [Committer.Doubted].
	Doubt()
}

// A Committer loads and commits the state of one activation. Only the entity's goroutine may call
// it, except for CheckVersion, State, Meta, Revoke and Abort.
type Committer interface {
	// Admit returns an error if the invocation of a method, a view or an alarm may not run now. It
	// also returns the time that the reply will probably be held.
	Admit(ctx context.Context, inv *protocol.Invocation) (flow.Estimate, error)

	// Load returns the committed state, unless the activation's own copy is fresh enough. If stale
	// is set, the activation has no valid copy.
	Load(ctx context.Context, need Freshness, stale bool) (s Snapshot, loaded bool, err error)

	// Doubted reports whether the host has found a reason to doubt the state since it was read. The
	// next handler then needs the [Latest] one.
	Doubted() bool

	// CheckVersion reads the stored version. If another process has written the key, it invalidates
	// the activation, whose state is then doubted. A read that fails changes nothing.
	CheckVersion(ctx context.Context)

	// Schedule sets the alarms of the committed state, if they differ from the stored ones, as
	// after a change to the program. No commit may be in flight.
	Schedule(ctx context.Context, s Snapshot) error

	// Idle reports whether no reply is waiting for a commit.
	Idle() bool

	// RepairDocument is like Schedule for s.Document. After ErrDocument, the loaded state is still
	// usable.
	RepairDocument(ctx context.Context, s Snapshot) error

	// Deduplicate sets r.Repeated and r.Result if the invocation of r has already taken effect.
	Deduplicate(ctx context.Context, r *Run) error

	// Commit makes r take effect. If it returns genserver.Later, it has held the reply, and answers
	// the call through the activation. After any other error the activation's copy is stale.
	Commit(ctx context.Context, r *Run) error

	// Acknowledge notes that a client has the result of a call, which later commits then omit.
	Acknowledge(client, seq uint64)

	// Fence writes s again, and returns its new version.
	Fence(ctx context.Context, s Snapshot) (version uint64, err error)

	// Replace commits s without a run, after Load, even if that could not read the metadata. It
	// keeps the receipts, adds the request IDs of an export, and ends the backoff of the alarm. In
	// memory mode it takes the field Imports too.
	Replace(ctx context.Context, s Snapshot, exported *dedup.Meta) error

	// Delete is like Replace for a snapshot without a state. It leaves no data in the replies of
	// request IDs.
	Delete(ctx context.Context, s Snapshot) error

	// Erase is like Delete. It leaves no reply at all, and no error of the alarm.
	Erase(ctx context.Context, s Snapshot) error

	// Wait blocks until no reply is held.
	Wait()

	// Remember keeps the state of an activation that is ending, for a [Guessed] load by the next
	// one. It must follow Wait, and state must be that of the last Load or Commit.
	Remember(state []byte)

	// State returns the committed state if that is kept in memory, and otherwise "".
	State() string

	// Meta is like State for the encoded dedup.Meta, which is empty if that is zero.
	Meta() string

	// Revoke refuses all further commits. A write that has begun may still take effect.
	Revoke()

	// Abort records the failure of a delivery whose run will never reach Commit. It reports whether
	// no earlier attempt of the invocation can take effect either, so that the failure may be its
	// answer.
	Abort(inv protocol.Invocation, failure protocol.Result) (settled bool)
}

// An Activation is the user of a [Committer]. The committer calls it without holding its lock.
type Activation interface {
	// Answer sends a held reply, once its state is durable. Calls are in the order of the runs.
	Answer(Reply)

	// Invalidated reports that the committed state may differ from the one that watchers have seen.
	Invalidated()

	// Committed reports the duration of a group commit.
	Committed(took time.Duration)

	// Stopping reports whether the activation is about to end.
	Stopping() bool

	// StopIfIdle begins to end the activation if nothing needs it, and reports whether it did.
	StopIfIdle() bool
}

// Alarms is the host's schedule of alarms.
type Alarms interface {
	// Set schedules the alarm of a key, or removes it if at is 0. An alarm that already has that
	// time keeps its backoff.
	Set(key string, at store.AlarmTime)

	// Reset is like Set after the key's alarm has run, so the new one has no backoff.
	Reset(key string, at store.AlarmTime)
}

// A Freshness is the state that a handler needs in store mode. The values are in order of
// strictness, and those up to Uncommitted let a handler run while a commit is in flight.
type Freshness int

const (
	// Guessed is like Uncommitted, and also accepts the state that the key's last activation on this host
	// has left. That saves a read. The commit checks the guess, and fails with a conflict if it was wrong.
	Guessed Freshness = iota

	// Uncommitted accepts changes that are still being written. The handler must be repeatable.
	Uncommitted

	// Cached accepts any state that was durable, because the write checks the version.
	Cached

	// Recent accepts a state that is at most CacheAge old, or older while the store fails.
	Recent

	// Confirmed reads the store, unless the run overlaps with another update, whose commit is about to check the
	// version. It is then like Uncommitted, so the updates of a hot key still share their commits.
	Confirmed

	// Latest reads the store.
	Latest
)

// Checked returns the freshness that replaces f if other processes write the key too.
func (f Freshness) Checked() Freshness {
	if f <= Uncommitted {
		return Confirmed
	}
	return Latest
}

// CacheAge is the time after which a [Recent] state is checked against the store.
const CacheAge = 2 * time.Second

// A Run is the outcome of one handler, before it has taken effect.
type Run struct {
	// Invocation is zero unless the handler is a method, a view or an alarm.
	Invocation protocol.Invocation

	// Reply holds the result, and the caller of a run whose reply may be held.
	Reply

	// Snapshot is the state after the run. If Changed is set, the committer may keep the slice
	// until the next change.
	Snapshot

	Messages []store.Message

	ReadOnly bool // the handler cannot change the state
	Delivery bool // the handler is that of a message or an alarm
	RanAlarm bool // the key's alarm was due, and has succeeded
	Repeated bool // Result is that of an earlier attempt, and no handler ran

	// Fresh reports that a run without effects need not check whether its state is still current.
	Fresh bool

	// Deferred allows the committer to hold the reply. Otherwise Commit waits for the write.
	Deferred bool

	// duplicate marks a Repeated message that has yet to be consumed, because only its request ID is known.
	duplicate bool
}

// A Reply is the answer to the call of a method, a view or an alarm.
type Reply struct {
	Context context.Context // of the call
	From    genserver.From
	Result  protocol.Result
	Changed bool // the run changed the state

	// Took is the duration of the handler, if it is that of a message, an alarm, or a method in
	// store mode.
	Took time.Duration

	// For a poll, Seen is that of the invocation, and StateHash is the hash of the observed state.
	Seen      []byte
	StateHash uint64
}

// fail answers the call with the error of its commit.
func (r *Reply) fail(err error) {
	if err == protocol.ErrConflict {
		err = protocol.ConflictAfter(r.Took)
	}
	r.From.ReplyError(err)
}

// setAlarm updates the schedule after a commit.
func setAlarm(alarms Alarms, key string, at store.AlarmTime, ranAlarm bool) {
	if ranAlarm {
		alarms.Reset(key, at)
	} else {
		alarms.Set(key, at)
	}
}
