package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file moves keys when nodes join and leave. Two rules keep quorums overlapping
// while the ring changes:
//
//   - Every request carries the fingerprint of its sender's ring. A node with a
//     different ring rejects it.
//   - A node serves a key only if it has been a replica of that key in every ring since
//     its last sync. A new replica therefore first pulls the key from all members. A
//     member that has answered the pull has the new ring, so its later writes include
//     the new replica.

// locate returns the fingerprint of the ring, and the server names of the live replicas
// of a key.
func locate(c *membership.Cluster, key string) (ring string, servers []string) {
	ring = fingerprint(c.Ring())
	for _, m := range c.FindOwners(key, copies) {
		if !away(m) {
			servers = append(servers, "kv@"+m.ID)
		}
	}
	return ring, servers
}

// fingerprint returns a string that identifies a ring.
func fingerprint(r *hashring.Snapshot) string { return fmt.Sprintf("%x", r.Fingerprint()) }

// ring returns the node's current ring. If the ring has changed, it appends it to
// st.rings, and records on disk that the store is no longer synced.
func (st *store) ring() *hashring.Snapshot {
	now := st.node.Ring()
	if n := len(st.rings); n == 0 || st.rings[n-1] != now {
		st.rings = append(st.rings, now)
		if st.self.Ring != "" && st.self.Ring != fingerprint(now) {
			st.self.Ring = ""
			st.save(st.self)
		}
	}
	return now
}

// check returns errBehind unless the node may serve key for a sender with the given ring.
func (st *store) check(ring, key string) error {
	if now := st.ring(); !st.serving || st.stale() || fingerprint(now) != ring {
		return errBehind
	}
	for _, r := range st.rings {
		// A standalone node owns every key, but receives none of the cluster's writes.
		if r.Len() < quorum || !slices.Contains(r.AppendZoneOwners(nil, key, copies), st.node.ID()) {
			return errBehind
		}
	}
	return nil
}

// A listing is the reply that precedes the stream of entries from list.
type listing struct {
	// Behind reports that the member has not synced with the ring. It warns a returning
	// node that the ring may have changed, and changed back, during its absence.
	Behind bool
}

// list streams the entries of which the calling node is a replica. It works before this
// node has synced, because nodes that start together would otherwise deadlock.
func (st *store) list(_ context.Context, from genserver.From, ring string, _ io.Reader) (listing, io.Reader, error) {
	now := st.ring()
	if fingerprint(now) != ring {
		return listing{}, nil, errBehind
	}
	var all bytes.Buffer
	for key, s := range st.values {
		if slices.Contains(now.AppendZoneOwners(nil, key, copies), from.Node()) {
			json.NewEncoder(&all).Encode(entry{ring, key, encode(s)})
		}
	}
	return listing{Behind: st.self.Ring != ring}, &all, nil
}

// behind returns 0 if the node has synced with its current ring, and otherwise
// len(st.rings).
func (st *store) behind(context.Context, genserver.From, struct{}) (int, error) {
	if st.ring(); st.serving && len(st.rings) == 1 {
		return 0, nil
	}
	return len(st.rings), nil
}

// follow runs in its own goroutine. It syncs the node, by pulling from every member, at
// startup and after each ring change. It repeats that every syncTime as anti-entropy,
// because read repair fixes only the keys that clients read.
func (st *store) follow() {
	kernel := st.node.Kernel()
	var ring *hashring.Snapshot
	var heard map[string]bool // members pulled since the ring changed
	var behind bool           // one of them had not synced with the ring
	for last := time.Now(); st.ctx.Err() == nil; pause(st.ctx) {
		rings, err := genserver.Call[int](st.ctx, kernel, "kv", "behind", struct{}{})
		now := st.node.Ring()
		if err != nil || rings == 0 && time.Since(last) < syncTime || now.Len() < copies {
			continue
		}
		everybody := now != ring || time.Since(last) >= syncTime // otherwise retry only the missing members
		if now != ring {
			ring, heard, behind = now, map[string]bool{st.node.ID(): true}, false
		}
		for m := range now.Nodes() {
			if m.ID == st.node.ID() || !everybody && heard[m.ID] {
				continue
			}
			if l, err := st.pull(fingerprint(now), m.ID); err == nil {
				heard[m.ID], behind = true, behind || l.Behind
			}
		}
		if everybody {
			last = time.Now()
		}
		if rings > 0 {
			owes := func(m membership.Member) bool { return !heard[m.ID] && !away(m) }
			r := round{rings, now.Len() - len(heard), !behind && !slices.ContainsFunc(st.node.Members(), owes)}
			genserver.Call[struct{}](st.ctx, kernel, "kv", "caught up", r) // fails only if the server has stopped
		}
	}
}

// pull fetches this node's keys from one member, and merges them into the store.
func (st *store) pull(ring, member string) (listing, error) {
	soon, cancel := context.WithTimeout(st.ctx, 10*patience)
	defer cancel()
	l, body, err := genserver.OpenStream[listing](soon, st.node.Kernel(), genserver.Message{Ref: "kv@" + member, Event: "list", Value: ring})
	if err != nil {
		return l, err
	}
	defer body.Close()
	for entries := json.NewDecoder(body); ; {
		var e entry
		if err := entries.Decode(&e); err != nil {
			if err == io.EOF {
				return l, nil
			}
			return l, err
		}
		_, err := genserver.Call[struct{}](st.ctx, st.node.Kernel(), "kv", "merge", e) // each merge has its own timeout
		if err != nil && !errors.Is(err, errBehind) {
			return l, err
		}
	}
}

// A round is the result of one attempt to sync.
type round struct {
	Rings   int  // len(st.rings) when the round began
	Missing int  // members not pulled since the ring changed
	Dead    bool // all missing members are down or stopped, and all others are synced
}

// caughtUp marks the store as synced if the ring did not change during the round and
// enough members were pulled. A new ring needs all members. If the store had synced with
// this ring before, as after a restart, fewer suffice:
//
//   - One member may be missing, because a write that was acknowledged without this node
//     is on both other replicas.
//   - Any number of dead members may be missing. A key whose other two replicas are dead
//     has no quorum anyway, and minority.go stops the node if most members are dead.
func (st *store) caughtUp(_ context.Context, _ genserver.From, r round) (struct{}, error) {
	ring := fingerprint(st.ring())
	enough := r.Missing == 0 || st.self.Ring == ring && (r.Missing == 1 || r.Dead)
	if len(st.rings) > r.Rings || !enough {
		return struct{}{}, nil // follow starts another round
	}
	if st.self.Name == "" {
		st.self.Name = fmt.Sprintf("%s-%s", st.node.ID(), rand.Text())
	}
	st.self.Ring = ring
	st.save(st.self)
	st.rings, st.serving = st.rings[r.Rings-1:], true
	return struct{}{}, nil
}
