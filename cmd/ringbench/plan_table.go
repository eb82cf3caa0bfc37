package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
)

// writePlan prints a plan in human-readable form.
func writePlan(w io.Writer, p *plan.Plan, top int, seed uint64) error {
	t := &printer{w: w}
	t.line("%s -> %s", describeSide(p.From), describeSide(p.To))
	t.line("")
	exact := "exact"
	if !p.Exact {
		exact = "estimate: weights changed with several probes"
	}
	t.line("moved     %9s  of all keys change owner (%s); lower is better", percent(p.Moved), exact)
	t.line("optimum   %9s  the minimum for a placement that exactly follows the weights", percent(p.Optimum))
	if p.Optimum > 0 {
		t.line("ratio     %9.2f  moved / optimum; 1.00 is ideal, and uneven arcs can give less", p.Ratio)
	}
	if p.Needless != nil {
		t.line("needless  %9s  between nodes that did not change; must be 0", percent(*p.Needless))
	}
	t.line("")
	planNodes(t, p, top)
	planFlows(t, "keys that change owner, as shares of all keys:", p.Flows, top)
	if p.Keys != nil {
		planKeys(t, p, seed)
	}
	if p.Replicas != nil {
		planReplicas(t, p, top)
	}
	t.line("%s", planVerdict(p))
	t.line("%s", replicaVerdict(p))
	return t.err
}

func describeSide(s plan.Side) string {
	if s.Scheme != "" {
		return fmt.Sprintf("%s (%s, scheme %s)", s.Name, plural(s.Nodes, "node"), s.Scheme)
	}
	if s.Partitions > 0 {
		return fmt.Sprintf("%s (%s, %s, %s)", s.Name, plural(s.Nodes, "node"), plural(s.Partitions, "partition"), plural(s.Replicas, "replica"))
	}
	probes := ""
	if s.Probes > 1 {
		probes = fmt.Sprintf(" and %d probes", s.Probes)
	}
	return fmt.Sprintf("%s (%s, layout %s, %s%s)", s.Name, plural(s.Nodes, "node"), s.Layout, plural(s.Points, "point"), probes)
}

// planNodes lists the nodes whose share changes, the largest change first.
func planNodes(t *printer, p *plan.Plan, top int) {
	table := [][]string{{"node", "weight", "", "share", "", "change"}}
	for _, n := range byChange(p.Nodes)[:min(top, len(p.Nodes))] {
		table = append(table, []string{
			n.ID, weightText(n.WeightFrom), "-> " + weightText(n.WeightTo),
			percent(n.ShareFrom), "-> " + percent(n.ShareTo), signedPercent(n.ShareTo - n.ShareFrom),
		})
	}
	t.table(table, "lrlrlr")
	t.more(len(p.Nodes)-(len(table)-1), "node", "")
	t.line("")
}

func weightText(w int) string {
	if w == 0 {
		return "absent"
	}
	return fmt.Sprint(w)
}

// planFlows prints the flows of keys between nodes: as a matrix if it is small, and
// otherwise as a list of the largest flows.
func planFlows(t *printer, title string, flows []plan.Flow, top int) {
	if len(flows) == 0 {
		return
	}
	t.line("%s", title)

	const maxRows, maxColumns = 12, 8
	froms, tos := flowEnds(flows[:min(len(flows), maxRows*maxColumns+1)]) // enough to overflow the matrix
	if len(froms) <= maxRows && len(tos) <= maxColumns {
		table := [][]string{append([]string{"from \\ to"}, tos...)}
		shares := make(map[plan.Flow]float64)
		for _, f := range flows {
			shares[plan.Flow{From: f.From, To: f.To}] = f.Share
		}
		for _, from := range froms {
			row := []string{from}
			for _, to := range tos {
				cell := "-"
				if s, ok := shares[plan.Flow{From: from, To: to}]; ok {
					cell = percent(s)
				}
				row = append(row, cell)
			}
			table = append(table, row)
		}
		t.table(table, "l"+strings.Repeat("r", len(tos)))
		t.line("")
		return
	}
	table := [][]string{{"from", "to", "share"}}
	rest := 0.0
	for _, f := range flows {
		rest += f.Share
	}
	for _, f := range firstSorted(flows, top, plan.LargerFlow) {
		rest -= f.Share
		table = append(table, []string{f.From, f.To, percent(f.Share)})
	}
	t.table(table, "llr")
	t.more(len(flows)-(len(table)-1), "flow", ", totaling "+percent(rest))
	t.line("")
}

func planKeys(t *printer, p *plan.Plan, seed uint64) {
	k := p.Keys
	t.line("keys: %s", describeKeys(k.Source, k.Format, k.Seeded, seed, k.Total, k.Distinct))
	t.line("distinct moved  %s of %s = %s; %s", report.Group(k.Moved), report.Group(k.Distinct), percent(ratio(k.Moved, k.Distinct)), checkText(p.Moved, k.DistinctCheck))
	if k.Total != k.Distinct {
		t.line("all moved       %s of %s = %s; %s", report.Group(k.MovedTotal), report.Group(k.Total), percent(ratio(k.MovedTotal, k.Total)), checkText(p.Moved, k.TotalCheck))
		if p.Exact {
			t.line("  skewed popularity widens that margin: the effective sample size is %s keys",
				report.Group(k.Effective))
		}
	}
	if k.Needless > 0 {
		t.line("needless        %s between nodes that did not change; must be 0", plural(k.Needless, "key"))
	}
	t.line("")
	planHot(t, k)
}

// planHot lists the most frequent keys and their owners.
func planHot(t *printer, k *plan.Keys) {
	if len(k.Hot) == 0 {
		return
	}
	table := [][]string{{"hot key", "count", "share", "owner"}}
	for _, h := range k.Hot {
		owner := h.From + " stays"
		if h.Moves {
			owner = h.From + " -> " + h.To
		}
		table = append(table, []string{keyText(h.Key), report.Group(h.Count), percent(h.Share), owner})
	}
	t.table(table, "lrrl")
	t.line("")
}

func checkText(estimate float64, c *plan.Check) string {
	if c == nil {
		return "estimate " + percent(estimate)
	}
	verdict := "agrees"
	if c.Bound >= max(c.Exact, 1-c.Exact) {
		return fmt.Sprintf("expected %s; too few keys to check against it", percent(c.Exact))
	}
	if !c.Agrees {
		verdict = "DISAGREES: the keys are not a uniform sample"
	}
	return fmt.Sprintf("expected %s +- %s sampling error: %s", percent(c.Exact), percent(c.Bound), verdict)
}

// planVerdict returns the conclusion about owners in prose.
func planVerdict(p *plan.Plan) string {
	if p.Moved == 0 {
		return "No key changes its owner."
	}
	s := fmt.Sprintf("%s of all keys change owner, compared with %s for a perfectly even placement.", percent(p.Moved), percent(p.Optimum))
	if p.Optimum == 0 {
		s = fmt.Sprintf("%s of all keys change owner, although the weights require no moves.", percent(p.Moved))
	}
	if p.Needless != nil && *p.Needless > 0 {
		s += fmt.Sprintf(" %s move needlessly.", percent(*p.Needless))
	}
	if p.Keys == nil || len(p.Keys.Hot) == 0 {
		return s
	}
	hit, share := 0, 0.0
	for _, h := range p.Keys.Hot {
		if h.Moves {
			hit++
			share += h.Share
		}
	}
	hottest := plural(len(p.Keys.Hot), "hottest key")
	switch hit {
	case 0:
		return s + fmt.Sprintf(" Of the %s, none changes owner.", hottest)
	case 1:
		return s + fmt.Sprintf(" Of the %s, 1 changes owner, accounting for %s of all requests.", hottest, percent(share))
	}
	return s + fmt.Sprintf(" Of the %s, %d change owner, accounting for %s of all requests.", hottest, hit, percent(share))
}
