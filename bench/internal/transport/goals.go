package transport

import (
	"fmt"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// A goal is the ratio that a row must reach.
type goal struct {
	times  float64         // 0 if the row has no goal
	counts func(*rig) bool // selects the alternatives that the ratio refers to

	// variants holds the ratios for contenders of kind [system.Variant], by name. Each
	// of them that exists gets a row of its own.
	variants map[string]float64
}

// The goals for speed.
var (
	latencyGoal    = goal{times: 1.1, counts: encrypted, variants: map[string]float64{system.Inline: 1.4}}
	calls64Goal    = goal{times: 2, counts: encrypted}
	calls1024Goal  = goal{times: 2.8, counts: encrypted}
	structGoal     = goal{times: 1.6, counts: encrypted} // 1.3 times the first release, which reaches 1.2x
	smallCastGoal  = goal{times: 2.5, counts: rivals}
	midCastGoal    = goal{times: 1, counts: rivals}
	structCastGoal = goal{times: 0.95, counts: rivals}
	largeHeapGoal  = goal{times: 1, counts: drpcTLS}
	largeCastGoal  = goal{times: 1.15, counts: drpcTLS, variants: map[string]float64{system.Borrowing: 1.5}}
	localCallGoal  = goal{times: 1.7, counts: none, variants: map[string]float64{system.ResolvedHandle: 1.7, system.Inline: 1}}
	localCastGoal  = goal{counts: within, variants: map[string]float64{system.ResolvedHandle: 1.2}}
)

// floorTimes limits the median latency of a call, relative to the lower bound.
const floorTimes = 1.8

// lines describes the goal for -list. The format has one verb, for the ratio.
func (g goal) lines(format string) (lines []string) {
	if g.times > 0 {
		lines = append(lines, fmt.Sprintf(format, g.times))
	}
	for _, s := range system.All() {
		if times, ok := g.variants[s.Name]; ok {
			lines = append(lines, s.Name+", "+fmt.Sprintf(format, times))
		}
	}
	return lines
}

// judge applies the goal to t. It returns the row of t, followed by one for each
// variant that the goal names.
func (b *bench) judge(t *table, g goal, by func(t *table, times float64)) []report.Row {
	var variants []report.Row
	for _, s := range t.variants {
		if times, ok := g.variants[s.Name]; ok {
			v := t.withOurs(s)
			by(v, times)
			variants = append(variants, b.finishRow(v))
		}
	}
	by(t, g.times)
	return append([]report.Row{b.finishRow(t)}, variants...)
}

// withOurs returns a copy of t that compares the variant s with the same alternatives.
func (t *table) withOurs(s measure.Series) *table {
	v := *t
	v.ours, v.row.Work, v.row.Peers = s, t.row.Work+", "+s.Name, nil
	v.row.SetOurs(s)
	return &v
}

// rivals selects every alternative.
func rivals(r *rig) bool { return r.kind == system.Rival }

// encrypted selects the alternatives that encrypt.
func encrypted(r *rig) bool { return rivals(r) && r.name != erlangName }

// drpcTLS selects drpc over TLS.
func drpcTLS(r *rig) bool { return r.name == "drpc tls" }

// none selects no alternative.
func none(*rig) bool { return false }

// within also selects the plain alternatives, because nothing is encrypted within a process.
func within(r *rig) bool { return r.kind == system.Rival || r.kind == system.Plain }
