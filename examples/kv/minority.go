package main

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// away reports whether a member is known not to answer.
func away(m membership.Member) bool {
	return m.Status == membership.StatusDown || m.Status == membership.StatusStopped
}

// stale reports whether more than half of the members are away, or were since the node
// last got what the others have: they may have written without it.
func (st *store) stale() bool {
	if all := st.node.Members(); 2*len(slices.DeleteFunc(all, away)) < len(all) {
		st.cut++
	}
	return st.cut > 0
}

// cutOff returns how often the node found itself in a minority. Who has since got what
// the others have passes that count back, and so makes it 0 unless it has grown.
func (st *store) cutOff(_ context.Context, _ genserver.From, synced int) (int, error) {
	if st.stale() && synced == st.cut {
		st.cut = 0
	}
	return st.cut, nil
}

// rejoin has a node that is back from a minority get what it missed. It does not wait for
// members that stay away, or a short partition would stop a majority for as long as they do.
func (st *store) rejoin() {
	var last, synced int
	for since := time.Now(); st.ctx.Err() == nil; pause(st.ctx) {
		cut, _ := genserver.Call[int](st.ctx, st.node.Kernel(), "kv", "cut off", synced) // 0 after an error: ask again
		if synced = 0; cut == 0 || cut != last {
			last, since = cut, time.Now()
		}
		if time.Since(since) < patience { // links come back one after the other
			continue
		}
		synced = cut
		for _, m := range st.node.Members() {
			if m.ID != st.node.ID() && !away(m) && st.pull(fingerprint(st.node.Ring()), m.ID) != nil {
				synced = 0
			}
		}
	}
}
