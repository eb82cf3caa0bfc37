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

// A client reads and writes from a node, whether that owns the keys or not.
type client struct{ node *membership.Cluster }

// get returns the values of a key: none, one, or several that were written without
// knowledge of each other. Who writes next passes seen on, and so replaces these values
// and no others. What one get has returned, the next returns too, or something newer.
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
		for owner, s := range answers { // repair: who lacks something gets it, or does not count
			if s.Same(&all) {
				continue
			}
			soon, cancel := context.WithTimeout(ctx, patience) // leaves time for the third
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

// put writes a value in place of those that a get returned with seen. The zero clock
// replaces none. It returns nil once two owners have the value on their disks. After an
// error the value may be there or not, so that who tries again reads first.
func (c client) put(ctx context.Context, key, value string, seen vectorclock.Clock) error {
	return c.write(ctx, key, "="+value, seen)
}

// remove deletes the values that a get returned with seen, as put replaces them.
func (c client) remove(ctx context.Context, key string, seen vectorclock.Clock) error {
	return c.write(ctx, key, "", seen)
}

func (c client) write(ctx context.Context, key, value string, seen vectorclock.Clock) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	ring, owners := locate(c.node, key)
	var errs []error
	for _, owner := range owners {
		_, err := genserver.Call[struct{}](ctx, c.node.Kernel(), owner, "put", write{ring, key, value, seen})
		switch {
		case errors.Is(err, errBehind), transport.NotDelivered(err):
			errs = append(errs, err) // the next owner may take it
		case errors.Is(err, transport.ErrTimeout), errors.Is(err, transport.ErrNodeDown):
			return fmt.Errorf("write %q: %w: %w", key, errQuorum, err) // it may be done: another owner would do it twice
		default:
			return err
		}
	}
	return fmt.Errorf("write %q: %w", key, errors.Join(append(errs, errQuorum)...))
}

// wait returns when the client's own node has caught up with the ring.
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

// pause waits before something is tried again.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(patience / 20):
	}
}
