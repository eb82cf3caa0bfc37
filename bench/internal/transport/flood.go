package transport

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/flood"
	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

const (
	knocks      = 1000 // attempts per second
	floodOver   = 2    // limit on the p99 latency, relative to no flood
	floodMemory = 64   // limit on the server's memory growth, in MiB
	enough      = 0.9  // fraction of the attempts that must connect for the goals to apply
	settle      = 100 * time.Millisecond
)

// sampleWithFlooder samples our pair with take, which gets a flooding process. It restarts the pair first, because memory left from
// earlier benchmarks would hide the server's growth.
func (b *bench) sampleWithFlooder(take func(goPair, *flood.Flooder) ([]float64, error)) ([]*result, error) {
	var ours []*rig
	for _, r := range b.remote(1) {
		if r.kind == system.Ours {
			r.stop()
			ours = append(ours, r)
		}
	}
	f, err := flood.Start()
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return b.turns(ours, func(r *rig) (xs []float64, err error) {
		err = r.use(func(l loader) error {
			xs, err = take(l.(goPair), f)
			return err
		})
		return xs, err
	})
}

// address returns our server's socket address, without the cookie.
func address(p goPair) string {
	addr, _, _ := strings.Cut(p.Addr, "/")
	return addr
}

// floods holds the attempts' outcomes summed over all rounds, and the size or rate of the weakest round's flood.
type floods struct {
	flood.Count
	least float64
}

func (s *floods) add(c flood.Count, came float64) {
	if s.Count == (flood.Count{}) {
		s.least = math.Inf(1)
	}
	s.Count, s.least = s.Plus(c), min(s.least, came)
}

// checkNoReplies returns an error if an unauthenticated client got a reply.
func (s *floods) checkNoReplies() error {
	if s.Answered > 0 {
		return fmt.Errorf("%d of %d unauthenticated clients got a reply", s.Answered, s.Came())
	}
	return nil
}

// flood measures our call latency during a flood of handshakes with a wrong cookie.
func (b *bench) flood() report.Work {
	name := fmt.Sprintf("call under %d wrong cookies per second", knocks)
	run := func() ([]report.Row, error) {
		hello, err := flood.Hello()
		if err != nil {
			return nil, fmt.Errorf("record a handshake: %w", err)
		}
		var sum floods
		results, err := b.sampleWithFlooder(func(p goPair, f *flood.Flooder) ([]float64, error) { return b.sampleHandshakeFlood(p, f, hello, &sum) })
		if err != nil {
			return nil, err
		}
		return b.floodRows(name, results, sum), sum.checkNoReplies()
	}
	return report.Work{Name: name, Run: run, Goals: []string{
		fmt.Sprintf("p99: ours/idle <= %gx", float64(floodOver)), "answered: ours <= 0", fmt.Sprintf("memory: ours <= %d MiB", floodMemory)}}
}

// sampleHandshakeFlood takes one sample for newFloodTables. It measures the latency without a flood, with a control flood to
// another listener, and with the real flood, and the server's memory growth in MiB.
func (b *bench) sampleHandshakeFlood(p goPair, f *flood.Flooder, hello []byte, sum *floods) ([]float64, error) {
	idle, err := p.Latency(b.sample())
	if err != nil {
		return nil, err
	}
	elsewhere, _, err := b.under(p, f, "", hello)
	if err != nil {
		return nil, err
	}
	memory := watchGrowth(p.PID())
	busy, c, err := b.under(p, f, address(p), hello)
	if err != nil {
		return nil, err
	}
	sum.add(c, c.Rate())
	return []float64{busy.P50, busy.P99, idle.P50, idle.P99, elsewhere.P99, memory.most()}, nil
}

// under measures call latency while f floods addr.
func (b *bench) under(p goPair, f *flood.Flooder, addr string, hello []byte) (load.Times, flood.Count, error) {
	if err := f.Begin(addr, hello, knocks); err != nil {
		return load.Times{}, flood.Count{}, err
	}
	time.Sleep(settle)
	t, err := p.Latency(b.sample())
	c, stopErr := f.End()
	return t, c, errors.Join(err, stopErr)
}

// floodRows returns the rows of the handshake flood.
func (b *bench) floodRows(name string, results []*result, sum floods) []report.Row {
	s := newFloodTables(name, results)
	addNote(&s.p99.row, fmt.Sprintf("%.0f attempts per second arrived in the slowest round; %d of %d were skipped because too many were open",
		sum.least, sum.Skipped, sum.Skipped+sum.Tried))
	answered := report.NewRow(name+", answered", "")
	answered.Below(0, float64(sum.Answered))
	answered.Note = fmt.Sprintf("of %d attempts %d were closed without a reply, %d were still open after 6 s, %d could not connect",
		sum.Tried, sum.Closed, sum.Open, sum.Failed)
	unlessEnough(sum.least, knocks, "attempts per second", &s.p99.row, &answered, &s.memory.row)
	return []report.Row{b.finishRow(s.p50), b.finishRow(s.p99), b.finishRow(s.elsewhere), answered, b.finishRow(s.memory)}
}

// floodTables holds the rows that both flood benchmarks share.
type floodTables struct {
	at                          func(what, unit string, n int) *table
	p50, p99, elsewhere, memory *table
}

// newFloodTables makes rows from samples that start with the latencies under the flood, those
// without it, the p99 of the control, and the memory growth in MiB.
func newFloodTables(name string, results []*result) floodTables {
	s := floodTables{at: func(what, unit string, n int) *table { return fill(name+what, unit, results, n, "", none) }}
	s.p50, s.p99, s.memory = s.at(", p50", "us", 0), s.at(", p99", "us", 1), s.at(", memory", "MiB", 5)
	s.p50.row.RelativeTo("idle", s.p50.ours, s.at("", "us", 2).ours)
	s.p99.row.AtMost(floodOver, "idle", s.p99.ours, s.at("", "us", 3).ours)
	s.elsewhere = s.slowest(", p99, control", 4)
	s.elsewhere.row.Note = "the same connections go to another process, which isolates the cost of sharing the machine with the clients"
	s.memory.grewAtMost(floodMemory)
	return s
}

// slowest returns a row that compares value n of the samples, a p99 latency, with the p99 without a flood.
func (s floodTables) slowest(what string, n int) *table {
	t := s.at(what, "us", n)
	t.row.RelativeTo("idle", t.ours, s.at("", "us", 3).ours)
	return t
}

// unlessEnough marks the rows as not measured if the flood was too small. A missed count goal, such as zero answered attempts,
// stays missed.
func unlessEnough(came, want float64, what string, rows ...*report.Row) {
	if came >= enough*want {
		return
	}
	for _, r := range rows {
		if never := r.Unit == ""; !never || r.Status != report.Missed {
			unjudged(r, fmt.Sprintf("only %.0f of %.0f %s arrived", came, want, what))
		}
	}
}

// unjudged marks row as not measured, for the given reason.
func unjudged(row *report.Row, why string) {
	row.Status = report.Skipped
	addNote(row, "not measured: "+why)
}
