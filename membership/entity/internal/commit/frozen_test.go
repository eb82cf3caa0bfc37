package commit

import (
	"bytes"
	"runtime"
	"testing"
)

func TestFrozenStateSharesOnlyAnEqualLargeState(t *testing.T) {
	for size, wantShared := range map[int]bool{minFrozenState - 1: false, minFrozenState: true} {
		var f frozenState
		state := make([]byte, size)
		first := f.copyOf(state)
		kept := f.last.Value() // nil if a collection has just run
		second := f.copyOf(state)
		collected := wantShared && kept == nil
		if shared := &first[0] == &second[0]; shared != wantShared && !collected {
			t.Errorf("%d bytes: the copies are shared: %t, want %t", size, shared, wantShared)
		}

		state[size-1] = 1
		if !bytes.Equal(f.copyOf(state), state) {
			t.Errorf("%d bytes: got the old state after a change, want the new one", size)
		}
		if second[size-1] != 0 {
			t.Errorf("%d bytes: the change has reached an earlier copy", size)
		}
		runtime.KeepAlive(kept)
	}
}

func TestGroupDoesNotOverwriteAnUnchangedState(t *testing.T) {
	g := group{sameState: true, last: Snapshot{State: []byte("old")}}
	next := append(g.stateBuffer(), "new"...)
	if string(g.last.State) != "old" || string(next) != "new" {
		t.Errorf("got the states %q and %q, want old and new", g.last.State, next)
	}
}
