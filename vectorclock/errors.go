package vectorclock

import "errors"

// Errors about an actor name, a count, a base clock or an encoding wrap one of these
// values. Test for them with [errors.Is].
var (
	// ErrActor reports an actor name that is empty, longer than [MaxActorLen], or not
	// valid UTF-8.
	ErrActor = errors.New("invalid actor name")

	// ErrCount reports a count that exceeds [MaxCount], or would after an increment.
	ErrCount = errors.New("count out of range")

	// ErrBase reports that a clock is incompatible with the base clock of an operation;
	// see [Clock.Compact], [Clock.AppendDelta] and [Clock.ApplyDelta].
	ErrBase = errors.New("base clock mismatch")

	// ErrEncoding reports input that is malformed, is not in canonical form, or exceeds
	// a decoder's limits.
	ErrEncoding = errors.New("invalid encoding")

	// ErrVersion reports an encoding version that this package does not support.
	ErrVersion = errors.New("unsupported version")
)
