package main

import (
	"context"
	"errors"
	"io/fs"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
)

// keyFlags are the flags that select a command's keys.
type keyFlags struct {
	spec   string
	format string
	time   string
	count  string
	seed   uint64
}

// add defines --keys, and the flags of addReading.
func (k *keyFlags) add(flags *pflag.FlagSet, spec string) {
	flags.StringVar(&k.spec, "keys", spec, "key source: "+keys.Sources+"; see gen --help")
	k.addReading(flags)
}

// addReading defines --format, --time-field, --count-field and --seed.
func (k *keyFlags) addReading(flags *pflag.FlagSet) {
	flags.StringVar(&k.format, "format", "", "input format: "+keys.Formats+"; auto detects the format")
	flags.StringVar(&k.time, "time-field", "", "JSON `field` or CSV column that contains each record's timestamp; "+
		"append its unit (:ns, :us, :ms, :s, :m, :h or :d) for relative times, and :dmy or :mdy for dates such as 01/02/2025")
	flags.StringVar(&k.count, "count-field", "", "JSON `field` or CSV column that contains the number of requests for which each record stands")
	flags.Uint64Var(&k.seed, "seed", 1, "random seed for generated keys")
}

// keySource parses the flags without reading any input. It ignores a global
// --format setting that does not apply to this source.
func (e *env) keySource(k *keyFlags) (*keys.Source, error) {
	source, err := k.source()
	if err == nil || k.format == "" || !e.generic["format"] {
		return source, err
	}
	plain := *k
	plain.format = ""
	if source, plainErr := plain.source(); plainErr == nil {
		*k = plain
		return source, nil
	}
	return nil, err
}

// source returns the key source that the flags specify.
func (k *keyFlags) source() (*keys.Source, error) {
	format, err := keys.ParseFormat(k.format, k.time)
	if err == nil {
		format, err = format.WithCount(k.count)
	}
	if err != nil {
		return nil, inputError(k.spec, err)
	}
	source, err := keys.Parse(k.spec, format)
	if err != nil {
		return nil, inputError(k.spec, err)
	}
	return source, nil
}

// path returns the file that the keys are read from, "-" for stdin, or "" if there is none.
func (k *keyFlags) path() string {
	source, err := keys.Parse(k.spec, keys.Format{})
	if err != nil {
		return "" // the error is reported when the keys are read
	}
	return source.Path()
}

// loadKeys reads the keys into memory and reports on stderr how they were read.
func (e *env) loadKeys(ctx context.Context, k keyFlags) (*keys.Set, error) {
	return readKeys(ctx, e, k, (*keys.Source).Load)
}

// readKeys passes the keys to read, and reports on stderr how they were read.
func readKeys[T interface{ Skips() keys.Skips }](ctx context.Context, e *env, k keyFlags,
	read func(*keys.Source, context.Context, keys.Config) (T, error),
) (all T, err error) {
	source, err := e.keySource(&k)
	if err != nil {
		return all, err
	}
	progress := e.progress("keys", source.Size())
	defer progress.Done()
	if all, err = read(source, ctx, keys.Config{Seed: k.seed, Stdin: e.stdin, Progress: progress.Add}); err != nil {
		return all, inputError(source.Name(), err)
	}
	progress.Done()
	e.explainRead(source, all.Skips())
	return all, nil
}

// explainRead reports on stderr how a file was read, any warnings, and why lines
// were skipped.
func (e *env) explainRead(source *keys.Source, skips keys.Skips) {
	// The bundled and generated logs contain a few damaged lines by design.
	if source.File() || skips.Total > max(skips.Lines/100, 1) {
		e.note("%s", source.Summary())
		skips.Explain(e.stderr, "ringbench: ")
	}
	for _, note := range source.Notes() {
		e.note("%s", note)
	}
}

// ringFlags set the ring options that a topology does not specify.
type ringFlags struct {
	layout string
	points int
	probes int
}

// add defines --layout, --points and --probes.
func (r *ringFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&r.layout, "layout", "", "ring layout, if the topology does not specify it: v1 or clusterluck (default v1)")
	flags.IntVar(&r.points, "points", 0, "points (virtual nodes) per unit of weight, if the topology does not specify them (default 160, or 54 for clusterluck output)")
	flags.IntVar(&r.probes, "probes", 0, "probes per lookup, if the topology does not specify them; replicated data needs one (default 1)")
}

// loadTopology reads a topology and builds its ring, unless that is too large.
func (e *env) loadTopology(path string, r ringFlags) (*topology.Topology, *hashring.Ring, error) {
	t, err := e.readTopology(path, r)
	if err != nil {
		return nil, nil, err
	}
	e.shrinkWeights(topology.Shrink{From: topology.SlowPoints}, t)
	ring, err := e.buildRing(t)
	return t, ring, err
}

// shrinkWeights applies s, and reports a change on stderr.
func (e *env) shrinkWeights(s topology.Shrink, sides ...*topology.Topology) {
	if note := s.Apply(sides...); note != "" {
		e.note("%s", note)
	}
}

// buildRing builds the ring of a topology, unless that is too large.
func (e *env) buildRing(t *topology.Topology) (*hashring.Ring, error) {
	if t.Partitions != nil {
		return nil, cli.Usagef("%s is a partition table, but this command needs a ring; to place its nodes on one, extract them with jq .nodes from its JSON", t.Name)
	}
	size := t.Size()
	if err := size.Check(0); err != nil {
		return nil, cli.Usagef("%s: %w", t.Name, err)
	}
	if size.Points() >= topology.SlowPoints {
		e.note("%s: building a ring of %.0f points; smaller weights or fewer points are faster", t.Name, size.Points())
	}
	ring, err := t.Ring()
	return ring, inputError(t.Name, err)
}

// readTopology reads a topology and reports on stderr how it was read, and any
// assumptions. The nodes are in the order of the file.
func (e *env) readTopology(path string, r ringFlags) (*topology.Topology, error) {
	t, err := e.selectors.load(path, e.stdin)
	if err != nil {
		return nil, err
	}
	if t.Assignment != nil {
		return nil, misplacedAssignment(t)
	}
	return t, e.override(t, r)
}

func misplacedAssignment(t *topology.Topology) error {
	return cli.Usagef("%s: a stored assignment has no weights or zones; pass it to plan --steps as --from, with the nodes as --to", t.Name)
}

// readSides is like readTopology for two topologies that are to be compared.
func (e *env) readSides(fromPath, toPath string, r ringFlags) (from, to *topology.Topology, err error) {
	if toPath == fromPath {
		e.selectors.mayLack = false // there is no other side
		from, err = e.readTopology(fromPath, r)
		return from, from, err
	}
	if from, err = e.selectors.load(fromPath, e.stdin); err != nil {
		return nil, nil, err
	}
	if to, err = e.selectors.load(toPath, e.stdin); err != nil {
		return nil, nil, err
	}
	from.Follow(to)
	to.Follow(from)
	topology.ScaleWeights(from, to)
	if err := e.override(from, r); err != nil {
		return nil, nil, err
	}
	return from, to, e.override(to, r)
}

// override applies the flags to a topology, and reports how it was read.
func (e *env) override(t *topology.Topology, r ringFlags) error {
	var layout *hashring.Layout
	if r.layout != "" {
		parsed, err := hashring.ParseLayout(r.layout)
		if err != nil {
			return cli.Usagef("--layout: %w", err)
		}
		layout = &parsed
	}
	if err := t.Override(layout, r.points, r.probes); err != nil {
		return inputError(t.Name, err)
	}
	e.note("%s: %s", t.Name, t.Summary())
	if t.Unselected != nil {
		e.note("%s: warning: the file lacks a selected field, so it is read without the selectors", t.Name)
	}
	for _, note := range t.Notes {
		e.note("%s: %s", t.Name, note)
	}
	return nil
}

// onceStdin returns an error if more than one of the inputs is standard input.
func onceStdin(inputs ...string) error {
	n := 0
	for _, in := range inputs {
		if in == "-" || in == "file:-" {
			n++
		}
	}
	if n > 1 {
		return cli.Usagef("only one input can be stdin; pass the others as files")
	}
	return nil
}

// inputError attaches an exit code to an input error: 2 for invalid input, and 5
// for a missing file.
func inputError(name string, err error) error {
	var spec *keys.SpecError
	var input *keys.InputError
	var bad *topology.Error
	var file *fs.PathError
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		return err
	case errors.As(err, &spec), errors.As(err, &input), errors.As(err, &bad):
		return cli.Usagef("%w", err)
	case errors.As(err, &file):
		return unreadable(name, err)
	default:
		return cli.Failedf("%w", err)
	}
}
