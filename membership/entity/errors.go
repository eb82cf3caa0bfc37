package entity

import (
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Errors of this package, in addition to [ErrConflict]. Those that a call can return
// have codes, so [errors.Is] matches them across nodes. A full queue is reported as
// transport.ErrOverload.
var (
	// ErrConfig reports an invalid [Kind] or kind name.
	ErrConfig = protocol.ErrConfig

	// ErrKey reports a key that is empty or longer than [MaxKeyLen].
	ErrKey = protocol.ErrKey

	// ErrNoHost reports that no member was ready to host the kind. It accompanies the
	// error of a context that ended during the wait for one; see also [Host.Drain].
	ErrNoHost = protocol.ErrNoHost

	// ErrTooManyKeys reports that a new key was refused because its owner already holds
	// Kind.MaxKeys keys.
	ErrTooManyKeys = protocol.ErrTooManyKeys

	// ErrStateTooLarge reports that an update was rolled back because the encoded state
	// would exceed Kind.MaxState, or the limits on nesting and on elements.
	ErrStateTooLarge = protocol.ErrStateTooLarge

	// ErrBadState reports that an update was rolled back because its state cannot be
	// encoded and decoded again, or that a saved state does not fit its type; see
	// Kind.Upgrade. The saved state is kept.
	ErrBadState = protocol.ErrBadState

	// ErrActivation reports that the entity did not start, because Kind.Init failed or
	// the state cannot be decoded. The error also matches the cause, if that has a code.
	ErrActivation = protocol.ErrActivation

	// ErrStore reports that the [Store] failed to load the state, or failed a write that
	// certainly had no effect. The call had no effect on the state.
	ErrStore = protocol.ErrStore

	// ErrUnknownOutcome reports that the [Store] failed during a write, or that a method's
	// call ended without an answer. The update may have taken effect, or may still do so, at
	// most once.
	ErrUnknownOutcome = protocol.ErrUnknownOutcome

	// ErrInTransaction reports a call that could change a state from the handler of a method,
	// a view or an alarm, which may run more than once. Use [Method.Send] instead.
	ErrInTransaction = protocol.ErrInTransaction

	// ErrMoving reports that [Kind.Scan] could not list every key, because keys were moving
	// between hosts in memory mode, or into a store. The scan can be repeated.
	ErrMoving = protocol.ErrMoving

	// ErrOldHost reports that a request needs a host whose release cannot serve it.
	ErrOldHost = protocol.ErrOldHost

	// ErrIncomplete reports that the result of an [Admin] lacks some hosts, which the error names, or some keys.
	ErrIncomplete = protocol.ErrIncomplete

	// ErrExists reports that [Admin.Import] has kept the state of a key, which differs from the imported one.
	ErrExists = protocol.ErrExists

	// ErrRequestID reports that the ID in [Method.CallWithID] belongs to another request, which has committed. With
	// Method.SharesIDs, that may be the same request through the other method. The call had no effect.
	ErrRequestID = protocol.ErrRequestID

	// ErrTooManyRequests reports that [Method.CallWithID] was refused, because the key cannot keep another ID
	// until one expires. The call had no effect.
	ErrTooManyRequests = protocol.ErrTooManyRequests

	// ErrNoStore reports a call to [Entity.Fence], [Method.SendAt] or [Method.CallWithID] in memory mode.
	ErrNoStore = protocol.ErrNoStore
)

// RetryAfter returns an error by which the handler of a message or an alarm asks to run again after d, as
// for an HTTP status 429 with a Retry-After header. The handler may wrap it, or join it with other errors in any order.
// The transaction is rolled back, but the run is not logged, and does not count as an attempt.
//
// The delay is at least 100 ms and at most a year, plus a jitter of up to a quarter or 30 seconds. A store
// that is not a [LeaseStore] applies its own backoff instead. To a call, the result is an ordinary error.
func RetryAfter(d time.Duration) error { return protocol.RetryAfter(d) }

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
	if errors.Is(err, ErrUnknownOutcome) {
		return false
	}
	return transport.NotDelivered(err) || errors.Is(err, ErrConflict) || errors.Is(err, ErrStore) || errors.Is(err, protocol.ErrExpired)
}
