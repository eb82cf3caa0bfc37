package transport

import (
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/bench/internal/flood"
	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// sockets is the number of idle, unauthenticated connections.
const sockets = 5000

// idle measures our call latency while unauthenticated clients hold idle connections.
func (b *bench) idle() report.Work {
	name := fmt.Sprintf("call with %d idle sockets", sockets)
	run := func() ([]report.Row, error) {
		var sum floods
		results, err := b.sampleWithFlooder(func(p goPair, f *flood.Flooder) ([]float64, error) { return b.sampleIdleSockets(p, f, &sum) })
		if err != nil {
			return nil, err
		}
		return b.idleRows(name, results, sum), sum.checkNoReplies()
	}
	return report.Work{Name: name, Run: run, Goals: []string{
		fmt.Sprintf("p99: ours/idle <= %gx", float64(floodOver)), "open after 6 s: ours <= 0", fmt.Sprintf("memory: ours <= %d MiB", floodMemory)}}
}

// sampleIdleSockets takes one sample. It measures the latency without the sockets, while as many are opened to a control listener, while
// they are being opened, and while they are open, and the server's memory growth in MiB. A quick run does not wait for them to
// close.
func (b *bench) sampleIdleSockets(p goPair, f *flood.Flooder, sum *floods) ([]float64, error) {
	idle, err := p.Latency(b.sample())
	if err != nil {
		return nil, err
	}
	elsewhere, err := b.opening(p, f, "")
	if err != nil {
		return nil, err
	}
	if _, err := f.End(); err != nil {
		return nil, err
	}
	memory := watchGrowth(p.PID())
	opening, err := b.opening(p, f, address(p))
	if err != nil {
		return nil, err
	}
	busy, err := p.Latency(b.sample())
	if err != nil {
		return nil, err
	}
	during, err := f.Look()
	if err != nil {
		return nil, err
	}
	c := during
	if !b.env.Quick {
		if c, err = f.End(); err != nil {
			return nil, err
		}
		c.Held = during.Held
	}
	sum.add(c, float64(c.Came()))
	return []float64{busy.P50, busy.P99, idle.P50, idle.P99, elsewhere.P99, memory.most(), opening.P99}, nil
}

// opening measures call latency while the sockets are being opened, and returns once all have been.
func (b *bench) opening(p goPair, f *flood.Flooder, addr string) (load.Times, error) {
	if err := f.Hold(addr, sockets); err != nil {
		return load.Times{}, err
	}
	t, err := p.Latency(b.sample())
	_, lookErr := f.Look()
	return t, errors.Join(err, lookErr)
}

// idleRows returns the rows of the idle-socket flood.
func (b *bench) idleRows(name string, results []*result, sum floods) []report.Row {
	s := newFloodTables(name, results)
	addNote(&s.p99.row, fmt.Sprintf("%d sockets were opened in all rounds, and %d were still open after the calls: above its limit, the node closes the oldest",
		sum.Came(), sum.Held))
	opening := s.slowest(", p99, while the sockets are opened", 6)
	open := report.NewRow(name+", open after 6 s", "")
	open.Below(0, float64(sum.Open))
	open.Note = fmt.Sprintf("of %d that were opened %d were closed without a reply and %d were answered; %d could not be opened",
		sum.Came(), sum.Closed, sum.Answered, sum.Failed)
	if b.env.Quick {
		unjudged(&open, "a quick run does not wait for them to close")
	}
	unlessEnough(sum.least, sockets, "sockets", &s.p99.row, &open, &s.memory.row)
	return []report.Row{b.finishRow(s.p50), b.finishRow(s.p99), b.finishRow(opening), b.finishRow(s.elsewhere), open, b.finishRow(s.memory)}
}
