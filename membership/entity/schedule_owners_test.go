package entity_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// This file records when each host learns of a move. The news may come from any member, so the
// state of one link does not tell.

// moveNotice is how long the new owner of a key waits for the previous one to learn of the move.
const moveNotice = 250 * time.Millisecond

// A ringView is the ring of a kind's hosts, as one of them has seen it since the given time.
type ringView struct {
	ring  *hashring.Snapshot
	since time.Time
}

// ringViews holds the successive views of each host of one kind.
type ringViews map[string][]ringView

// followRing records the views that a node has of a kind, until ctx is done.
func (l *runLedger) followRing(ctx context.Context, node *membership.Cluster, kind string) {
	router := route.NewRouter(node, kind)
	for {
		p := router.Placement()
		l.mu.Lock()
		if l.views[kind] == nil {
			l.views[kind] = make(ringViews)
		}
		views := l.views[kind]
		views[node.ID()] = append(views[node.ID()], ringView{p.Ring, time.Now()})
		l.mu.Unlock()

		select {
		case <-p.Outdated:
		case <-ctx.Done():
			return
		}
	}
}

// ownedSince reports whether host took itself for the owner of key at the given time, and since when.
func (v ringViews) ownedSince(host, key string, at time.Time) (since time.Time, owns bool) {
	for _, view := range slices.Backward(v[host]) {
		if view.since.After(at) {
			continue
		}
		if owner, _ := view.ring.Owner(key); owner != host {
			break
		}
		since, owns = view.since, true
	}
	return since, owns
}

// isLate reports whether, at the given time, the host from had yet to learn that key had moved to the host to,
// although that one had known it for moveNotice.
func (v ringViews) isLate(from, to, key string, at time.Time) bool {
	had, stillOwns := v.ownedSince(from, key, at)
	moved, alreadyOwns := v.ownedSince(to, key, at)
	return stillOwns && alreadyOwns && moved.After(had) && at.Sub(moved) >= moveNotice
}

// lostToLateJob reports whether a lost run is a job that a late host has started, or has overlapped one.
// The host other has repeated the run, or has replaced its state.
func (v ringViews) lostToLateJob(key string, h *keyHistory, lost *handlerRun, other string) bool {
	if lost.job && v.isLate(lost.host, other, key, lost.began) {
		return true
	}
	return slices.ContainsFunc(h.runs, func(r *handlerRun) bool {
		overlaps := !r.began.After(lost.ended) && !r.ended.Before(lost.base.at)
		return r.job && r.host == other && overlaps && v.isLate(other, lost.host, key, r.began)
	})
}

func TestLedgerFindsTheHostThatIsLate(t *testing.T) {
	view := func(owner string, ms int64) ringView {
		ring := testenv.Must(hashring.New(hashring.Options{}, hashring.Node{ID: owner}))
		return ringView{ring.Snapshot(), time.UnixMilli(ms)}
	}
	views := ringViews{
		"old": {view("old", 0), view("new", 2000)},
		"new": {view("old", 0), view("new", 1000), view("new", 1100)},
	}
	for ms, want := range map[int64]bool{999: false, 1249: false, 1250: true, 1999: true, 2000: false} {
		if got := views.isLate("old", "new", "key", time.UnixMilli(ms)); got != want {
			t.Errorf("at %d ms, the previous owner is late: %t, want %t", ms, got, want)
		}
		if views.isLate("new", "old", "key", time.UnixMilli(ms)) {
			t.Errorf("at %d ms, the new owner is late", ms)
		}
	}
}
