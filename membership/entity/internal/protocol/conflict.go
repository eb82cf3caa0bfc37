package protocol

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// ConflictAfter returns the [ErrConflict] of a run whose handler has taken the given time. The error's data is
// that time in milliseconds, unless it is less than one.
func ConflictAfter(work time.Duration) error {
	if work < time.Millisecond {
		return ErrConflict
	}
	millis := uint32(min(work, MaxTimeout).Milliseconds())
	return &genserver.Error{Code: CodeOf(ErrConflict), Text: ErrConflict.Error(), Data: binary.BigEndian.AppendUint32(nil, millis)}
}

// SlowUpdate is the duration of a handler from which its run takes much of a key's rest among separated instances.
const SlowUpdate = 50 * time.Millisecond

// LostWork returns the time in a result of [ConflictAfter]. It is 0 for any other error.
func LostWork(conflict error) time.Duration {
	remote, ok := errors.AsType[*genserver.Error](conflict)
	if !ok || len(remote.Data) != 4 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint32(remote.Data)) * time.Millisecond
}
