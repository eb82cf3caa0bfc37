package entity

import (
	"bytes"
	"context"
	"fmt"
	"runtime"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// targets is the number of entities, servers or actors that a caller addresses in turn.
const targets = 256

// A caller is one contender. Its call function sends body to target i, and returns the reply.
type caller struct {
	name string
	call func(i int, body []byte) ([]byte, error)
}

// callWork compares calls to active entities with genserver.Call and with virtual actors.
func callWork(env report.Env, limit float64) report.Work {
	run := func() ([]report.Row, error) {
		c := newCluster()
		defer c.close()
		if err := c.startHosts(newKind(), "a", "b"); err != nil {
			return nil, err
		}
		actors, stop := virtualActors()
		defer stop()
		var rows []report.Row
		for i, place := range []struct {
			name  string
			calls int // per sample, for about 20 ms
		}{{"local", 16 * targets}, {"remote", targets}} {
			callers, err := c.callers(c.nodes[0], c.nodes[i])
			if err != nil {
				return nil, err
			}
			times, err := interleave(append(callers, actors[i]...), 9*env.Count, place.calls)
			if err != nil {
				return nil, err
			}
			for j, handler := range []string{"Read", "Update"} {
				work, times := place.name+" call, "+handler, append([]*timings{times[j]}, times[2:]...)
				rows = append(rows,
					callRow(work, limit, times, func(t *timings) measure.Series { return t.wall }),
					callRow(work+", CPU", limit, times, func(t *timings) measure.Series { return t.cpu }))
			}
		}
		return rows, nil
	}
	return report.Work{Name: "call", Run: run, Goals: []string{fmt.Sprintf("ours/genserver <= %gx", limit)}}
}

// callers returns callers of entities and of plain servers with the same handler.
func (c *cluster) callers(from, to *node) ([]caller, error) {
	keys := to.ownedKeys(targets)
	refs := make([]string, targets)
	for i, key := range keys {
		s, err := genserver.Start(to.Kernel(), key, func(_ context.Context, s *genserver.Server) error {
			calls := 0
			genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, body []byte) ([]byte, error) {
				calls++
				return body, nil
			})
			return nil
		})
		if err != nil {
			return nil, err
		}
		context.AfterFunc(c.ctx, func() { _ = s.Stop(context.Background()) })
		refs[i] = key + "@" + to.ID()
	}
	ctx := context.Background() // so that the default call timeout applies
	return []caller{
		{"entity Read", func(i int, body []byte) ([]byte, error) {
			return entity.Call[[]byte](ctx, from.client, keys[i], "read", body)
		}},
		{"entity Update", func(i int, body []byte) ([]byte, error) {
			return entity.Call[[]byte](ctx, from.client, keys[i], "echo", body)
		}},
		{"genserver", func(i int, body []byte) ([]byte, error) {
			return genserver.Call[[]byte](ctx, from.Kernel(), refs[i], "echo", body)
		}},
	}, nil
}

// interleave times the callers in turn. Each sample follows an untimed call to every target.
func interleave(callers []caller, rounds, calls int) ([]*timings, error) {
	times := make([]*timings, len(callers))
	for i, c := range callers {
		times[i] = newTimings(c.name)
	}
	for round := range rounds {
		for i := range callers {
			i = (i + round) % len(callers)
			runtime.GC() // so that no caller pays for the garbage of the previous one
			if err := callers[i].run(targets); err != nil {
				return nil, err
			}
			if err := times[i].sample(calls, func() error { return callers[i].run(calls) }); err != nil {
				return nil, err
			}
		}
	}
	return times, nil
}

// run makes n calls and checks their replies.
func (c caller) run(n int) error {
	body := bytes.Repeat([]byte{'x'}, 64)
	for i := range n {
		reply, err := c.call(i%targets, body)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		if !bytes.Equal(reply, body) {
			return fmt.Errorf("%s: got reply %q, want %q", c.name, reply, body)
		}
	}
	return nil
}

// callRow returns the row for one clock. times lists entities, servers, and then other libraries.
func callRow(work string, limit float64, times []*timings, clock func(*timings) measure.Series) report.Row {
	r := ratioRow(work, "us", limit, clock(times[0]), clock(times[1]))
	for _, t := range times[2:] {
		r.Add("alternative", "", clock(t))
		if v := r.Peers[len(r.Peers)-1].Value; r.Rival == "" || v < r.RivalValue {
			r.Rival, r.RivalValue = t.wall.Name, v
		}
	}
	return r
}
