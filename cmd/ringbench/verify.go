package main

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/golden"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/atomicfile"
	"github.com/clusterluck/clusterluck/internal/escape"
)

const verifyLong = `Verify checks that keys still have the owners recorded in a golden file. The file is
self-contained: it has a ring's nodes, options and fingerprint, and each key's hash
and owners. Run verify after an upgrade or on another machine. If any key has a
different owner, it lists the first differences and exits 1.

`

const verifyExample = `  printf 'a\nb\nc 2\n' > nodes.txt
  ringbench verify --write golden.json --keys words --topology nodes.txt
  ringbench verify golden.json`

// A verifyCommand holds the flags of verify.
type verifyCommand struct {
	file     string
	write    string
	topology string
	keys     keyFlags
	ring     ringFlags
	count    int
	replicas int
	top      int
	json     bool
}

func newVerifyCommand(e *env) *cobra.Command {
	v := &verifyCommand{}
	cmd := &cobra.Command{
		Use:     "verify GOLDEN | verify --write GOLDEN --keys SPEC --topology FILE",
		Short:   "check that keys keep their owners across versions and machines",
		Long:    verifyLong,
		Example: verifyExample,
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				v.file = args[0]
			}
			return e.verify(cmd.Context(), v)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&v.write, "write", "", "golden `file` to create")
	flags.StringVar(&v.topology, "topology", "", "with --write: topology `file`; see plan --help")
	v.keys.add(flags, "")
	v.ring.add(flags)
	flags.IntVar(&v.count, "count", 10_000, "with --write: number of distinct keys to record, sampled evenly")
	flags.IntVar(&v.replicas, "rf", 3, "with --write: number of owners to record per key")
	flags.IntVar(&v.top, "top", 10, "number of differences to list")
	flags.BoolVar(&v.json, "json", false, "print JSON")
	checkRange(flags, "count", 1, math.MaxInt)
	checkRange(flags, "rf", 1, 1000)
	checkRange(flags, "top", 0, math.MaxInt)
	addOutput(cmd, "json")
	annotate(cmd, annotateOwn, "yes", "write", "count")
	annotate(cmd, annotateWith, "write",
		"topology", "keys", "format", "time-field", "count-field", "seed", "layout", "points", "probes", "count", "rf")
	return cmd
}

func (e *env) verify(ctx context.Context, v *verifyCommand) error {
	switch {
	case v.file != "" && v.write != "":
		return cli.Usagef("specify either a golden file to check or --write, not both")
	case v.file == "" && v.write == "":
		return cli.Usagef("no golden file; specify one, or create one with --write")
	case v.write == "-":
		return cli.Usagef("--write - is not supported because stdout carries the summary; specify a file")
	case v.write != "":
		return e.writeGolden(ctx, v)
	}
	return e.checkGolden(ctx, v)
}

func (e *env) writeGolden(ctx context.Context, v *verifyCommand) error {
	if v.topology == "" || v.keys.spec == "" {
		return cli.Usagef("--write needs --keys and --topology")
	}
	if err := onceStdin(v.topology, v.keys.spec); err != nil {
		return err
	}
	if err := e.protectInputs("--write", v.write, topology.Path(v.topology), v.keys.path()); err != nil {
		return err
	}
	_, ring, err := e.loadTopology(v.topology, v.ring)
	if err != nil {
		return err
	}
	set, err := e.loadKeys(ctx, v.keys)
	if err != nil {
		return err
	}
	// A recorded key holds its text, its hash and the IDs of its owners.
	recorded := min(v.count, set.Distinct())
	if err := memory.Check(float64(recorded) * float64(160+32*min(v.replicas, ring.Len()))); err != nil {
		return cli.Usagef("recording %s: %w; lower --count or --rf", plural(recorded, "key"), err)
	}
	file, err := golden.Make(ctx, ring.Snapshot(), set, v.count, v.replicas)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(v.write, file.Write); err != nil {
		return err
	}
	if left := set.Distinct() - len(file.Keys); left > 0 {
		e.note("recorded %s, sampled evenly, and omitted %s; raise --count to record more", plural(len(file.Keys), "key"), report.Group(left))
	}
	if v.json {
		return writeJSON(e.stdout, verifyJSON{Command: "verify", Version: 1, File: v.write, Written: true, Keys: len(file.Keys),
			Nodes: len(file.Nodes), Fingerprint: file.Fingerprint, Differences: []golden.Difference{}})
	}
	_, err = fmt.Fprintf(e.stdout, "%s: wrote the owners of %s on %s\n%s\n", escape.Terminal(v.write),
		plural(len(file.Keys), "key"), plural(len(file.Nodes), "node"), describeGolden(file))
	return err
}

func describeGolden(f *golden.File) string {
	return fmt.Sprintf("layout %s, %s, %s, fingerprint %s", f.Layout, plural(f.Points, "point"), plural(f.Probes, "probe"), f.Fingerprint)
}

type verifyJSON struct {
	Command     string              `json:"command"`
	Version     int                 `json:"version"`
	File        string              `json:"file"`
	Written     bool                `json:"written"`
	Keys        int                 `json:"keys"`
	Nodes       int                 `json:"nodes"`
	Fingerprint string              `json:"fingerprint"`
	Total       int                 `json:"differences_total"`
	Differences []golden.Difference `json:"differences"`
}

func (e *env) checkGolden(ctx context.Context, v *verifyCommand) error {
	in, name, err := e.open(v.file)
	if err != nil {
		return err
	}
	defer in.Close()
	v.file = name
	file, err := golden.Read(in)
	if err != nil {
		return cli.Usagef("%s: %w", v.file, plainCause(err))
	}
	nodes := make([]hashring.Node, len(file.Nodes))
	for i, n := range file.Nodes {
		nodes[i] = n.Node
	}
	// Only memory limits this ring, because every golden file that a release wrote must open.
	if err := topology.SizeOf(hashring.Options{Layout: file.Layout, Points: file.Points}, nodes).CheckMemory(0); err != nil {
		return cli.Usagef("%s: %w", v.file, err)
	}
	first, total, err := file.Check(ctx, v.top)
	if err != nil && !errors.Is(err, context.Canceled) {
		return cli.Usagef("%s: %w", v.file, err)
	}
	if err != nil {
		return err
	}
	if err := e.printCheck(v, file, first, total); err != nil {
		return err
	}
	if total > 0 {
		return cli.Failedf("%s does not match: %s", v.file, plural(total, "difference"))
	}
	return nil
}

func (e *env) printCheck(v *verifyCommand, file *golden.File, first []golden.Difference, total int) error {
	if v.json {
		return writeJSON(e.stdout, verifyJSON{"verify", 1, v.file, false, len(file.Keys), len(file.Nodes), file.Fingerprint,
			total, append([]golden.Difference{}, first...)})
	}
	t := &printer{w: e.stdout}
	t.line("%s: %s on %s", v.file, plural(len(file.Keys), "key"), plural(len(file.Nodes), "node"))
	t.line("%s", describeGolden(file))
	for _, d := range first {
		what := d.What
		if d.What != "fingerprint" {
			what += " of " + keyText(d.Key)
		}
		t.line("  %s: want %s, got %s", what, d.Want, d.Got)
	}
	if total > len(first) {
		t.line("  ... and %s more", plural(total-len(first), "difference"))
	}
	if total == 0 {
		t.line("All keys have the recorded owners.")
	}
	return t.err
}
