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

// How keys move when nodes join and leave. It rests on two rules:
//
//   - Requests carry the ring of who sends them, and are refused by who has another.
//   - A node takes part in reads and writes of a key if it has owned it ever since it
//     caught up. A new owner first gets what all members have of the key. Those that have
//     answered it know its ring, so that of later writes it is told.

// locate returns the servers of the owners of a key that are not known to be down, and
// the ring that says so.
func locate(c *membership.Cluster, key string) (ring string, servers []string) {
	ring = fingerprint(c.Ring())
	for _, m := range c.FindOwners(key, copies) {
		if !away(m) {
			servers = append(servers, "kv@"+m.ID)
		}
	}
	return ring, servers
}

// fingerprint tells rings apart.
func fingerprint(r *hashring.Snapshot) string { return fmt.Sprintf("%x", r.Fingerprint()) }

// ring returns the node's ring, and notes that it had it.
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

// check returns nil if the node takes part in reads and writes of a key in a ring.
func (st *store) check(ring, key string) error {
	if now := st.ring(); !st.serving || st.stale() || fingerprint(now) != ring {
		return errBehind
	}
	for _, r := range st.rings { // alone in one it owned all keys, and missed what the others wrote
		if r.Len() < quorum || !slices.Contains(r.AppendZoneOwners(nil, key, copies), st.node.ID()) {
			return errBehind
		}
	}
	return nil
}

// A listing is what a member says beside its entries.
type listing struct {
	// Behind says that it has not caught up with the ring. Who was away cannot tell otherwise
	// that there was another ring meanwhile, in which others owned its keys.
	Behind bool
}

// list sends the entries that the node which asks is an owner of. It does so also before
// it serves, or nodes that start together would wait for each other.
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

// behind returns 0 if the node has caught up with its ring, and otherwise how many rings
// it has had.
func (st *store) behind(context.Context, genserver.From, struct{}) (int, error) {
	if st.ring(); st.serving && len(st.rings) == 1 {
		return 0, nil
	}
	return len(st.rings), nil
}

// follow has the node catch up when it starts, and whenever the ring has changed. It also
// does so now and then: who was cut off, slow, or taken for dead may have missed a write that
// nobody reads.
func (st *store) follow() {
	kernel := st.node.Kernel()
	var ring *hashring.Snapshot
	var heard map[string]bool // members that have answered for that ring
	var behind bool           // one of them had not caught up with it
	for last := time.Now(); st.ctx.Err() == nil; pause(st.ctx) {
		rings, err := genserver.Call[int](st.ctx, kernel, "kv", "behind", struct{}{})
		now := st.node.Ring()
		if err != nil || rings == 0 && time.Since(last) < syncTime || now.Len() < copies {
			continue
		}
		everybody := now != ring || time.Since(last) >= syncTime // or only those that were missing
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
			genserver.Call[struct{}](st.ctx, kernel, "kv", "caught up", r) // fails only if the server has ended
		}
	}
}

// pull gets what one member has of this node's keys.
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
		_, err := genserver.Call[struct{}](st.ctx, st.node.Kernel(), "kv", "merge", e) // all together may take long
		if err != nil && !errors.Is(err, errBehind) {
			return l, err
		}
	}
}

// A round is an attempt to catch up.
type round struct {
	Rings   int  // that the node had had when it began
	Missing int  // members that have not answered since the node has the ring
	Dead    bool // all of these are known to be away, and none of the others is behind
}

// caughtUp ends a round, which counts if the ring is still the same and all members have
// answered. One may be missing if the node has caught up with this ring before: what was
// acknowledged without it since is on both other owners. So may the dead then, or they would
// stop a majority for good: a key of which both other owners are dead has no quorum anyway.
// If they are more than half, the node serves nothing all the same: see minority.go.
func (st *store) caughtUp(_ context.Context, _ genserver.From, r round) (struct{}, error) {
	ring := fingerprint(st.ring())
	enough := r.Missing == 0 || st.self.Ring == ring && (r.Missing == 1 || r.Dead)
	if len(st.rings) > r.Rings || !enough {
		return struct{}{}, nil // there will be another
	}
	if st.self.Name == "" {
		st.self.Name = fmt.Sprintf("%s-%s", st.node.ID(), rand.Text())
	}
	st.self.Ring = ring
	st.save(st.self)
	st.rings, st.serving = st.rings[r.Rings-1:], true
	return struct{}{}, nil
}
