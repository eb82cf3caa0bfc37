package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/budget"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/measure"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
)

const runLong = `Run benchmarks placement algorithms on your keys. It measures lookup time, load
balance, the keys moved when nodes join, leave or change weight, build time, memory
and replica selection.

The table marks the best value of each column with *, along with any value within noise
of it. Peak load is the busiest owner's load divided by its fair share. Replica load, the
metric peak-replica, is the same with each key on all its --rf replicas. Needless moves
are keys that moved between unchanged nodes. The recommendation skips algorithms that
have a limit, such as removing only the last node or moving keys needlessly. Among the
rest, doubling the lookup time must lower the peak load by 5%. If replicas are
measured, it also skips rings with several probes and algorithms that have no replicas
or ignore zones; the summary then names the choice for data without replicas too. An
algorithm that ignores zones is not ranked by its replica load.

Timings exclude batches that were disturbed by other load on the CPU. If too few
batches remain, run keeps measuring for up to --patience. Even on a quiet machine,
timing takes twice --time per placement: 12 seconds for the 15 default placements.

--topology measures your own nodes, with their IDs, weights and zones. If the file
specifies points, probes or a replication factor, they become the defaults.

A budget file sets limits: {"limits": [{"algo": "ring", "metric": "lookup",
"max": 50}, {"metric": "needless-*", "max": 0}]}. algo and metric accept * as a
wildcard; nodes, points and probes are numbers. Run exits 8 if a limit is exceeded.

`

const runExample = `  ringbench run
  ringbench run --algo ring,jump --nodes 12 --keys access --format combined:host
  ringbench run --algo ring,libmemcached,nginx --nodes 25 --only balance,moved
  ringbench run --algo ring --points 40,160,512 --only balance,memory
  ringbench run --topology nodes.txt --only balance,moved
  zcat -f /var/log/access.log* | ringbench run --keys file:-
  ringbench run -o new.json && ringbench compare old.json new.json`

// A runCommand holds the flags of run.
type runCommand struct {
	algos    string
	nodes    []string
	points   []string
	probes   []string
	keys     keyFlags
	replicas int
	zones    int
	weights  string
	topology string
	slowdown float64
	benchFlags
}

func newRunCommand(e *env) *cobra.Command {
	r := &runCommand{}
	cmd := &cobra.Command{
		Use:     "run",
		Short:   "benchmark placement algorithms on your keys",
		Long:    runLong,
		Example: runExample,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return e.runBenchmarks(cmd, r) },
	}
	flags := cmd.Flags()
	flags.StringVar(&r.algos, "algo", "ring,jump,rendezvous,maglev", "algorithms to measure; all omits the schemes of other systems; see ringbench list")
	flags.StringSliceVar(&r.nodes, "nodes", []string{"10", "100", "1000"}, "cluster sizes, in nodes")
	flags.StringSliceVar(&r.points, "points", []string{"160"}, "points (virtual nodes) per unit of weight, for rings")
	flags.StringSliceVar(&r.probes, "probes", []string{"1", "2"}, "probes per lookup, for rings; replicated data needs one")
	r.keys.add(flags, "words")
	flags.IntVar(&r.replicas, "rf", 3, "replication factor: the number of nodes in a preference list")
	flags.IntVar(&r.zones, "zones", 3, "number of zones; nodes are assigned round-robin")
	flags.StringVar(&r.weights, "weights", "", "node weights: "+topology.WeightsHelp)
	addTopology(cmd, &r.topology, "nodes", "weights", "zones")
	r.benchFlags.add(cmd, 400*time.Millisecond, "lookup,balance,moved,build,memory,replicas")
	flags.Float64Var(&r.slowdown, "slowdown", 1, "artificial slowdown factor for lookups, for testing compare")
	_ = flags.MarkHidden("slowdown") // cannot fail: the flag exists
	checkNumbers(flags, "nodes", hashring.MaxNodes)
	checkNumbers(flags, "points", hashring.MaxWeight)
	checkNumbers(flags, "probes", hashring.MaxProbes)
	checkRange(flags, "rf", 1, 1000)
	checkRange(flags, "zones", 1, hashring.MaxNodes)
	checkFloat(flags, "slowdown", "1 to 2", func(v float64) bool { return v >= 1 && v <= 2 })
	return cmd
}

// config validates the flags and returns the configuration to measure.
func (r *runCommand) config() (measure.Config, error) {
	c := measure.Config{
		Replicas: r.replicas, Zones: r.zones, Passes: r.count, Time: r.time,
		Patience: r.patience, Seed: r.keys.seed, Slowdown: r.slowdown,
	}
	var err error
	if c.Algorithms, err = algo.Parse(r.algos); err != nil {
		return c, cli.Usagef("--algo: %w", err)
	}
	if c.Groups, err = measure.ParseGroups(r.only); err != nil {
		return c, cli.Usagef("--only: %w", err)
	}
	for _, list := range []struct {
		flag  string
		texts []string
		max   int64
		to    *[]int
	}{
		{"--nodes", r.nodes, hashring.MaxNodes, &c.Nodes},
		{"--points", r.points, hashring.MaxWeight, &c.Points},
		{"--probes", r.probes, hashring.MaxProbes, &c.Probes},
	} {
		if *list.to, err = numbers(list.texts, list.max); err != nil {
			return c, cli.Usagef("%s: %w", list.flag, err)
		}
	}
	if r.weights != "" {
		if c.Weights, err = topology.ParseWeights(r.weights); err != nil {
			return c, cli.Usagef("--%w", err)
		}
	}
	return c, nil
}

// numbers parses counts such as 1000, 1k or 1e3, and returns them sorted and
// deduplicated.
func numbers(texts []string, most int64) ([]int, error) {
	var out []int
	for _, text := range texts {
		n, err := keys.ParseSize(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		if n < 1 || n > most {
			return nil, fmt.Errorf("%q: use 1 to %d", text, most)
		}
		out = append(out, int(n))
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("no number given; use 1 to %d", most)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// runBenchmarks is the run command.
func (e *env) runBenchmarks(cmd *cobra.Command, r *runCommand) error {
	ctx := cmd.Context()
	c, err := r.config()
	if err != nil {
		return err
	}
	if err := e.protectInputs("-o", r.out, r.keys.path(), topology.Path(r.topology)); err != nil {
		return err
	}
	if r.topology != "" {
		if err := e.useTopology(cmd, r, &c); err != nil {
			return err
		}
	}

	// This is no error, because the other cluster sizes and metrics are still valid.
	if fewest := slices.Min(c.Nodes); c.Replicas > fewest && e.given(cmd, "rf") && slices.Contains(c.Groups, measure.Replicas) {
		e.note("warning: --rf %d exceeds a cluster size of %d; a node holds at most one replica of a key, so that size is measured with %[2]d", c.Replicas, fewest)
	}

	return e.bench(&r.benchFlags, r.keys.seed, known(c), func() (*result.File, error) {
		if c.Keys, err = e.loadKeys(ctx, r.keys); err != nil {
			return nil, err
		}
		return e.measure(ctx, c)
	})
}

// useTopology makes c measure the nodes of the --topology file. The file's own options
// replace the defaults of the flags.
func (e *env) useTopology(cmd *cobra.Command, r *runCommand, c *measure.Config) error {
	t, err := e.readNodes(r.topology, r.keys)
	if err != nil {
		return err
	}
	if (t.Stated.Points || t.Cluster) && !e.given(cmd, "points") {
		c.Points = []int{t.Size().PerWeight}
	}
	e.shrinkWeights(topology.Shrink{From: topology.SlowRepeatedPoints, PerWeight: slices.Max(c.Points)}, t)
	c.SetTopology(t)
	if t.Stated.Probes && !e.given(cmd, "probes") {
		c.Probes = []int{t.Size().Probes}
	}
	if t.Partitions != nil && !e.given(cmd, "rf") {
		c.Replicas = t.Partitions.Replicas()
	}
	if slices.Contains(c.Groups, measure.Replicas) {
		e.warnOfUnknownZones(c.Replicas, t)
	}
	return nil
}

// measure runs the benchmarks and returns their result file.
func (e *env) measure(ctx context.Context, c measure.Config) (*result.File, error) {
	f := &result.File{
		Settings: result.Settings{Passes: c.Passes, Time: c.Time, Replicas: c.Replicas, Zones: c.Zones, Weights: c.Weights.String()},
		Keys: result.Keys{
			Source: c.Keys.Source(), Format: c.Keys.Format(), Count: c.Keys.Len(), Distinct: c.Keys.Distinct(),
			Skipped: int(c.Keys.Skips().Total),
		},
	}
	if t := c.Topology; t != nil {
		f.Settings.Topology = &result.Topology{Source: t.Name, Digest: measure.NodesDigest(t.Nodes)}
	}
	return f, e.fill(ctx, f, c.Seed, func(begin func(string, int64), step func(int64)) (*measure.Measured, error) {
		c.Begin, c.Step = begin, step
		digest, err := c.Digest(ctx)
		if err != nil {
			return nil, err
		}
		f.Keys.Digest = digest

		m, err := measure.Run(ctx, c)
		if err == nil { // so the nodes fit in memory
			f.Settings.Clusters = c.Clusters()
		}
		return m, err
	})
}

// known lists the configurations and metrics of a run, for validating a budget.
func known(c measure.Config) budget.Known {
	k := budget.Known{Nodes: c.Nodes, Points: c.Points, Probes: c.Probes}
	for _, a := range c.Algorithms {
		k.Algos = append(k.Algos, a.Name)
	}
	weighted := c.Weighted()
	for _, m := range measure.Metrics() {
		if slices.Contains(c.Groups, m.Group) && (weighted || m.Name != "weight-error") {
			k.Metrics = append(k.Metrics, strings.Replace(m.Name, "topN", fmt.Sprintf("top%d", c.Replicas), 1))
		}
	}
	return k
}
