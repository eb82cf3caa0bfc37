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
- Calls between nodes, heap, idle statements and alarms are measured once, on otherwise idle hosts.
`

// A load is one row of the comparison, with its goals.
type load struct {
	name          string
	keys, callers int
	rate, cpu     float64 // the least ratios to the baseline; 0 if there is no goal
	scenario
}

// durable holds the state shared by the benchmarks: the database server, and the contenders of the latest scenario.
type durable struct {
	env    report.Env
	keys   int
	dirs   []string
	server *dbServer
	setup  *setup
	setups int
}

func (d *durable) works(env report.Env) []report.Work {
	if d.env, d.keys = env, 10_000; env.Quick {
		d.env.Count, d.keys = 1, 500
	}
	all := []report.Work{localMethodWork(d.env, 1.45).In("memory")}
	for _, l := range loads(d.keys) {
		l.name += fmt.Sprintf("keys %d, callers %d", l.keys, l.callers)
		work := d.work(l.name, func() ([]report.Row, error) { return d.run(l) }, l.goals()...)
		all = append(all, work.In(l.table()))
	}
	for _, t := range jobTrials(env.Quick) {
		all = append(all, d.trialWork(t).In("jobs"))
	}
	for _, t := range requestTrials(env.Quick) {
		all = append(all, d.trialWork(t).In("requests"))
	}
	return append(all,
		d.enqueueWork(600*time.Millisecond).In(applicationTable),
		d.tripsWork(1).In(sparseTable),
		d.dormantWork(1).In(sparseTable),
		d.quietWork().In(sparseTable),
		d.heapWork(12).In("heap"),
		d.statementsWork(3),
		d.alarmWork(100*time.Millisecond),
	)
}

// table returns the table of l on the page of results.
func (l load) table() string {
	switch {
	case l.mysql:
		return mysqlTable
	case l.baseline == francis:
		return francisTable
	case l.baseline == stateSelect, l.baseline == pageSelect:
		return readsTable
	case l.dormant:
		return sparseTable
	case l.document != withoutDocument:
		return applicationTable
	}
	return ""
}

// loads returns the comparisons of rates. Those of one scenario are adjacent, because they
// share their contenders.
func loads(many int) []load {
	var (
		handler  = scenario{baseline: readModifyWrite, size: 100}
		dormant  = scenario{baseline: plainUpdate, size: 100, remote: true, dormant: true}
		views    = scenario{baseline: plainSelect, size: 100}
		actors   = scenario{baseline: francis, size: 100}
		large    = scenario{baseline: rewritingUpdate, size: 8 << 10}
		distant  = scenario{baseline: plainUpdate, size: 100, delay: time.Millisecond}
		messages = scenario{baseline: outbox, size: 100}
		sqlite   = scenario{baseline: plainUpdate, size: 100, sqlite: true}
		embedded = scenario{baseline: plainUpdate, size: 100, sqlite: true, oneHost: true}
		constant = scenario{baseline: noDocument, size: 100, document: unchangedDocument}
		changing = scenario{baseline: noDocument, size: 100, document: changingDocument}
		mysql    = scenario{baseline: plainUpdate, size: 100, mysql: true}

		gets        = scenario{baseline: stateSelect, size: 100}
		distantGets = scenario{baseline: stateSelect, size: 100, delay: time.Millisecond}
		dormantGets = scenario{baseline: stateSelect, size: 100, dormant: true}
		pages       = scenario{baseline: pageSelect, size: 100, dormant: true}
	)
	return []load{
		{"", 1, 64, 8, 12, basic},
		{"", 1, 512, 30, 35, basic},
		{"", many, 64, 0.9, 1.3, basic},
		{"", many, 512, 1.5, 2.5, basic},
		{"", many, 1, 0.4, 0, basic},
		{"dormant, ", many, 1, 0.45, 0, dormant},
		{"read-modify-write, ", 1, 64, 0, 0, handler},
		{"read-modify-write, ", many, 64, 0, 0, handler},
		{"read-modify-write, ", many, 1, 0, 0, handler},
		{"views, ", many, 64, 0.65, 0, views},
		{"views, ", many, 1, 0, 0, views},
		{"Get, ", many, 1, 0.55, 0, gets},
		{"Get, ", many, 64, 2, 0, gets},
		{"Get, 1 ms delay, ", many, 1, 0.9, 0, distantGets},
		{"Get, dormant, ", many, 64, 1.8, 0, dormantGets},
		{"Get, pages of 50, ", many, 1, 0.15, 0, pages},
		{"francis, ", 1, 64, 1, 1, actors},
		{"francis, ", 1, 512, 1, 1, actors},
		{"francis, ", many / 10, 64, 1, 1, actors},
		{"francis, ", many, 64, 1, 1, actors},
		{"8 KiB states, ", many, 64, 1.1, 0, large},
		{"1 ms delay, ", many, 64, 0, 0, distant},
		{"messages, ", many, 64, 0.8, 0, messages},
		{"SQLite, ", 1, 64, 0, 0, sqlite},
		{"SQLite, ", many, 64, 0, 0, sqlite},
		{"SQLite with one host, ", many, 64, 0, 0, embedded},
		{"unchanged document, ", many, 64, 0.95, 0, constant},
		{"changing document, ", many, 64, 0.6, 0, changing},
		{"MySQL, ", 1, 64, 10, 0, mysql},
		{"MySQL, ", many, 64, 1.2, 0, mysql},
		{"MySQL, ", many, 1, 0.4, 0, mysql},
	}
}

// goals describes the goals of l for -list.
func (l load) goals() []string {
	switch {
	case l.rate == 0:
		return []string{report.NoGoal}
	case l.cpu == 0:
		return []string{atLeast(l.rate)}
	}
	return []string{atLeast(l.rate), atLeast(l.cpu) + " per CPU second"}
}

// work returns a benchmark that is skipped if its database server is not installed.
func (d *durable) work(name string, run func() ([]report.Row, error), goals ...string) report.Work {
	return report.Work{Name: name, Goals: goals, Run: func() ([]report.Row, error) {
		rows, err := run()
		if !errors.Is(err, errNoPostgres) && !errors.Is(err, errNoMySQL) {
			return rows, err
		}
		r := report.NewRow(name, "")
		r.Status, r.Note = report.Skipped, err.Error()
		return []report.Row{r}, nil
	}}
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

// reset stops the running contenders, and returns an empty setup for a scenario. It starts
// the server if the scenario is the first to need it.
func (d *durable) reset(sc scenario) (*setup, error) {
	if d.setup != nil {
		d.setup.close()
		d.setup = nil
	}
	dir, err := os.MkdirTemp("", "compare")
	if err != nil {
		return nil, err
	}
	d.dirs = append(d.dirs, dir)
	d.setups++
	s := &setup{scenario: sc, id: d.setups, dir: dir}
	if sc.mysql {
		if s.server, err = startMySQL(dir); err != nil {
			return nil, err
		}
		s.atClose(s.server.stop) // its background work would disturb the later rows
		return s, nil
	}
	if d.server == nil && !sc.sqlite {
		if d.server, err = startPostgres(dir); err != nil {
			return nil, err
		}
	}
	s.server = d.server
	return s, nil
}

// prepare starts the contenders of a scenario unless they are running.
func (d *durable) prepare(sc scenario) error {
	if d.setup != nil && d.setup.scenario == sc {
		return nil
	}
	s, err := d.reset(sc)
	if err != nil {
		return err
	}
	if err := s.start(d.keys); err != nil {
		s.close()
		return err
	}
	for _, c := range s.all() {
		c.calls, c.sums = make([]atomic.Int64, d.keys), make([]atomic.Int64, d.keys)
	}
	d.setup = s
	return nil
}

// create increments each of the first n keys once, so that every sample finds a stored state.
func (d *durable) create(n int) error {
	s := d.setup
	for _, c := range s.all() {
		if c.preloaded || n <= s.created {
			continue
		}
		d.env.Logf("  creating the keys of %s", c.name)
		var next atomic.Int64
		next.Store(int64(s.created))
		if _, err := c.run(64, c.increment, func(*rand.Rand) (int, bool) { key := int(next.Add(1)) - 1; return key, key < n }); err != nil {
			return err
		}
	}
	if s.dormant {
		time.Sleep(2 * shortIdle) // so that no sample pays for stopping the entities
	}
	s.created = max(s.created, n)
	return nil
}

func (d *durable) run(l load) ([]report.Row, error) {
	if err := d.prepare(l.scenario); err != nil {
		return nil, err
	}
	if err := d.create(l.keys); err != nil {
		return nil, err
	}
	s := d.setup
	all, rates, perCPU, medians := s.all(), make(results), make(results), make(results)
	rounds := d.env.Count
	if l.document != withoutDocument {
		rounds *= 3 // a goal of 5% is less than the noise of a few rounds
	}
	for round := range rounds {
		for i := range all {
			c := all[(i+round)%len(all)]
			got, err := d.sample(c, l)
			if err != nil {
				return nil, err
			}
			rates.add(c, got.rate)
			perCPU.add(c, got.perCPU)
			medians.add(c, got.median)
		}
	}
	if err := s.checkDocuments(); err != nil {
		return nil, err
	}
	rows := []report.Row{s.row(l.name, "/s", l.rate, rates), s.row(l.name+", per CPU second", "", l.cpu, perCPU)}
	if l.callers == 1 {
		rows = append(rows, s.latencyRow(l.name+", p50", medians))
	}
	for _, r := range rows {
		d.env.Logf("  %s: %.0f against %.0f, %.2fx", r.Work, r.Ours, r.RivalValue, r.Ratio)
	}
	return rows, nil
}

// results holds one value of each contender for each round.
type results map[*counter]measure.Series

func (r results) add(c *counter, value float64) {
	r[c] = measure.Series{Name: c.name, Samples: append(r[c].Samples, value)}
}

// A sample is the result of one contender in one round.
type sample struct {
	rate, perCPU float64 // operations per second, and per second of CPU time
	median       float64 // nanoseconds per operation; measured only for a lone caller
}

// sample puts a load on one contender.
func (d *durable) sample(c *counter, l load) (sample, error) {
	length := 500 * time.Millisecond
	if d.env.Quick {
		length /= 5
	}
	step := c.increment
	if c.read != nil {
		step = c.view
	}
	var latencies measure.Series
	if untimed := step; l.callers == 1 {
		step = func(ctx context.Context, caller, key int) error {
			start := time.Now()
			err := untimed(ctx, caller, key)
			latencies.Samples = append(latencies.Samples, float64(time.Since(start)))
			return err
		}
	}
	runtime.GC() // so that no contender pays for the garbage of the previous one
	server := d.serverCPU()
	start, cpu := time.Now(), measure.Process.Now()
	var begun atomic.Bool // on a busy machine, the time can pass before the first call
	n, err := c.run(l.callers, step, func(r *rand.Rand) (int, bool) {
		return r.IntN(l.keys), time.Since(start) < length || !begun.Swap(true)
	})
	wall, cpu := time.Since(start), measure.Process.Now()-cpu
	cpu += d.serverCPU() - server
	return sample{float64(n) / wall.Seconds(), float64(n) / cpu.Seconds(), latencies.Median()}, err
}

func (d *durable) serverCPU() time.Duration {
	if d.setup.sqlite {
		return 0
	}
	return d.setup.server.cpu()
}

// newRow returns a row that lists every contender.
func (s *setup) newRow(work, unit string, results results) report.Row {
	r := report.NewRow(work, unit)
	for _, c := range s.all() {
		kind := "alternative"
		if c == s.ours || c == s.older {
			kind = "ours"
		}
		r.Add(kind, "", results[c])
	}
	return r
}

// latencyRow compares our latency with the lowest of the alternatives.
func (s *setup) latencyRow(work string, results results) report.Row {
	var rivals []measure.Series
	for _, c := range s.rivals {
		rivals = append(rivals, results[c])
	}
	r := s.newRow(work, "us", results)
	r.Against(0, results[s.ours], rivals)
	return r
}

// row compares our rate with the highest of the alternatives.
func (s *setup) row(work, unit string, goal float64, results results) report.Row {
	r, best := s.newRow(work, unit, results), results[s.rivals[0]]
	for _, c := range s.rivals {
		if results[c].Median() > best.Median() {
			best = results[c]
		}
	}
	r.SetOurs(results[s.ours])
	r.Rival, r.RivalValue = best.Name, report.Num(best.Median())
	if r.SetRatio("ours/alternative", results[s.ours].Ratio(best)); goal > 0 {
		r.Check(report.MinRatio(r.RatioOf, goal), r.Ratio)
	}
	return r
}

// increment increments a key, and records the reply for the check in [counter.run].
func (c *counter) increment(ctx context.Context, caller, key int) error {
	n, err := c.add(ctx, caller, key)
	if err != nil {
		return err
	}
	c.calls[key].Add(1)
	c.sums[key].Add(int64(n))
	return nil
}

// view reads a key, which no caller may increment meanwhile, and checks the reply.
func (c *counter) view(ctx context.Context, caller, key int) error {
	n, err := c.read(ctx, caller, key)
	if want := int(c.calls[key].Load()); err == nil && n != want {
		return fmt.Errorf("key %d: got count %d, want %d", key, n, want)
	}
	return err
}

// run has each caller apply step to the keys that next yields, one at a time, and returns the number
// of steps. It fails unless the replies for a key with n increments add up to 1 + ... + n.
func (c *counter) run(callers int, step func(ctx context.Context, caller, key int) error, next func(*rand.Rand) (key int, ok bool)) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	var total, ids atomic.Int64
	c.runs++
	err := each(make([]struct{}, callers), func(struct{}) error {
		caller := int(ids.Add(1))
		r := rand.New(rand.NewPCG(c.runs, uint64(caller)))
		for key, ok := next(r); ok; key, ok = next(r) {
			if err := step(ctx, caller, key); err != nil {
				cancel()
				return fmt.Errorf("%s: %w", c.name, err)
			}
			total.Add(1)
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
func localMethodWork(env report.Env, limit float64) report.Work {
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
		times, err := interleave(callers, targets, 9*env.Count, 16*targets)
		if err != nil {
			return nil, err
		}
		row := func(work string, ours, base measure.Series) report.Row {
			r := report.NewRow(work, "us")
			r.Add("ours", "", ours)
			r.Add("ours", "", base)
			r.Rival, r.RivalValue = base.Name, r.Peers[1].Value
			r.AtMost(limit, "Update", ours, base)
			return r
		}
		const work = "memory mode, local call"
		return []report.Row{row(work, times[0].wall, times[1].wall), row(work+", CPU", times[0].cpu, times[1].cpu)}, nil
	}
	return report.Work{Name: "memory mode", Run: run, Goals: []string{fmt.Sprintf("ours/Update <= %gx", limit)}}
}
