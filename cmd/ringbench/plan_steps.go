package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
)

// stepFlags are the flags of plan that apply only to the steps of a planner.
type stepFlags struct {
	enabled              bool
	dead                 []string
	replicas, partitions int
	maxCopies, perNode   int
}

// add defines --steps and the flags that need it.
func (f *stepFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.enabled, "steps", false, "for a partition table: show the safe steps that move its data")
	flags.StringSliceVar(&f.dead, "dead", nil, "for --steps: `IDs` of nodes whose data is unavailable")
	flags.IntVar(&f.replicas, "to-rf", 0, "for --steps: new replication factor")
	flags.IntVar(&f.partitions, "to-partitions", 0, "for --steps: new number of partitions; the old number times a power of two")
	flags.IntVar(&f.maxCopies, "max-copies", 0, "for --steps: limit on the copies in flight (default none)")
	flags.IntVar(&f.perNode, "max-copies-per-node", 0, "for --steps: limit on the copies that one node sends or receives at once (default none)")
	checkRange(flags, "to-rf", 1, hashring.MaxReplicas)
	checkRange(flags, "to-partitions", 1, hashring.MaxPartitions)
	checkRange(flags, "max-copies", 0, math.MaxInt)
	checkRange(flags, "max-copies-per-node", 0, math.MaxInt)
}

// checkStepFlags rejects the flags that need --steps, or those that conflict with it.
func (e *env) checkStepFlags(cmd *cobra.Command, f stepFlags) error {
	if f.enabled {
		return e.rejectFlags(cmd, "cannot be combined with --steps, which lists partitions", "keys")
	}
	return e.rejectFlags(cmd, "applies only to the steps of a partition table; add --steps",
		"dead", "to-rf", "to-partitions", "max-copies", "max-copies-per-node")
}

// planSteps is the plan command with --steps.
func (e *env) planSteps(cmd *cobra.Command, p *planCommand, before hashring.Assignment, side plan.Side, from, to *topology.Topology) error {
	planner, err := p.planner(from.Nodes, to.Nodes)
	if err != nil {
		return err
	}
	if from.Assignment != nil && len(planner.Nodes) > len(to.Nodes) && to.Nodes[0].Zone != "" {
		e.note("warning: the zone of node %q is unknown; list it in %s, and name it in --drain or --dead", planner.Nodes[len(to.Nodes)].ID, to.Name)
	}
	start, err := p.steps.start(before, len(planner.Nodes), p.json)
	if err != nil {
		return err
	}
	progress := e.progress("plan steps", 0)
	m, err := plan.Migrate(cmd.Context(), planner, start, progress.Add)
	progress.Done()
	if err != nil {
		return err
	}
	e.checkMigration(m)
	excluded := slices.Concat(planner.Draining, planner.Dead)
	e.checkBalance(to, excluded, m.Replicas, m.Nodes)
	e.warnOfUnknownZones(m.Replicas, from, to)

	if p.table.write != "" {
		after, err := m.Result.Table(to.Nodes)
		if err != nil {
			return cli.Failedf("--write %s: the last step does not leave a complete table: %w", p.table.write, err)
		}
		if err := writeTable(p.table.write, after); err != nil {
			return cli.Failedf("%w", err)
		}
		e.note("wrote %s, which is valid after the last step", p.table.write)
	}

	after := plan.Side{Name: to.Name, Nodes: len(to.Nodes), Partitions: m.Partitions, Replicas: m.Replicas}
	setZonesBefore(&side, from, to, planner.Nodes)
	setZones(&after, to, slices.DeleteFunc(slices.Clone(to.Nodes), func(n hashring.Node) bool { return slices.Contains(excluded, n.ID) }))
	if p.json {
		return writeJSON(e.stdout, stepsJSON{Command: "plan", Version: 1, From: side, To: after, Migration: m})
	}
	return writeMigration(e.stdout, side, after, m, p.top)
}

// setZonesBefore records the zones before the first step. An assignment stores none, so its
// holders have the zones of the planner's nodes, which come from to.
func setZonesBefore(side *plan.Side, from, to *topology.Topology, planned []hashring.Node) {
	if from.Assignment == nil {
		setZones(side, from, activeNodes(from.Nodes, from.Partitions))
		return
	}

	holds := make(map[string]bool)
	for _, n := range from.Nodes {
		holds[n.ID] = true
	}
	setZones(side, to, slices.DeleteFunc(slices.Clone(planned), func(n hashring.Node) bool { return !holds[n.ID] }))
}

type stepsJSON struct {
	Command string    `json:"command"`
	Version int       `json:"version"`
	From    plan.Side `json:"from"`
	To      plan.Side `json:"to"`
	*plan.Migration
}

// planner returns the planner for a change of nodes. A node that only the old list has is
// drained, unless --dead names it.
func (p *planCommand) planner(from, to []hashring.Node) (hashring.Planner, error) {
	planner := hashring.Planner{
		Nodes: slices.Clone(to), Draining: slices.Clone(p.table.drain), Dead: p.steps.dead,
		MaxCopies: p.steps.maxCopies, MaxCopiesPerNode: p.steps.perNode,
	}
	listed := make(map[string]bool)
	for _, n := range to {
		listed[n.ID] = true
	}
	for _, n := range from {
		if !listed[n.ID] {
			listed[n.ID] = true
			planner.Nodes = append(planner.Nodes, n)
			planner.Draining = append(planner.Draining, n.ID)
		}
	}
	for _, id := range slices.Concat(p.table.drain, p.steps.dead) {
		if !listed[id] {
			return planner, cli.Usagef("node %q of --drain or --dead is in neither topology", id)
		}
	}
	return planner, nil
}

// start returns the assignment with --to-rf and --to-partitions applied.
func (f stepFlags) start(a hashring.Assignment, nodes int, asJSON bool) (hashring.Assignment, error) {
	oldPartitions, oldReplicas := len(a.Partitions), a.Replicas
	a.Replicas = cmp.Or(f.replicas, a.Replicas)
	partitions := cmp.Or(f.partitions, oldPartitions)
	factor := partitions / oldPartitions
	if partitions%oldPartitions != 0 || factor&(factor-1) != 0 {
		return a, cli.Usagef("--to-partitions %d: want %d times a power of two, because partitions can only be split in half", partitions, oldPartitions)
	}
	if err := plan.StepsFit(partitions, min(max(a.Replicas, oldReplicas), nodes), asJSON); err != nil {
		return a, cli.Usagef("%w", err)
	}
	var err error
	for err == nil && len(a.Partitions) < partitions {
		a, err = a.Split()
	}
	return a, err
}

// checkMigration warns of the parts of the wish that no step can fulfill.
func (e *env) checkMigration(m *plan.Migration) {
	if len(m.Unavailable) > 0 {
		e.note("warning: no live node holds %s, such as partition %d", plural(len(m.Unavailable), "partition"), m.Unavailable[0])
	}
	if len(m.Undrained) > 0 {
		e.note("warning: cannot drain %s: no other node can take the replicas", strings.Join(m.Undrained, ", "))
	}
}

// writeMigration prints the steps of a planner.
func writeMigration(w io.Writer, from, to plan.Side, m *plan.Migration, top int) error {
	t := &printer{w: w}
	describeTables(t, from, to)
	t.line("")
	if m.Partitions != from.Partitions {
		t.line("First split each partition into %d on its nodes. The steps use the new numbers.", m.Partitions/from.Partitions)
		t.line("")
	}
	if len(m.Steps) == 0 {
		if len(m.Unavailable) > 0 || len(m.Undrained) > 0 {
			t.line("No step is possible.")
		} else {
			t.line("No step is needed.")
		}
		return t.err
	}
	rows := [][]string{{"step", "promotions", "drops", "copies", "between zones"}}
	for i, s := range m.Steps[:min(top, len(m.Steps))] {
		rows = append(rows, []string{fmt.Sprint(i + 1), report.Group(s.Promotions), report.Group(s.Drops), report.Group(s.Copies), report.Group(s.Crossings)})
	}
	t.table(rows, "rrrrr")
	t.more(len(m.Steps)-top, "step", "")
	t.line("")
	writeActions(t, m.Steps, top)
	writeTableNodes(t, m.Nodes, top)
	t.line("%s: %s to copy (%s between zones), %s to drop and %s.", plural(len(m.Steps), "step"),
		plural(m.Total.Copies, "replica"), report.Group(m.Total.Crossings), report.Group(m.Total.Drops), plural(m.Total.Promotions, "promotion"))
	t.line("Start each step when the copies of the previous one are complete.")
	return t.err
}

// writeActions lists the first actions of a migration.
func writeActions(t *printer, steps []plan.Step, top int) {
	rows := [][]string{{"step", "action", "partition", "node", "from"}}
	omitted := 0
	for i, s := range steps {
		shown := min(len(s.Actions), top-(len(rows)-1))
		omitted += len(s.Actions) - shown
		for _, a := range s.Actions[:shown] {
			rows = append(rows, []string{fmt.Sprint(i + 1), string(a.Kind), fmt.Sprint(a.Partition), a.Node, cmp.Or(a.From, "-")})
		}
	}
	t.table(rows, "rlrll")
	t.more(omitted, "action", "")
	t.line("")
}
