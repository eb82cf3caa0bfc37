package main

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// away reports whether a member is down or stopped.
func away(m membership.Member) bool {
	return m.Status == membership.StatusDown || m.Status == membership.StatusStopped
}

// stale reports whether the node is in a minority, or has been in one and has not synced
// since. The majority may have accepted writes in the meantime. Each call in a minority
// increments st.cut, which invalidates any sync in progress.
func (st *store) stale() bool {
	if all := st.node.Members(); 2*len(slices.DeleteFunc(all, away)) < len(all) {
		st.cut++
	}
	return st.cut > 0
}

// cutOff returns st.cut. rejoin reads that value, syncs, and passes it back as synced.
// If it is unchanged, the node has had a majority throughout and is no longer stale.
func (st *store) cutOff(_ context.Context, _ genserver.From, synced int) (int, error) {
	if st.stale() && synced == st.cut {
		st.cut = 0
	}
	return st.cut, nil
}

// rejoin runs in its own goroutine. When the node regains a majority, rejoin pulls the
// missed writes once from each member. The node resumes serving in either of two cases:
//
//   - At most one member has not replied. Every acknowledged write is on two replicas,
//     so this node has it.
//   - Every live member has replied, and all of them have synced with the current ring.
//     Waiting for dead members would block a majority permanently. If a live member has
//     not synced, the ring may have changed, and a key may exist only on dead members.
//
// The remaining members are pulled when they return.
func (st *store) rejoin() {
	var last, synced int
	var missing []string // members not yet pulled since the partition
	var behind bool      // a pulled member had not synced with the ring
	for since := time.Now(); st.ctx.Err() == nil; pause(st.ctx) {
		cut, _ := genserver.Call[int](st.ctx, st.node.Kernel(), "kv", "cut off", synced) // 0 on error, which causes a retry
		again := cut != 0 && cut != last
		if last, synced = cut, 0; again {
			since, behind = time.Now(), false
		}
		early := time.Since(since) < patience // give the other members time to reconnect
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
