// Package transport compares packages transport and genserver with other messaging systems.
//
// Every contender is a pair of processes on loopback: this one is the client, and a child is the server. All pairs stay running,
// and their samples are interleaved in rounds, each starting with a different pair. A ratio is the median of the per-round
// ratios. Times are wall time, because a message costs both processes. The garbage collector runs as usual, because garbage is
// part of that cost.
//
// clusterluck encrypts, and so do the alternatives that the goals consider, if they can. Their unencrypted variants are shown for
// reference.
package transport

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// Group returns the transport's comparisons.
func Group() report.Group {
	b := new(bench)
	return report.Group{Name: "transport", Works: b.works, Done: b.close, Caveats: caveats}
}

const caveats = `Caveats:

- Times are wall time. Client and server share one machine, which favors systems that use less CPU.
- clusterluck encrypts with AES-256-GCM. Alternatives named "tls" use TLS 1.3 with AES-128-GCM; the others do not encrypt.
- Between processes, clusterluck is compared with the best encrypted alternative, and at 64 KiB with drpc over TLS. Erlang counts only for
  smaller one-way messages. Notes name the best Go library without TLS. Within one process nothing is encrypted, and every alternative counts.
- Contenders of kind "ours, opt-in" are clusterluck with a feature that is off by default.
- The lower bounds have no encryption, encoding or names.
- Cast rates count only delivered messages.
- CPU is the sum of client and server, and excludes other processes. It varies less than the rates.
`

// bench holds the state shared by the benchmarks.
type bench struct {
	env  report.Env
	rigs []*rig
}

func (b *bench) works(env report.Env) []report.Work {
	b.env = env
	return []report.Work{
		b.connections(25), // first, because later works leave free stacks that it would reuse
		b.local(),
		b.localByKey().In(keysTable), b.remoteByKey().In(keysTable),
		b.service(64, false, serviceGoal).In(guideTable),
		b.service(1, false, loneServiceGoal).In(guideTable),
		b.service(64, true, tracedServiceGoal).In(guideTable),
		b.servers().In(serversTable),
		b.latency(),
		b.rate(64, calls64Goal), b.rate(1024, calls1024Goal), b.structRate(),
		b.oneWay("64 B", 64, smallCastGoal), b.oneWay("1 KiB", 1<<10, midCastGoal),
		b.beside(), b.flood(), b.idle(),
		b.oneWay("64 KiB", largeCast, largeCastGoal), b.largeStructs(), b.largeHeap(),
	}
}

// rounds returns how often each contender is sampled.
func (b *bench) rounds() int {
	if b.env.Quick {
		return 1
	}
	return b.env.Count
}

// sample returns how long a sample takes.
func (b *bench) sample() time.Duration {
	if b.env.Quick {
		return 40 * time.Millisecond
	}
	return 250 * time.Millisecond
}

// all returns the rigs, creating them on first use.
func (b *bench) all() []*rig {
	if b.rigs == nil {
		b.rigs = rigs()
	}
	return b.rigs
}

// close ends all processes.
func (b *bench) close() {
	for _, r := range b.rigs {
		r.stop()
	}
}

// turns samples the rigs in rotating order, round by round. take returns the values of one sample, always the same number. A rig
// that fails is skipped in later rounds, and its result holds the error. If one of ours fails, turns returns the error.
func (b *bench) turns(rigs []*rig, take func(*rig) ([]float64, error)) ([]*result, error) {
	results := make([]*result, len(rigs))
	for i, r := range rigs {
		results[i] = &result{rig: r}
	}
	for round := range b.rounds() {
		for i := range results {
			res := results[(i+round)%len(results)]
			if res.err != nil {
				continue
			}
			runtime.GC()
			xs, err := take(res.rig)
			if err != nil {
				res.err = err
				b.env.Logf("  %s failed: %v", res.rig.name, err)
				if res.rig.kind == system.Ours || res.rig.kind == system.Variant {
					return nil, err
				}
				continue
			}
			res.samples = append(res.samples, xs)
		}
	}
	return results, nil
}

// A result holds one rig's samples, or the error that ended them.
type result struct {
	rig     *rig
	samples [][]float64 // by round
	err     error
}

// series returns value n of each sample. The series is empty if the rig failed.
func (r *result) series(n int) measure.Series {
	s := measure.Series{Name: r.rig.name}
	if r.err == nil {
		for _, xs := range r.samples {
			s.Samples = append(s.Samples, xs[n])
		}
	}
	return s
}

// A table is a row under construction, with the contenders' series grouped by their role in the goal.
type table struct {
	row    report.Row
	ours   measure.Series
	floor  measure.Series
	rivals []measure.Series
	plain  []measure.Series // the same alternatives without encryption

	variants []measure.Series // our opt-in variants
}

// fill starts a row from value n of each result. floor names the lower bound, and counts selects the alternatives that the goal
// considers.
func fill(work, unit string, results []*result, n int, floor string, counts func(*rig) bool) *table {
	t := &table{row: report.NewRow(work, unit)}
	var out []string
	for _, r := range results {
		s, note := r.series(n), r.rig.note
		if r.err != nil {
			note = "not measured: " + strings.ReplaceAll(r.err.Error(), "\n", "; ")
			if counts(r.rig) {
				out = append(out, r.rig.name)
			}
		}
		t.row.Add(string(r.rig.kind), note, s)
		switch {
		case r.rig.kind == system.Ours:
			t.ours = s
		case r.rig.kind == system.Variant:
			t.variants = append(t.variants, s)
		case r.rig.name == floor:
			t.floor = s
		case counts(r.rig):
			t.rivals = append(t.rivals, s)
		case r.rig.withTLS != nil && counts(r.rig.withTLS):
			t.plain = append(t.plain, s)
		}
	}
	if len(t.ours.Samples) > 0 {
		t.row.SetOurs(t.ours)
	}
	if len(t.floor.Samples) > 0 {
		t.row.SetLowerBound(t.floor)
	}
	t.row.Without(out, "failed or not installed")
	return t
}

const fasterGoal = "ours/alternative >= %gx"

// faster sets and checks a throughput goal: our rate must be at least times that of the best alternative.
func (t *table) faster(times float64) {
	t.row.Goal = fmt.Sprintf(fasterGoal, times)
	best, ok := highest(t.rivals)
	if !ok || len(t.ours.Samples) == 0 {
		t.row.Status = report.Skipped
		return
	}
	t.row.Rival, t.row.RivalValue = best.Name, report.Num(best.Median())
	t.row.SetRatio("ours/alternative", t.ours.Ratio(best))
	t.row.Check(report.MinRatio(t.row.RatioOf, times), t.row.Ratio)
	if best, ok := highest(t.encrypted()); ok {
		t.note(erlangPlain, best)
	}
	if best, ok := highest(t.plain); ok {
		t.note(bestPlain, best)
	}
}

// sooner sets and checks a latency goal: the best alternative must take at least times as long as ours.
func (t *table) sooner(times float64) {
	t.row.Against(times, t.ours, t.rivals)
	if best, ok := measure.Best(t.encrypted()); ok {
		t.note(erlangPlain, best)
	}
	if best, ok := measure.Best(t.plain); ok {
		t.note(bestPlain, best)
	}
}

// encrypted returns the other alternatives if the best one is Erlang, which does not encrypt, and otherwise nil.
func (t *table) encrypted() []measure.Series {
	if t.row.Rival != erlangName {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.rivals), func(s measure.Series) bool { return s.Name == erlangName })
}

// The notes that name further alternatives.
const (
	erlangPlain = "erlang does not encrypt; the best encrypted alternative is"
	bestPlain   = "the best Go alternative without TLS is"
)

// note names an alternative other than the row's, with its median.
func (t *table) note(what string, best measure.Series) {
	addNote(&t.row, what+" "+best.Name+", with "+t.row.Median(best))
}

// addNote appends notes to the row's note.
func addNote(row *report.Row, notes ...string) {
	if row.Note != "" {
		notes = append([]string{row.Note}, notes...)
	}
	row.Note = strings.Join(notes, "; ")
}

// highest returns the series with the highest median; ok is false if none has a
// sample.
func highest(all []measure.Series) (best measure.Series, ok bool) {
	for _, s := range all {
		if len(s.Samples) > 0 && (!ok || s.Median() > best.Median()) {
			best, ok = s, true
		}
	}
	return best, ok
}

// finishRow returns the finished row of t. If the row has per-round ratios, it first logs them with their median and the row's status.
func (b *bench) finishRow(t *table) report.Row {
	if len(t.row.Ratios) > 0 {
		var all strings.Builder
		for _, r := range t.row.Ratios {
			all.WriteString(" " + report.Number(r))
		}
		b.env.Logf("  %s: %s by round:%s; median %s, %s", t.row.Work, t.row.RatioOf, all.String(), report.Number(t.row.Ratio), t.row.Status)
	}
	return t.row
}
