package main

import (
	"context"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// The functions of this file run on any member, which need not be a replica of the key.

// requestTimeout limits the retries of one step of a read or a write.
const requestTimeout = 5 * time.Second

var errQuorum = errors.New("too few replicas of the key have replied")

// get reads a key from a quorum of its replicas. Pass the result's Context to put to replace its values.
func get(ctx context.Context, node *membership.Cluster, key string) (versions, error) {
	replies, err := askQuorum(ctx, node, "get", request{Key: key})
	if err != nil {
		return versions{}, err
	}
	all := versions{replies[0].Clone()}
	all.Sync(&replies[1].Siblings)
	if replies[0].Same(&replies[1].Siblings) {
		return all, nil
	}

	// Read repair. Waiting for it ensures that no later read returns older values.
	_, err = askQuorum(ctx, node, "merge", request{Key: key, State: all})
	return all, err
}

// put replaces the values that seen covers, and returns once a quorum has the write on disk. The empty
// value deletes them. After an error, the write may still take effect.
func put(ctx context.Context, node *membership.Cluster, key, value string, seen vectorclock.Clock) error {
	// One replica gives the write its dot. If that replica is only slow, the value gets a second dot.
	var replies []versions
	err := route(ctx, node, key, func(ring string, replicas []string) (err error) {
		for _, id := range replicas {
			replies, err = ask(ctx, node, []string{id}, 1, "put", request{Ring: ring, Key: key, Value: value, Seen: seen})
			if err == nil || errors.Is(err, errLarge) {
				break
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	_, err = askQuorum(ctx, node, "merge", request{Key: key, State: replies[0]})
	return err
}

// askQuorum sends a request to the replicas of its key, and returns the replies of a quorum.
func askQuorum(ctx context.Context, node *membership.Cluster, event string, q request) (replies []versions, err error) {
	err = route(ctx, node, q.Key, func(ring string, replicas []string) error {
		q.Ring = ring
		replies, err = ask(ctx, node, replicas, quorum, event, q)
		return err
	})
	return replies, err
}

// route calls f with the live replicas of a key, and the name of the ring that has selected them. It
// repeats that while a replica is behind, or this node is.
func route(ctx context.Context, node *membership.Cluster, key string, f func(ring string, replicas []string) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		ring := node.Ring() // one snapshot for both the name and the replicas
		if err := node.CheckRouting(); err != nil {
			return err
		}
		var live []string
		for _, id := range ring.AppendZoneOwners(nil, key, copies) {
			if m, _ := node.Member(id); m.Status != membership.StatusDown && m.Status != membership.StatusStopped {
				live = append(live, id)
			}
		}
		if len(live) < quorum {
			return errQuorum
		}

		err := f(nameOf(ring), live)
		if !errors.Is(err, errBehind) || !sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}

// ask calls the replicas on the given nodes, and returns once need of them have replied.
func ask(ctx context.Context, node *membership.Cluster, ids []string, need int, event string, q request) ([]versions, error) {
	// A break out of MultiCall would cancel the call to the slowest replica, so a goroutine reads all results.
	results := make(chan genserver.Result[versions], len(ids))
	go func() {
		defer close(results)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
		defer cancel()
		deadline, _ := ctx.Deadline()
		for _, r := range genserver.MultiCall[versions](ctx, node.Kernel(), genserver.Refs("kv", ids...), event, q) {
			if time.Now().After(deadline) { // after a pause of the process, a reply can overtake the timer
				r.Err = context.DeadlineExceeded
			}
			results <- r
		}
	}()

	var replies []versions
	errs := []error{errQuorum}
	for r := range results {
		if r.Err != nil {
			errs = append(errs, r.Err)
			continue
		}
		replies = append(replies, r.Reply)
		if len(replies) == need {
			return replies, nil
		}
	}
	return nil, errors.Join(errs...)
}
