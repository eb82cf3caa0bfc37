package entity

import (
	"errors"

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
	// encoded, or that a saved state cannot be decoded. The saved state is kept.
	ErrBadState = genserver.NewError("entity-bad-state", "cannot encode or decode the state")

	// ErrActivation reports that the entity did not start, because Kind.Init failed or
	// the state cannot be decoded. The error also matches the cause, if that has a code.
	ErrActivation = genserver.NewError("entity-activation", "activation failed")

	// ErrStore reports that the [Store] failed to load the state. The call had no effect
	// on the state.
	ErrStore = genserver.NewError("entity-store", "cannot load the state")

	// ErrUnknownOutcome reports that the [Store] failed during a write. The update may
	// have taken effect, or may still do so, at most once.
	ErrUnknownOutcome = genserver.NewError("entity-unknown-outcome", "outcome of the write is unknown")

	// ErrNoStore reports a call to [Entity.Fence] in memory mode.
	ErrNoStore = genserver.NewError("entity-no-store", "kind has no store")
)

// errRetry reports that no handler ran, because the entity is stopping or the host is not
// its owner. [Call] tries again, and never returns it.
var errRetry = genserver.NewError("entity-retry", "entity is not active on this host")
