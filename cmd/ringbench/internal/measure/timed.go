package measure

import (
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/hashring"
)

const (
	batchTime   = 250 * time.Microsecond // short, so that most batches are quiet throughout
	visitMax    = 6                      // maximum batches per visit; doubled for a long warm-up
	warmMax     = 1 << 17                // maximum warm-up lookups
	lookupMax   = 1 << 14                // maximum lookups per batch
	buildMax    = 4096                   // maximum builds per batch
	changeMax   = 512                    // maximum additions or removals per batch; each needs a copy
	copiedNodes = 1 << 19                // maximum total nodes in those copies
	keysInArena = 1 << 18
	keysInTrial = lookupMax // the same for a rough run
)

// rows lists the timed rows of all configurations.
func (c *Config) rows(subjects []*subject) []*row {
	var all []*row
	add := func(s *subject, metric string, kind kind, limit int, share float64) {
		all = append(all, &row{source: s, metric: metric, kind: kind, limit: limit, share: share, open: true})
	}
	for _, s := range subjects {
		if c.wants(Lookup) {
			add(s, "lookup", walking, lookupMax, 4)
		}
		if c.wants(Replicas) && s.algo.Replicas {
			add(s, c.top(), walking, lookupMax, 2)
		}
		if c.wants(Build) {
			add(s, "build", changing, buildMax, 2)
			copies := min(max(copiedNodes/len(s.nodes), 1), changeMax)
			add(s, "add", changing, copies, 1)
			if len(s.nodes) > 1 {
				add(s, "remove", changing, copies, 1)
			}
		}
	}
	shareOut(all)
	return all
}

// build builds the placement. The rows of one twin share it, and the twin's copy of
// the keys.
func (s *subject) build(t *timer, keys []string) (func(r *row) (*instance, error), error) {
	p, err := s.algo.New(s.nodes, s.setting)
	if err != nil {
		return nil, err
	}
	return func(r *row) (*instance, error) {
		r.bytes = p.Bytes()
		return s.instance(t, r, p, keys), nil
	}, nil
}

func (s *subject) instance(t *timer, r *row, p algo.Placement, keys []string) *instance {
	in := &instance{row: r}
	switch r.metric {
	case "lookup":
		s.lookups(t, in, keys, p.Lookup)
	case "build":
		in.run = s.builds(t.watch)
	case "add":
		in.run = changes(t.watch, p, func(c algo.Placement) error {
			return c.Add(hashring.Node{ID: "joining-1", Weight: 1})
		})
	case "remove":
		nodes := p.Nodes()
		id := nodes[len(nodes)-1].ID // every algorithm can remove the last node
		in.run = changes(t.watch, p, func(c algo.Placement) error { return c.Remove(id) })
	default: // topN
		replicator := p.(algo.Replicator) // rows adds topN only for a Replicator
		s.lookups(t, in, keys, func(keys []string) int { return replicator.Top(keys, s.config.Replicas) })
	}
	return in
}

// lookups makes in iterate over the keys from a random offset. A visit never
// repeats the same keys, as in a program whose keys arrive from outside.
func (s *subject) lookups(t *timer, in *instance, keys []string, lookup func(keys []string) int) {
	at := 0
	next := func(n int) []string {
		if at+n > len(keys) {
			at = 0
		}
		at += n
		return keys[at-n : at]
	}
	in.walk = func() {
		at = t.rng.IntN(len(keys))
		n := in.row.warmOps()
		for n > 0 {
			part := min(n, len(keys))
			t.sum += lookup(next(part))
			n -= part
		}
	}
	in.run = func(n int) (time.Duration, error) {
		part := next(n)
		extra := next(int(float64(n) * (s.config.Slowdown - 1)))
		start := t.watch()
		t.sum += lookup(part)
		t.sum += lookup(extra)
		return t.watch() - start, nil
	}
}

// builds builds the placement n times.
func (s *subject) builds(watch stopwatch) func(n int) (time.Duration, error) {
	return func(n int) (time.Duration, error) {
		start := watch()
		for range n {
			if _, err := s.algo.New(s.nodes, s.setting); err != nil {
				return 0, err
			}
		}
		return watch() - start, nil
	}
}

// changes makes one change to each of n copies of p. Copying is not timed.
func changes(watch stopwatch, p algo.Placement, do func(algo.Placement) error) func(n int) (time.Duration, error) {
	return func(n int) (time.Duration, error) {
		copies := make([]algo.Placement, n)
		for i := range copies {
			var err error
			if copies[i], err = p.Clone(); err != nil {
				return 0, err
			}
		}
		start := watch()
		for _, c := range copies {
			if err := do(c); err != nil {
				return 0, err
			}
		}
		return watch() - start, nil
	}
}
