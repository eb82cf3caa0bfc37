package entity

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5"
)

// This file measures the costs of a lightly loaded service in store mode. Its rows have no
// alternative.

// quietTable is the base name of the table that hostKinds uses.
const quietTable = "quiet"

// startQuiet makes three new members of c hosts of the kinds. The kinds of a node share one
// store, whose statements go to tracer unless that is nil. The function stop closes c too.
func (d *durable) startQuiet(c *cluster, tracer pgx.QueryTracer, kinds ...entity.Kind[state]) (stop func(), err error) {
	s, err := d.reset(scenario{})
	if err != nil {
		c.close()
		return nil, err
	}
	stop = func() {
		c.close() // before the pools that the hosts use
		s.close()
	}
	if err := s.hostKinds(c, tracer, kinds); err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}

func (s *setup) hostKinds(c *cluster, tracer pgx.QueryTracer, kinds []entity.Kind[state]) error {
	if err := c.form(durableHosts); err != nil {
		return err
	}
	for _, n := range c.nodes {
		db, err := s.server.openTraced(hostConns, 0, tracer)
		if err != nil {
			return err
		}
		s.atClose(func() { db.Close() })
		store, err := pgstore.NewTx(c.ctx, db, pgstore.Config{Table: s.table(quietTable)})
		if err != nil {
			return err
		}
		for _, k := range kinds {
			k.Store = store
			if n.host, err = entity.Start(c.ctx, n.Cluster, k); err != nil {
				return err
			}
		}
	}
	return nil
}

// active returns the number of active entities of the kind that was started last.
func (c *cluster) active() (total int) {
	for _, n := range c.nodes {
		total += n.host.Stats().Active
	}
	return total
}

// tripsWork counts the calls between nodes that a method call to a dormant key needs.
func (d *durable) tripsWork(limit float64) report.Work {
	const name = "calls between nodes for a dormant key"
	run := func() ([]report.Row, error) {
		c := newCluster()
		c.meter = newMeter()
		k := counterKind(true, nil)
		k.Idle = shortIdle
		stop, err := d.startQuiet(c, nil, k)
		if err != nil {
			return nil, err
		}
		defer stop()
		from, keys := c.nodes[0], c.nodes[1].ownedKeys(21)
		for _, key := range keys {
			if _, err := addMethod.Call(c.ctx, from.Cluster, key, 1); err != nil {
				return nil, err
			}
		}
		if err := c.await("all entities to be dormant", func() bool { return c.active() == 0 }); err != nil {
			return nil, err
		}
		var trips measure.Series
		for _, key := range keys {
			before := c.meter.calls.Load()
			if _, err := addMethod.Call(c.ctx, from.Cluster, key, 1); err != nil {
				return nil, err
			}
			trips.Samples = append(trips.Samples, float64(c.meter.calls.Load()-before))
		}
		r := report.NewRow(name, "")
		r.Below(limit, trips.Median()) // the median excludes the hosts' own calls
		return []report.Row{r}, nil
	}
	return d.work(name, run, fmt.Sprintf("ours <= %g", limit))
}

// heapWork measures the heap of an active entity that has been called once. The limit is in kB.
func (d *durable) heapWork(limit float64) report.Work {
	const name = "heap per active entity"
	run := func() ([]report.Row, error) {
		if err := d.prepare(scenario{baseline: noBaseline, size: 100, remote: true}); err != nil {
			return nil, err
		}
		// The first keys pay for connections and buffers, which do not grow with the others.
		first, all := d.keys/5, d.keys/2
		if err := d.create(first); err != nil {
			return nil, err
		}
		before := measure.Heap()
		if err := d.create(all); err != nil {
			return nil, err
		}
		grown := measure.Heap() - before
		if got := d.setup.hosts.active(); got != all {
			return nil, fmt.Errorf("got %d active entities, want %d", got, all)
		}

		r := report.NewRow(name, "kB")
		r.Below(limit, float64(grown)/1000/float64(all-first))
		r.Note = "after one call from another node"
		return []report.Row{r}, nil
	}
	return d.work(name, run, fmt.Sprintf("ours <= %g kB", limit))
}

// A statementCounter is a tracer that counts statements.
type statementCounter struct{ atomic.Int64 }

func (c *statementCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.Add(1)
	return ctx
}

func (*statementCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// statementsWork counts the statements of hosts that receive no calls. The limit is per node
// and second, and excludes the statements that measure the kinds' backlogs.
func (d *durable) statementsWork(limit float64) report.Work {
	const (
		kindCount     = 11
		backlogPeriod = 10 * time.Second // see entity.TxStore.Backlog
	)
	name := fmt.Sprintf("idle statements per node, %d kinds", kindCount)
	backlogRate := kindCount / backlogPeriod.Seconds()
	run := func() ([]report.Row, error) {
		var kinds []entity.Kind[state]
		for i := range kindCount {
			kinds = append(kinds, alarmKind(fmt.Sprint(kindName, i), nil))
		}
		var statements statementCounter
		stop, err := d.startQuiet(newCluster(), &statements, kinds...)
		if err != nil {
			return nil, err
		}
		defer stop()
		length := backlogPeriod
		if d.env.Quick {
			length /= 10
		}
		time.Sleep(2 * time.Second) // hosts poll more often after their start
		start, before := time.Now(), statements.Load()
		time.Sleep(length)
		rate := float64(statements.Load()-before) / time.Since(start).Seconds() / durableHosts
		r := report.NewRow(name, "/s")
		r.Below(limit+backlogRate, rate)
		r.Note = fmt.Sprintf("includes about %g per second that measure the backlogs", backlogRate)
		return []report.Row{r}, nil
	}
	return d.work(name, run, fmt.Sprintf("ours <= %g /s, and %g /s for the backlogs", limit, backlogRate))
}

// scheduleMethod returns the method that sets a key's alarm, in Unix nanoseconds.
func scheduleMethod(kind string) entity.Method[int64, struct{}] {
	return entity.Method[int64, struct{}]{Kind: kind, Name: "schedule"}
}

// alarmKind returns a kind whose alarms send their lateness on a channel. They do not wait for
// its receiver.
func alarmKind(name string, lateness chan<- time.Duration) entity.Kind[state] {
	schedule := func(_ context.Context, tx *entity.Tx[state], due int64) (struct{}, error) {
		tx.State.Due = due
		return struct{}{}, nil
	}
	when := func(s *state) time.Time {
		if s.Due == 0 {
			return time.Time{}
		}
		return time.Unix(0, s.Due)
	}
	ring := func(_ context.Context, tx *entity.Tx[state]) error {
		select {
		case lateness <- time.Since(when(tx.State)):
		default:
		}
		tx.State.Due = 0
		return nil
	}
	return entity.Kind[state]{Name: name, Idle: shortIdle, Handlers: []entity.Handler[state]{
		entity.Handle(scheduleMethod(name), schedule),
		entity.Alarm(when, ring),
	}}
}

// alarmWork measures how late the alarms of dormant keys run.
func (d *durable) alarmWork(limit time.Duration) report.Work {
	const (
		name = "alarm of a dormant key, worst lateness"
		lead = 2 * time.Second // for the keys to become dormant

		// The hosts are idle again before each alarm, and the alarms fall into all phases of a poll.
		spacing = 370 * time.Millisecond
	)
	run := func() ([]report.Row, error) {
		count := 16
		if d.env.Quick {
			count = 3
		}
		c, lateness := newCluster(), make(chan time.Duration, count)
		stop, err := d.startQuiet(c, nil, alarmKind(kindName, lateness))
		if err != nil {
			return nil, err
		}
		defer stop()
		first := time.Now().Add(lead)
		for i, key := range keysWhere(count, func(string) bool { return true }) {
			due := first.Add(time.Duration(i) * spacing)
			if _, err := scheduleMethod(kindName).Call(c.ctx, c.nodes[0].Cluster, key, due.UnixNano()); err != nil {
				return nil, err
			}
		}
		if err := c.await("all entities to be dormant", func() bool { return c.active() == 0 }); err != nil {
			return nil, err
		}
		r := report.NewRow(name, "ms")
		if time.Now().After(first) {
			r.Status, r.Note = report.Skipped, "the keys were still active when the first alarm was due"
			return []report.Row{r}, nil
		}
		var all measure.Series
		for range count {
			select {
			case late := <-lateness:
				all.Samples = append(all.Samples, late.Seconds()*1000)
			case <-c.ctx.Done():
				return nil, errors.New("an alarm did not run")
			}
		}
		r.Below(float64(limit.Milliseconds()), all.High())
		r.Note = fmt.Sprintf("of %d alarms; the median is %.1f ms", count, all.Median())
		return []report.Row{r}, nil
	}
	return d.work(name, run, fmt.Sprintf("ours <= %d ms", limit.Milliseconds()))
}
