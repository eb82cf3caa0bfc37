package entity

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// DurableGroup returns the measurements of methods and stores.
func DurableGroup() report.Group {
	d := new(durable)
	return report.Group{Name: "durable", Works: d.works, Done: d.close, Caveats: durableCaveats}
}

const durableCaveats = `Caveats:

- The callers, all hosts and the database share one virtual machine, so CPU time limits most rates. Rates also depend on the disk's fsync.
- "Per CPU second" counts this process and every process of the database server.
`

// A load is one row of the comparison, with its goals.
type load struct {
	name          string
	keys, callers int
	rate, cpu     float64
	scenario
}

// durable holds what the works share: the server, and the contenders of the latest scenario.
type durable struct {
	env    report.Env
	keys   int
	dirs   []string
	server *pgServer
	setup  *setup
	setups int
}

func (d *durable) works(env report.Env) []report.Work {
	if d.env, d.keys = env, 10_000; env.Quick {
		d.env.Count, d.keys = 1, 500
	}
	many, francis := d.keys, scenario{size: 100, francis: true}
	all := []report.Work{localMethodWork(d.env)}
	for _, l := range []load{
		{"", 1, 64, 8, 12, basic},
		{"", 1, 512, 30, 35, basic},
		{"", many, 64, 0.9, 1.3, basic},
		{"", many, 512, 1.5, 2.5, basic},
		{"", many, 1, 0, 0, basic},
		{"francis, ", 1, 64, 1, 1, francis},
		{"francis, ", 1, 512, 1, 1, francis},
		{"francis, ", many / 10, 64, 1, 1, francis},
		{"francis, ", many, 64, 1, 1, francis},
		{"francis, ", many, 512, 1, 1, francis},
		{"8 KiB states, ", many, 64, 0, 0, scenario{size: 8 << 10}},
		{"1 ms delay, ", many, 64, 0, 0, scenario{size: 100, delay: time.Millisecond}},
		{"messages, ", many, 64, 0, 0, scenario{size: 100, messages: true}},
		{"SQLite, ", 1, 64, 0, 0, scenario{size: 100, sqlite: true}},
		{"SQLite, ", many, 64, 0, 0, scenario{size: 100, sqlite: true}},
	} {
		l.name += fmt.Sprintf("keys %d, callers %d", l.keys, l.callers)
		goals := []string{report.NoGoal}
		if l.rate > 0 {
			goals = []string{atLeast(l.rate), atLeast(l.cpu) + " per CPU second"}
		}
		all = append(all, report.Work{Name: l.name, Goals: goals, Run: func() ([]report.Row, error) { return d.run(l) }})
	}
	return all
}

func atLeast(times float64) string { return fmt.Sprintf("ours/alternative >= %gx", times) }

func (d *durable) close() {
	if d.setup != nil {
		d.setup.close()
	}
	if d.server != nil {
		d.server.stop()
	}
	for _, dir := range d.dirs {
		os.RemoveAll(dir)
	}
	d.setup, d.server, d.dirs = nil, nil, nil
}

// prepare starts the contenders of a scenario unless they are running.
func (d *durable) prepare(sc scenario) error {
	if d.setup != nil {
		if d.setup.scenario == sc {
			return nil
		}
		d.setup.close()
		d.setup = nil
	}
	dir, err := os.MkdirTemp("", "compare")
	if err != nil {
		return err
	}
	if d.dirs = append(d.dirs, dir); d.server == nil && !sc.sqlite {
		if d.server, err = startPostgres(dir); err != nil {
			return err
		}
	}
	d.setups++
	s := &setup{scenario: sc, id: d.setups}
	if err := s.start(d.server, dir, d.keys); err != nil {
		s.close()
		return err
	}
	for _, c := range s.all() {
		c.calls, c.sums = make([]atomic.Int64, d.keys), make([]atomic.Int64, d.keys)
	}
	d.setup = s
	return nil
}

// create increments each of the first n keys once, so that no sample pays for an activation.
func (d *durable) create(n int) error {
	s := d.setup
	for _, c := range s.all() {
		if c.preloaded || n <= s.created {
			continue
		}
		d.env.Logf("  creating the keys of %s", c.name)
		var next atomic.Int64
		next.Store(int64(s.created))
		if _, err := c.run(64, func(*rand.Rand) (int, bool) { key := int(next.Add(1)) - 1; return key, key < n }); err != nil {
			return err
		}
	}
	s.created = max(s.created, n)
	return nil
}

func (d *durable) run(l load) ([]report.Row, error) {
	if err := d.prepare(l.scenario); errors.Is(err, errNoPostgres) {
		r := report.NewRow(l.name, "/s")
		r.Status, r.Note = report.Skipped, err.Error()
		return []report.Row{r}, nil
	} else if err != nil {
		return nil, err
	}
	if err := d.create(l.keys); err != nil {
		return nil, err
	}
	s, length := d.setup, 500*time.Millisecond
	if d.env.Quick {
		length /= 5
	}
	all, rates, perCPU := s.all(), make(map[*counter]measure.Series), make(map[*counter]measure.Series)
	for round := range d.env.Count {
		for i := range all {
			c := all[(i+round)%len(all)]
			runtime.GC() // so that no contender pays for the garbage of the previous one
			server := d.serverCPU()
			start, cpu := time.Now(), measure.Process.Now()
			var begun atomic.Bool // on a busy machine, the time can pass before the first call
			n, err := c.run(l.callers, func(r *rand.Rand) (int, bool) {
				return r.IntN(l.keys), time.Since(start) < length || !begun.Swap(true)
			})
			if err != nil {
				return nil, err
			}
			wall, cpu := time.Since(start), measure.Process.Now()-cpu
			cpu += d.serverCPU() - server
			rates[c] = measure.Series{Name: c.name, Samples: append(rates[c].Samples, float64(n)/wall.Seconds())}
			perCPU[c] = measure.Series{Name: c.name, Samples: append(perCPU[c].Samples, float64(n)/cpu.Seconds())}
		}
	}
	rows := []report.Row{s.row(l.name, "/s", l.rate, rates), s.row(l.name+", per CPU second", "", l.cpu, perCPU)}
	for _, r := range rows {
		d.env.Logf("  %s: %.0f against %.0f, %.2fx", r.Work, r.Ours, r.RivalValue, r.Ratio)
	}
	return rows, nil
}

func (d *durable) serverCPU() time.Duration {
	if d.setup.sqlite {
		return 0
	}
	return d.server.cpu()
}

// row compares ours with the best alternative, and lists every contender.
func (s *setup) row(work, unit string, goal float64, results map[*counter]measure.Series) report.Row {
	r, best := report.NewRow(work, unit), results[s.rivals[0]]
	for _, c := range s.rivals {
		if results[c].Median() > best.Median() {
			best = results[c]
		}
	}
	for _, c := range s.all() {
		kind := "alternative"
		if c == s.ours || c == s.older {
			kind = "ours"
		}
		r.Add(kind, "", results[c])
	}
	r.SetOurs(results[s.ours])
	r.Rival, r.RivalValue = best.Name, report.Num(best.Median())
	if r.SetRatio("ours/alternative", results[s.ours].Ratio(best)); goal > 0 {
		r.Goal = atLeast(goal)
		r.Judge(float64(r.Ratio) >= goal)
	}
	return r
}

// run has each caller increment the keys that next yields, one at a time, and returns the number
// of increments. It fails unless the replies for a key with n increments add up to 1 + ... + n.
func (c *counter) run(callers int, next func(*rand.Rand) (key int, ok bool)) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	var total, ids atomic.Int64
	c.runs++
	err := each(make([]struct{}, callers), func(struct{}) error {
		caller := int(ids.Add(1))
		r := rand.New(rand.NewPCG(c.runs, uint64(caller)))
		for key, ok := next(r); ok; key, ok = next(r) {
			n, err := c.add(ctx, caller, key)
			if err != nil {
				cancel()
				return fmt.Errorf("%s: %w", c.name, err)
			}
			total.Add(1)
			c.calls[key].Add(1)
			c.sums[key].Add(int64(n))
		}
		return nil
	})
	if err == nil && c.finish != nil {
		err = c.finish(ctx)
	}
	for key := range c.calls {
		if n := c.calls[key].Load(); err == nil && c.sums[key].Load() != n*(n+1)/2 {
			err = fmt.Errorf("%s: key %d lost or repeated one of %d increments", c.name, key, n)
		}
	}
	return int(total.Load()), err
}

// localMethodWork compares a local method call with a local Update, both in memory mode.
func localMethodWork(env report.Env) report.Work {
	run := func() ([]report.Row, error) {
		var callers []caller
		for _, methods := range []bool{true, false} {
			c := newCluster()
			defer c.close()
			if err := c.startHosts(counterKind(methods, nil), "a"); err != nil {
				return nil, err
			}
			n, ctx := c.nodes[0], context.Background()
			keys := n.ownedKeys(targets)
			callers = append(callers, caller{"Method.Call", func(i int, body []byte) ([]byte, error) {
				_, err := addMethod.Call(ctx, n.Cluster, keys[i], 1)
				return body, err
			}})
			if !methods {
				callers[1] = caller{"entity.Update", func(i int, body []byte) ([]byte, error) {
					_, err := entity.Call[int](ctx, n.client, keys[i], "add", 1)
					return body, err
				}}
			}
		}
		times, err := interleave(callers, 9*env.Count, 16*targets)
		if err != nil {
			return nil, err
		}
		row := func(work string, ours, base measure.Series) report.Row {
			r := report.NewRow(work, "us")
			r.Add("ours", "", ours)
			r.Add("ours", "", base)
			r.Rival, r.RivalValue = base.Name, r.Peers[1].Value
			r.AtMost(1, "Update", ours, base)
			return r
		}
		const work = "memory mode, local call"
		return []report.Row{row(work, times[0].wall, times[1].wall), row(work+", CPU", times[0].cpu, times[1].cpu)}, nil
	}
	return report.Work{Name: "memory mode", Run: run, Goals: []string{"ours/Update <= 1x"}}
}
