package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// A client reads and writes through a cluster member, which need not be a replica of
// the key.
type client struct{ node *membership.Cluster }

// get reads a key from a quorum of its replicas. It returns no value, one value, or
// several concurrent ones. Pass seen to put or remove to replace exactly these values.
//
// Reads are monotonic: get returns only after a quorum has stored its result, so a
// later get returns the same values or newer ones.
func (c client) get(ctx context.Context, key string) (values []string, seen vectorclock.Clock, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	ring, owners := locate(c.node, key)
	var all siblings
	answers := make(map[string]siblings)
	var errs []error
	for owner, r := range genserver.MultiCall[[]byte](ctx, c.node.Kernel(), owners, "get", entry{Ring: ring, Key: key}) {
		var s siblings
		if r.Err == nil {
			s, r.Err = codec.Decode(r.Reply)
		}
		if r.Err != nil {
			errs = append(errs, r.Err)
			continue
		}
		all.Sync(&s)
		if answers[owner] = s; len(answers) < quorum {
			continue
		}
		// Read repair: update each stale replica. One that cannot be updated does not
		// count toward the quorum.
		for owner, s := range answers {
			if s.Same(&all) {
				continue
			}
			soon, cancel := context.WithTimeout(ctx, patience) // leaves time to use the third replica
			_, err := genserver.Call[struct{}](soon, c.node.Kernel(), owner, "merge", entry{ring, key, encode(all)})
			cancel()
			if err != nil {
				errs = append(errs, err)
				delete(answers, owner)
			}
		}
		if len(answers) == quorum {
			break
		}
	}
	if len(answers) < quorum {
		return nil, seen, fmt.Errorf("get %q: %w", key, errors.Join(append(errs, errQuorum)...))
	}
	for _, v := range all.Values() {
		if v, ok := strings.CutPrefix(v, "="); ok {
			values = append(values, v)
		}
	}
	slices.Sort(values)
	return values, all.Context(), nil
}

// put writes a value that supersedes the values that get returned with seen. With the
// zero clock it supersedes none. It returns nil once two replicas have the value on
// disk. After an error the write may have been applied, so read the key before retrying.
func (c client) put(ctx context.Context, key, value string, seen vectorclock.Clock) error {
	return c.write(ctx, key, "="+value, seen)
}

// remove deletes the values that get returned with seen, by writing a tombstone.
func (c client) remove(ctx context.Context, key string, seen vectorclock.Clock) error {
	return c.write(ctx, key, "", seen)
}

// write sends a write to the first replica that accepts it, which coordinates the rest.
func (c client) write(ctx context.Context, key, value string, seen vectorclock.Clock) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	ring, owners := locate(c.node, key)
	var errs []error
	for _, owner := range owners {
		_, err := genserver.Call[struct{}](ctx, c.node.Kernel(), owner, "put", write{ring, key, value, seen})
		switch {
		case errors.Is(err, errBehind), transport.NotDelivered(err):
			errs = append(errs, err) // not applied, so try the next replica
		case errors.Is(err, transport.ErrTimeout), errors.Is(err, transport.ErrNodeDown):
			// The write may have been applied, and another replica would apply it again.
			return fmt.Errorf("write %q: %w: %w", key, errQuorum, err)
		default:
			return err
		}
	}
	return fmt.Errorf("write %q: %w", key, errors.Join(append(errs, errQuorum)...))
}

// wait blocks until the client's node has synced with the cluster and serves requests.
func (c client) wait(ctx context.Context) error {
	for ; ctx.Err() == nil; pause(ctx) {
		rings, err := genserver.Call[int](ctx, c.node.Kernel(), "kv", "behind", struct{}{})
		cut, cutErr := genserver.Call[int](ctx, c.node.Kernel(), "kv", "cut off", 0)
		if err := errors.Join(err, cutErr); err != nil || rings+cut == 0 {
			return err
		}
	}
	return ctx.Err()
}

// pause sleeps between retries.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(patience / 20):
	}
}
