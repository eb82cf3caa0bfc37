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
// last got what the others have: they may have written without it. While they are, each
// call raises st.cut.
func (st *store) stale() bool {
	if all := st.node.Members(); 2*len(slices.DeleteFunc(all, away)) < len(all) {
		st.cut++
	}
	return st.cut > 0
}

// cutOff returns st.cut. Who has since got what the others have passes that number back,
// and so makes it 0 unless it has grown.
func (st *store) cutOff(_ context.Context, _ genserver.From, synced int) (int, error) {
	if st.stale() && synced == st.cut {
		st.cut = 0
	}
	return st.cut, nil
}

// rejoin has a node that is back from a minority get what it missed, once from each member.
// It serves when all but one have answered, or all that are not away: to wait for the dead
// would stop a majority for good. The rest are asked when they are back. But if a member is
// behind, the node may have missed a ring, and the dead may be all who have a key.
func (st *store) rejoin() {
	var last, synced int
	var missing []string // members that have not answered since
	var behind bool      // one that has, had not caught up with the ring
	for since := time.Now(); st.ctx.Err() == nil; pause(st.ctx) {
		cut, _ := genserver.Call[int](st.ctx, st.node.Kernel(), "kv", "cut off", synced) // 0 after an error: ask again
		again := cut != 0 && cut != last
		if last, synced = cut, 0; again {
			since, behind = time.Now(), false
		}
		early := time.Since(since) < patience // links come back one after the other
		var still []string
		failed := false
		for _, m := range st.node.Members() {
			switch {
			case m.ID == st.node.ID() || !again && !slices.Contains(missing, m.ID):
			case early || away(m):
				still = append(still, m.ID)
			default:
				l, err := st.pull(fingerprint(st.node.Ring()), m.ID)
				if behind = behind || l.Behind; err != nil {
					still, failed = append(still, m.ID), true
				}
			}
		}
		if missing = still; !early && (len(missing) <= 1 || !failed && !behind) {
			synced = cut
		}
	}
}
