package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/atomicfile"
)

// tableFlags are the flags of plan for a partition table. Only --rf also applies to a ring.
type tableFlags struct {
	partitions int
	replicas   int
	seed       uint64
	drain      []string
	write      string
}

// add defines --partitions, --rf, --table-seed, --drain and --write.
func (f *tableFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.IntVar(&f.partitions, "partitions", 0, "number of partitions; plans a partition table instead of a ring")
	flags.IntVar(&f.replicas, "rf", 3, "replication factor; the default applies only to a partition table")
	flags.Uint64Var(&f.seed, "table-seed", 0, "for a partition table: seed of its placement")
	flags.StringSliceVar(&f.drain, "drain", nil, "for a partition table: `IDs` of nodes that stay listed but hold no partitions")
	flags.StringVar(&f.write, "write", "", "for a partition table: `file` for the new table, as JSON, or binary if the name ends in .bin")
	checkRange(flags, "partitions", 1, hashring.MaxPartitions)
	checkRange(flags, "rf", 1, hashring.MaxReplicas)
	annotate(cmd, annotateOwn, "yes", "rf", "write") // global values of these flags apply to other commands
}

// rejectFlags returns a usage error for the first of the named flags that was given.
func (e *env) rejectFlags(cmd *cobra.Command, reason string, names ...string) error {
	for _, name := range names {
		if e.given(cmd, name) {
			return cli.Usagef("--%s %s", name, reason)
		}
	}
	return nil
}

// planPartitions is the plan command for a partition table.
func (e *env) planPartitions(cmd *cobra.Command, p *planCommand, from, to *topology.Topology) error {
	if err := e.checkTableFlags(cmd, p, from, to); err != nil {
		return err
	}

	// An assignment may be in the middle of a move, so it is always planned in steps.
	if a := from.Assignment; a != nil {
		if err := e.rejectFlags(cmd, "is stored in the assignment; --to-rf and --to-partitions change it", "partitions", "rf", "table-seed"); err != nil {
			return err
		}
		side := plan.Side{Name: from.Name, Nodes: len(from.Nodes), Partitions: len(a.Partitions), Replicas: a.Replicas, Seed: a.Seed}
		return e.planSteps(cmd, p, *a, side, from, to)
	}

	before, err := e.tableBefore(cmd, p, from, to)
	if err != nil {
		return err
	}
	if p.steps.enabled {
		return e.planSteps(cmd, p, before.Assignment(), plan.DescribeTable(from.Name, before), from, to)
	}
	after, laterOwners, err := tableAfter(before, to, p.table.drain)
	if err != nil {
		return cli.Usagef("%s: %w", to.Name, err)
	}

	result, err := e.compareTables(cmd.Context(), p, before, after, from.Name, to.Name)
	if err != nil {
		return err
	}
	result.Table.LaterOwners = laterOwners
	if err := plan.MovesFit(result, p.json); err != nil {
		return cli.Usagef("%w", err)
	}
	setZones(&result.From, from, activeNodes(from.Nodes, before))
	setZones(&result.To, to, activeNodes(to.Nodes, after))

	e.warnOfTablePlan(p, result, from, to, after)

	// Save before printing, so that no plan is shown for a table that could not be written.
	if p.table.write != "" {
		if err := writeTable(p.table.write, after); err != nil {
			return cli.Failedf("%w", err)
		}
		e.note("wrote %s", p.table.write)
	}
	return e.printTablePlan(p, result)
}

// compareTables returns the moves between two tables, and their effect on the keys of p, if it has any.
func (e *env) compareTables(ctx context.Context, p *planCommand, before, after *hashring.PartitionTable, fromName, toName string) (*plan.Plan, error) {
	set, progress, err := e.planKeys(ctx, p)
	if err != nil {
		return nil, err
	}
	if set != nil {
		defer set.Close()
	}

	result, err := plan.Partitions(ctx, before, after, fromName, toName, set, p.top, progress.Add)
	progress.Done()
	if errors.Is(err, hashring.ErrOptions) {
		return nil, cli.Usagef("%s and %s divide the keys differently: %w", fromName, toName, err)
	}
	return result, err
}

// warnOfTablePlan prints the warnings about a plan that ends with the table after.
func (e *env) warnOfTablePlan(p *planCommand, result *plan.Plan, from, to *topology.Topology, after *hashring.PartitionTable) {
	e.warnOfUnknownZones(after.Replicas(), from, to)
	if n := result.Table.NoSurvivor; n > 0 {
		e.note("warning: no replica survives for %s, so readers find no copy until the data has moved; --steps shows a safe order", plural(n, "partition"))
	}
	e.checkBalance(to, p.table.drain, after.Replicas(), result.Table.Nodes)

	derivedFromSaved := from.Partitions != nil && after != to.Partitions
	if derivedFromSaved {
		e.checkRefill(result)
	}
}

// printTablePlan prints the plan for a partition table, as text or JSON.
func (e *env) printTablePlan(p *planCommand, result *plan.Plan) error {
	if !p.json {
		return writePartitionPlan(e.stdout, result, p.top, p.keys.seed)
	}

	units := planUnits()
	units["moved_share"] = "fraction of the partitions whose owner changes, 0 to 1"
	units["moved_over_optimum"] = "ratio; can be below 1 because a new node owns partitions only after a second step"
	units["needless_share"] = "null for a partition table"
	units["table"] = "counts of partitions and replicas"
	return writeJSON(e.stdout, planJSON{Command: "plan", Version: 1, Seed: p.keys.seed, Plan: result, Units: units})
}

// checkTableFlags rejects flags that do not fit a partition table, and an unusable --write.
func (e *env) checkTableFlags(cmd *cobra.Command, p *planCommand, from, to *topology.Topology) error {
	if err := e.rejectFlags(cmd, "applies only to a ring, not to a partition table", "layout", "points", "probes"); err != nil {
		return err
	}
	if p.balanced {
		if err := e.rejectFlags(cmd, "applies only to a ring; a partition table always spreads its replicas evenly", "balanced"); err != nil {
			return err
		}
	}
	for _, t := range slices.Compact([]*topology.Topology{from, to}) {
		if t.Stated != (topology.Stated{}) || t.Cluster || t.System.Scheme != 0 {
			e.note("%s: warning: using only the nodes of this file, for a partition table; the plan does not show a switch from their own placement", t.Name)
		}
	}
	switch format := formatByExtension(p.table.write); {
	case p.table.write == "":
		return nil
	case p.table.write == "-":
		return cli.Usagef("--write - is not supported because stdout carries the plan; specify a file")
	case isFormatName(p.table.write) || p.table.write == "bin":
		return cli.Usagef("--write %s: --write names a file, such as table.json or table.bin; %s", p.table.write, outputAdvice(cmd))
	case format != "" && format != "json":
		return cli.Usagef("--write %s: a table has no %s encoding; use .json or .bin", p.table.write, format)
	}
	if err := e.protectInputs("--write", p.table.write, topology.Path(p.from), topology.Path(p.to), p.keys.path()); err != nil {
		return err
	}
	return checkWritable(p.table.write)
}

// tableBefore returns the table that from encodes, or builds one over its nodes. An
// encoded table on either side decides the parameters, and the flags must agree with it.
func (e *env) tableBefore(cmd *cobra.Command, p *planCommand, from, to *topology.Topology) (*hashring.PartitionTable, error) {
	f := p.table
	for _, t := range []*topology.Topology{to, from} {
		if t.Partitions == nil {
			continue
		}
		for _, option := range []struct {
			flag          string
			given, stated any
		}{
			{"partitions", p.table.partitions, t.Partitions.Partitions()},
			{"rf", p.table.replicas, t.Partitions.Replicas()},
			{"table-seed", p.table.seed, t.Partitions.Seed()},
		} {
			if e.given(cmd, option.flag) && option.given != option.stated {
				return nil, cli.Usagef("%s: the table has --%s %v, which conflicts with --%[2]s %[4]v; remove the flag; --steps can change a table with --to-rf and --to-partitions",
					t.Name, option.flag, option.stated, option.given)
			}
		}
		f.partitions, f.replicas, f.seed = t.Partitions.Partitions(), t.Partitions.Replicas(), t.Partitions.Seed()
	}
	nodes := max(len(from.Nodes), len(to.Nodes))
	if err := plan.TableFits(f.partitions, f.replicas, nodes); err != nil {
		return nil, cli.Usagef("%w", err)
	}
	// From about this many steps, an assignment takes seconds.
	const slowSteps = 1e9
	if float64(f.partitions)*float64(f.replicas)*float64(nodes) >= slowSteps {
		e.note("assigning %s to %s; fewer partitions are faster", plural(f.partitions, "partition"), plural(nodes, "node"))
	}
	if from.Partitions != nil {
		return from.Partitions, nil
	}
	table, err := hashring.NewSeededPartitionTable(from.Nodes, f.partitions, f.replicas, f.seed)
	if err != nil {
		return nil, cli.Usagef("%s: %w", from.Name, err)
	}
	return table, nil
}

// tableAfter returns the table that to encodes, or else reassigns before to its nodes.
// LaterOwners is the number of owners that a second reassignment would change.
func tableAfter(before *hashring.PartitionTable, to *topology.Topology, drain []string) (after *hashring.PartitionTable, laterOwners int, err error) {
	if to.Partitions != nil && len(drain) == 0 {
		return to.Partitions, 0, nil
	}
	if after, _, err = before.Reassign(to.Nodes, drain...); err != nil {
		return nil, 0, err
	}
	settled, _, err := after.Reassign(to.Nodes, drain...)
	if err != nil {
		return nil, 0, err
	}
	return after, plan.OwnerChanges(after, settled), nil
}

// checkBalance warns if the new table has too few nodes, or loads them very unevenly.
// Excluded lists the nodes of to that may hold no partitions.
func (e *env) checkBalance(to *topology.Topology, excluded []string, replicas int, nodes []plan.TableNode) {
	weights := make(map[string]float64)
	for _, n := range to.Nodes {
		weights[n.ID] = float64(n.Weight)
	}
	active := slices.DeleteFunc(slices.Clone(nodes), func(n plan.TableNode) bool { return weights[n.ID] == 0 || slices.Contains(excluded, n.ID) })
	if len(active) <= replicas {
		if len(active) < replicas {
			e.note("warning: %s has only %s for a replication factor of %d", to.Name, plural(len(active), "node"), replicas)
		}
		return // every node holds every partition
	}
	var weight, load, largest float64
	for _, n := range active {
		weight += weights[n.ID]
		load += n.Load
		largest = max(largest, n.Largest)
	}
	fair := func(n plan.TableNode) float64 { return load * weights[n.ID] / weight }
	// Rounding to whole partitions accounts for one replica.
	overload := func(n plan.TableNode) float64 { return (n.Load - largest) / fair(n) }
	worst := slices.MaxFunc(active, func(a, b plan.TableNode) int { return cmp.Compare(overload(a), overload(b)) })
	const tolerated = 1.25
	if overload(worst) > tolerated {
		e.note("warning: node %q holds %s, but its weight calls for %.0f; zones take precedence over weights, and no node can hold a partition twice",
			worst.ID, plural(worst.ReplicasTo, "partition"), float64(worst.ReplicasTo)*fair(worst)/worst.Load)
	}
}

// checkRefill warns if a reassignment fills a node that an encoded table lists as empty.
// The table does not record that the node was drained, so the flag is easy to forget.
func (e *env) checkRefill(p *plan.Plan) {
	for i, n := range p.Table.Nodes {
		listed := p.Nodes[i].WeightFrom > 0
		// A node whose share is less than one replica can be empty by rounding alone.
		if listed && n.ReplicasFrom == 0 && n.Receives > 1 {
			e.note("warning: node %q is empty in %s, but now receives %s; to keep it empty, add it to --drain",
				n.ID, p.From.Name, plural(n.Receives, "partition"))
		}
	}
}

// writeTable encodes a table in the format that the extension of path selects.
func writeTable(path string, table *hashring.PartitionTable) error {
	marshal := table.MarshalJSON
	if strings.EqualFold(filepath.Ext(path), ".bin") {
		marshal = table.MarshalBinary
	}
	data, err := marshal()
	if err != nil {
		return err
	}
	return atomicfile.Write(path, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// writePartitionPlan prints the plan of a partition table.
func writePartitionPlan(w io.Writer, p *plan.Plan, top int, seed uint64) error {
	t, c := &printer{w: w}, p.Table
	describeTables(t, p.From, p.To)
	t.line("")
	t.table([][]string{
		{"copies", report.Group(c.Copies), "replicas that a node must receive"},
		{"changed", report.Group(c.Changed), "partitions that gain or lose a replica"},
		{"several", report.Group(c.Several), "partitions that lose more than one replica at once"},
		{"no survivor", report.Group(c.NoSurvivor), "partitions that keep none of their replicas"},
		{"new owners", report.Group(c.NewOwners), "partitions whose owner changes: " + percent(p.Moved) + " of all keys"},
		{"no copy", report.Group(c.EmptyOwners), "partitions whose new owner must receive the data first"},
	}, "lrl")
	t.line("")
	writeTableNodes(t, c.Nodes, top)
	if len(c.Moves) > 0 {
		rows := [][]string{{"partition", "from", "to"}}
		for _, m := range c.Moves[:min(top, len(c.Moves))] {
			rows = append(rows, []string{fmt.Sprint(m.Partition), cmp.Or(m.From, "-"), cmp.Or(m.To, "-")})
		}
		t.table(rows, "rll")
		t.more(len(c.Moves)-top, "move", "")
		t.line("")
	}
	if p.Keys != nil {
		planKeys(t, p, seed)
	}
	replicas := p.To.Partitions * min(p.To.Replicas, p.To.Nodes)
	t.line("Replicas to copy: %s of %s (%s).", report.Group(c.Copies), report.Group(replicas), percent(ratio(c.Copies, replicas)))
	if c.LaterOwners > 0 {
		t.line("When the copies are complete, plan again from the new table, with the same --to and --drain.")
		t.line("That step changes %s and copies nothing.", plural(c.LaterOwners, "owner"))
	}
	if c.Copies > 0 {
		t.line("If the partitions hold data, add --steps for a plan that keeps it available.")
	}
	return t.err
}

// describeTables prints the two sides of a plan for partition tables, and the rule for their replicas.
func describeTables(t *printer, from, to plan.Side) {
	t.line("%s -> %s", describeSide(from), describeSide(to))
	planZones(t, from, to)
	t.line("Replicas are spread evenly over zones. The figures count partitions, not keys.")
}

// writeTableNodes lists the nodes that receive and release the most replicas.
func writeTableNodes(t *printer, nodes []plan.TableNode, top int) {
	rows := [][]string{{"node", "replicas", "", "owned", "", "receives", "releases"}}
	for _, n := range plan.Busiest(nodes)[:min(top, len(nodes))] {
		rows = append(rows, []string{
			n.ID, report.Group(n.ReplicasFrom), "-> " + report.Group(n.ReplicasTo),
			report.Group(n.OwnedFrom), "-> " + report.Group(n.OwnedTo), report.Group(n.Receives), report.Group(n.Releases),
		})
	}
	t.table(rows, "lrlrlrr")
	t.more(len(nodes)-top, "node", "")
	t.line("")
}
