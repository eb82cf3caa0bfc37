package entity

import (
	"errors"
	"slices"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Errors of this package, in addition to [ErrConflict]. Those that a call can return
// have codes, so [errors.Is] matches them across nodes. A full queue is reported as
// transport.ErrOverload.
var (
	// ErrConfig reports an invalid [Kind] or kind name.
	ErrConfig = errors.New("invalid configuration")

	// ErrKey reports a key that is empty or longer than [MaxKeyLen].
	ErrKey = genserver.NewError("entity-key", "invalid key")

	// ErrNoHost reports that no member was ready to host the kind. It accompanies the
	// error of a context that ended during the wait for one; see also [Host.Drain].
	ErrNoHost = genserver.NewError("entity-no-host", "no host is ready")

	// ErrTooManyKeys reports that a new key was refused because its owner already holds
	// Kind.MaxKeys keys.
	ErrTooManyKeys = genserver.NewError("entity-too-many-keys", "too many keys")

	// ErrStateTooLarge reports that an update was rolled back because the encoded state
	// would exceed Kind.MaxState, or the limits on nesting and on elements.
	ErrStateTooLarge = genserver.NewError("entity-state-too-large", "state too large")

	// ErrBadState reports that an update was rolled back because its state cannot be
	// encoded and decoded again, or that a saved state does not fit its type; see
	// Kind.Upgrade. The saved state is kept.
	ErrBadState = genserver.NewError("entity-bad-state", "cannot encode or decode the state")

	// ErrActivation reports that the entity did not start, because Kind.Init failed or
	// the state cannot be decoded. The error also matches the cause, if that has a code.
	ErrActivation = genserver.NewError("entity-activation", "activation failed")

	// ErrStore reports that the [Store] failed to load the state, or failed a write that
	// certainly had no effect. The call had no effect on the state.
	ErrStore = genserver.NewError("entity-store", "store failed")

	// ErrUnknownOutcome reports that the [Store] failed during a write, or that a method's
	// call ended without an answer. The update may have taken effect, or may still do so, at
	// most once.
	ErrUnknownOutcome = genserver.NewError("entity-unknown-outcome", "outcome of the write is unknown")

	// ErrInTransaction reports a call that could change a state from the handler of a method,
	// a view or an alarm, which may run more than once. Use [Method.Send] instead.
	ErrInTransaction = genserver.NewError("entity-in-transaction", "cannot call a method or an event from a transaction; use Send")

	// ErrMoving reports that [Kind.Scan] could not list every key in memory mode, because
	// keys were moving between hosts. The scan can be repeated.
	ErrMoving = genserver.NewError("entity-moving", "keys are moving between hosts")

	// ErrOldHost reports that a request needs a host of the first release with entities, which
	// cannot serve it.
	ErrOldHost = genserver.NewError("entity-old-host", "its release is too old for this request; upgrade it")

	// ErrIncomplete reports that the result of an [Admin] lacks some hosts, which the error names.
	ErrIncomplete = genserver.NewError("entity-incomplete", "the result is incomplete")

	// ErrNoStore reports a call to [Entity.Fence] in memory mode.
	ErrNoStore = genserver.NewError("entity-no-store", "kind has no store")
)

// SafeToRetry reports whether a call failed before its handler ran, or with [ErrConflict] or
// [ErrStore]. Such a call has not changed the entity's state and never will, so it can be
// repeated, although that may repeat the handler's effects outside the state. A retry need not
// succeed, for example after [ErrKey].
//
// SafeToRetry is false if the handler failed, and whenever the outcome is unknown. In the latter
// case the call can take effect after its deadline, so reading the state back does not
// settle it.
func SafeToRetry(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && len(joined.Unwrap()) > 0 {
		calls := slices.DeleteFunc(slices.Clone(joined.Unwrap()), func(err error) bool {
			return !errors.As(err, new(*genserver.RequestError))
		})
		return len(calls) > 0 && !slices.ContainsFunc(calls, func(err error) bool { return !SafeToRetry(err) })
	}
	if _, call := err.(*genserver.RequestError); !call && errors.As(err, new(*genserver.RequestError)) {
		return SafeToRetry(errors.Unwrap(err))
	}
	return !errors.Is(err, ErrUnknownOutcome) && (transport.NotDelivered(err) || errors.Is(err, ErrConflict) || errors.Is(err, ErrStore) || errors.Is(err, errExpired))
}

// errExpired reports that a call is older than the receipts of its key. Its data is a start time
// that the key accepts, as 8 bytes.
var errExpired = genserver.NewError("entity-expired", "call is older than the key's receipts")

// errOtherStore reports a message that its receiver could never consume.
var errOtherStore = genserver.NewError("entity-other-store", "the receiver does not use the sender's Store")

// errShed reports that a queued call was refused before its handler ran. Clients report it as
// transport.ErrOverload, which a handler cannot return without implying that it ran.
var errShed = genserver.NewError("entity-shed", "the entity cannot handle the call in time")

// errFull is like errShed for the limits on watches and on messages in memory.
var errFull = genserver.NewError("entity-full", "too many watches or undelivered messages")

// errRetry reports that no handler ran, because the entity is stopping or the host is not
// its owner. [Call] tries again, and never returns it.
var errRetry = genserver.NewError("entity-retry", "entity is not active on this host")
