package commit

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file handles request IDs. A key's latest ones are in its record, and the earlier ones in the store's table.
// Rows are added only by commits, so the version check also covers a lookup in the table.
// The name of a request ID is its hash, by which the rows are sorted.

// lookupsPerPage is the number of lookups in the table after which a key adds a page of its names to the filter.
// The page costs about as much as those lookups, so a key that soon becomes dormant loses little.
const lookupsPerPage = 8

// tableRequests is the knowledge that an activation has of its rows. The committer's mutex guards it.
type tableRequests struct {
	moving   []store.Request // the rows of the commit in flight
	inFilter coverage        // the names for which a miss in the Bloom filter proves that the key has no row
	lookups  int             // the reads of the table; see lookupsPerPage
}

// deduplicateRequest is the part of Deduplicate for a call or a message that is new, and has a request ID.
func (c *storeCommitter) deduplicateRequest(ctx context.Context, r *Run) error {
	id, isMessage := r.Invocation.RequestID, r.Invocation.Store != ""
	first, found, err := c.findRequest(ctx, id.Name)
	switch {
	case err != nil:
		return err
	case !found:
		err = c.checkRoom(1)
	case first.ID != *id: // the ID was used for a different request
		err = protocol.ErrRequestID
	default:
		r.Result, r.Repeated = first.Result, true
		r.duplicate = isMessage
	}

	if err == nil || isMessage { // the refusal of a message is no failure of its handler
		return err
	}

	// Repeated keeps the handler from running, and commits the refusal as the call's result.
	r.Result, r.Repeated = protocol.Failure(err), true
	return nil
}

// findRequest looks for a request ID in the record, then in the commit in flight, and then in the
// table.
func (c *storeCommitter) findRequest(ctx context.Context, name [16]byte) (row store.Request, found bool, err error) {
	now := time.Now()
	c.mu.Lock()
	row, found = c.meta.FindRequest(name, now)
	moved, known := c.meta.Moved, c.requests
	c.mu.Unlock()
	if found || !moved.Any(now) {
		return row, found, nil
	}

	if i := slices.IndexFunc(known.moving, func(row store.Request) bool { return row.ID.Name == name }); i >= 0 {
		row = known.moving[i]
	} else if !c.mode.filter.excludes(known.inFilter, name) {
		row, err = c.readRequest(ctx, name)
	}

	// KeepRequests may have become shorter since the row was written.
	return row, moved.Has(row, now) && now.Sub(row.Moved.Time()) < c.mode.KeepRequests, err
}

// readRequest reads a row, and at every lookupsPerPage-th call adds the key's next page of names to
// the filter.
func (c *storeCommitter) readRequest(ctx context.Context, name [16]byte) (store.Request, error) {
	m := c.mode
	c.mu.Lock()
	c.requests.lookups++
	covered := m.filter.current(c.requests.inFilter)
	extend := !covered.all && c.requests.lookups%lookupsPerPage == 0
	c.mu.Unlock()
	if extend {
		rows, next, err := m.Requests.Heads(ctx, m.Kind, c.key, covered.through, 1)
		if err != nil {
			return store.Request{}, err
		}
		m.filter.add(rows)
		c.mu.Lock()
		c.requests.inFilter = coverage{generation: covered.generation, through: next, all: next == nil}
		c.mu.Unlock()
	}
	return m.Requests.Find(ctx, m.Kind, c.key, name)
}

// checkRoom returns an error unless the key can keep n more requests.
func (c *storeCommitter) checkRoom(n int) error {
	if c.mode.Requests.Open() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.meta.CheckRoom(n)
}

// addRequestLocked keeps the result of a run that joins g.
func (c *storeCommitter) addRequestLocked(g *group, r *Run) {
	c.meta.AddRequest(r.Invocation.RequestID, r.Result, time.Now(), c.mode.KeepRequests)
	if !c.mode.Requests.Open() {
		c.meta.LimitResults()
		return
	}
	g.mayMove = true
	g.bytes += len(r.Result)
}

// finalizeRequestsLocked moves the request IDs out of a record that has too many. The commit of g
// then writes them as rows of the table.
func (c *storeCommitter) finalizeRequestsLocked(g *group) {
	if !g.mayMove || !c.meta.Crowded() {
		return
	}
	if c.meta.Moved == (dedup.Moved{}) {
		// These are the key's first rows, and movedRequests adds every new row to the filter. So the
		// filter will have all of them without a read of the table.
		c.requests.inFilter = c.mode.filter.current(coverage{})
		c.requests.inFilter.all = true
	}
	g.requests = c.meta.MoveRequests(time.Now())
	c.requests.moving = g.requests
}

// movedRequests follows a commit that has written rows. If the filter got them earlier, it could start over
// and then read a page that lacks them.
func (c *storeCommitter) movedRequests(rows []store.Request) {
	c.mode.Requests.Added()
	c.mode.filter.add(rows)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.moving = nil
}

// eraseRows reduces each result in the table that exceeds a length to its tag, even in an expired row. It precedes
// the commit of an erasure, whose version check proves that no row was added meanwhile.
func (c *storeCommitter) eraseRows(ctx context.Context, maxResult int) error {
	m := c.mode
	exists, err := m.Requests.ExistsFor(ctx, m.Kind, c.key)
	if err != nil || !exists && !c.meta.Moved.Any(time.Now()) {
		return err
	}
	return m.Requests.Erase(ctx, m.Kind, c.key, maxResult)
}
