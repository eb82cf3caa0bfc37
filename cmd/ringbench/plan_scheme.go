package main

import (
	"cmp"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/escape"
)

// checkScheme validates flags that hold a scheme and its options.
func checkScheme(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		check(flags, name, func(spec string) (string, error) {
			_, err := plan.ParseScheme(spec)
			return spec, err
		})
	}
}

// planSchemes is the plan command when at least one side is not the ring.
func (e *env) planSchemes(cmd *cobra.Command, p *planCommand) error {
	for _, name := range []string{"layout", "points", "probes"} {
		if p.fromScheme != "ring" && p.toScheme != "ring" && e.given(cmd, name) {
			return cli.Usagef("--%s applies only to the ring, and neither side uses it; options of a scheme follow its name, as in groupcache:points=100", name)
		}
	}
	if err := e.rejectFlags(cmd, "cannot be combined with a scheme, whose plan covers owners only", "rf", "balanced"); err != nil {
		return err
	}
	const encodedOnly = "cannot be combined with a scheme; write the table with plan --partitions --write, and pass that file"
	if err := e.rejectFlags(cmd, encodedOnly, "partitions", "table-seed", "drain", "write", "steps"); err != nil {
		return err
	}
	from, err := e.placement(p.from, p.fromScheme, p.ring)
	if err != nil {
		return err
	}
	to, err := e.placement(p.to, p.toScheme, p.ring)
	if err != nil {
		return err
	}
	p.keys.spec = cmp.Or(p.keys.spec, "words")
	set, err := readKeys(cmd.Context(), e, p.keys, (*keys.Source).Tally)
	if err != nil {
		return err
	}
	defer set.Close()
	if err := plan.SampleFits(from, to, set, p.json); err != nil {
		return cli.Usagef("%w", err)
	}
	progress := e.progress("plan", int64(set.Len()))
	result, err := plan.Sample(cmd.Context(), from, to, set, p.top, progress.Add)
	progress.Done()
	if err != nil {
		return err
	}
	if !p.json {
		return writeSample(e.stdout, result, p.top, p.keys.seed)
	}
	units := planUnits()
	for _, name := range []string{"moved_share", "needless_share", "flows"} {
		units[name] = "fraction of the sample's distinct keys, 0 to 1"
	}
	units["nodes"] = "shares of the sample's distinct keys, 0 to 1; weight 0 means that the node is absent"
	return writeJSON(e.stdout, planJSON{Command: "plan", Version: 1, Seed: p.keys.seed, Plan: result, Units: units})
}

// placement reads a topology and builds its ring, or its table under another scheme.
func (e *env) placement(path, scheme string, flags ringFlags) (plan.Placement, error) {
	o, err := plan.ParseScheme(scheme)
	if err != nil {
		return plan.Placement{}, cli.Usagef("%w", err)
	}
	if o.Scheme == 0 {
		t, err := e.readTopology(path, flags)
		if err != nil {
			return plan.Placement{}, err
		}
		if t.Partitions != nil {
			return plan.Placement{Side: plan.DescribeTable(t.Name, t.Partitions), Nodes: t.Nodes, Picker: t.Partitions}, nil
		}
		// The other side keeps its weights, so the plan must compare them with those of the file.
		nodes := slices.Clone(t.Nodes)
		e.shrinkWeights(topology.Shrink{From: topology.SlowPoints}, t)
		ring, err := e.buildRing(t)
		if err != nil {
			return plan.Placement{}, err
		}
		return plan.Placement{Side: plan.DescribeRing(t.Name, ring.Snapshot()), Nodes: nodes, Picker: ring.Snapshot()}, nil
	}
	t, err := e.readTopology(path, ringFlags{})
	if err != nil {
		return plan.Placement{}, err
	}
	if t.Stated != (topology.Stated{}) {
		e.note("%s: the file's ring options do not apply to scheme %v", t.Name, o.Scheme)
	}
	if t.System.Scheme == o.Scheme {
		if t.Unlike != "" {
			return plan.Placement{}, cli.Usagef("%s: scheme %v does not reproduce this configuration: %s",
				t.Name, o.Scheme, escape.Terminal(t.Unlike))
		}
		if i := slices.IndexFunc(t.Nodes, hasHostName); i >= 0 && o.Scheme == compat.Nginx {
			e.note("%s: assuming that each name, such as %s, resolves to one address; nginx takes turns among several", t.Name, escape.Terminal(t.Nodes[i].ID))
		}
		if t.UnknownHash != "" && !strings.Contains(scheme, "hash=") { // an option on the command line replaces it
			return plan.Placement{}, cli.Usagef("%s: scheme %v does not reproduce this configuration: the pool has hash %s, not fnv1a_64 or md5",
				t.Name, o.Scheme, escape.Terminal(t.UnknownHash))
		}
		if t.UnknownHash != "" {
			e.note("%s: the pool has hash %s, so these figures are not those of its placement", t.Name, escape.Terminal(t.UnknownHash))
		}
		o, scheme = configured(t, o, scheme)
	}
	if err := memory.Check(algo.TableBytes(o, len(t.Nodes), t.Size().Weight)); err != nil {
		return plan.Placement{}, cli.Usagef("%s: scheme %s: %w", t.Name, scheme, err)
	}
	if err := topology.CheckPoints(algo.TablePoints(o, len(t.Nodes), t.Size().Weight)); err != nil {
		return plan.Placement{}, cli.Usagef("%s: scheme %s: %w; use smaller weights or fewer points", t.Name, scheme, err)
	}
	table, err := compat.New(o, t.Nodes...)
	if err != nil {
		return plan.Placement{}, cli.Usagef("%s: %w", t.Name, err)
	}
	side := plan.Side{Name: t.Name, Nodes: table.Len(), Scheme: scheme, Ties: table.Ties()}
	return plan.Placement{Side: side, Nodes: t.Nodes, Picker: table}, nil
}

// configured returns the options of a scheme whose own configuration file t was read
// from, and their spec. Options on the command line take precedence.
func configured(t *topology.Topology, o compat.Options, spec string) (compat.Options, string) {
	inherit := func(option, value string) bool {
		if strings.Contains(spec, option+"=") {
			return false
		}
		separator := ":"
		if strings.Contains(spec, ":") {
			separator = ","
		}
		spec += separator + option + "=" + value
		return true
	}
	if t.System.Hash != o.Hash && inherit("hash", t.System.Hash.String()) {
		o.Hash = t.System.Hash
	}
	if t.System.Tag != o.Tag && inherit("tag", t.System.Tag) {
		o.Tag = t.System.Tag
	}
	return o, spec
}

// writeSample prints a sampled plan.
func writeSample(w io.Writer, p *plan.Plan, top int, seed uint64) error {
	k := p.Keys
	t := &printer{w: w}
	t.line("%s -> %s", describeSide(p.From), describeSide(p.To))
	t.line("sample: %s", describeKeys(k.Source, k.Format, k.Seeded, seed, k.Total, k.Distinct))
	t.line("")
	t.line("moved     %9s  of the sample's distinct keys; lower is better", percent(p.Moved))
	if k.Total != k.Distinct {
		t.line("requests  %9s  of the sample's keys, counting repetitions", percent(ratio(k.MovedTotal, k.Total)))
	}
	t.line("optimum   %9s  the minimum for a placement that exactly follows the weights", percent(p.Optimum))
	t.line("needless  %9s  between nodes whose weights did not change", percent(*p.Needless))
	t.line("")
	planNodes(t, p, top)
	planFlows(t, "keys that change owner, as shares of the sample:", p.Flows, top)
	planHot(t, k)
	for _, s := range []plan.Side{p.From, p.To} {
		if s.Ties > 0 {
			t.line("%s: nodes share %s under %s, so their order matters.", s.Name, plural(s.Ties, "position"), s.Scheme)
		}
	}
	t.line("Keys that change owner: %s of %s. This is a sample; other keys give other shares.", report.Group(k.Moved), report.Group(k.Distinct))
	return t.err
}

// hasHostName reports whether the ID of a server of nginx is neither an IP address nor the path of a socket.
func hasHostName(n hashring.Node) bool {
	_, withPort := netip.ParseAddrPort(n.ID)
	_, withoutPort := netip.ParseAddr(strings.Trim(n.ID, "[]"))
	return withPort != nil && withoutPort != nil && !strings.HasPrefix(n.ID, "unix:")
}
