package commit

import (
	"bytes"
	"weak"
)

// minFrozenState is the size below which a new copy of a state is cheaper than a weak pointer.
const minFrozenState = 8 << 10

// A frozenState lets successive commits of an unchanged state share one immutable copy. Its pointer is
// weak, so that an idle entity keeps no buffer.
type frozenState struct{ last weak.Pointer[[]byte] }

// copyOf returns a copy of state, which must not be modified.
func (f *frozenState) copyOf(state []byte) []byte {
	if len(state) < minFrozenState {
		return bytes.Clone(state)
	}
	if last := f.last.Value(); last != nil && bytes.Equal(*last, state) {
		return *last
	}

	frozen := bytes.Clone(state)
	f.last = weak.Make(&frozen)
	return frozen
}
