package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/internal/atomicfile"
)

const genLong = `Gen writes keys, one per line. It generates them, or extracts them from a text
file. The same spec and seed always give the same keys. Without --format, the
sources words, access and accesslog are written unparsed.

The output file is written atomically, and compressed if its name ends in .gz.

Key sources, for all commands; sizes may be 1000, 1e6, 10k or 2^20:
  file:PATH                     a text file, may be compressed; - is stdin; file:
                                is optional if PATH contains a dot or a slash
  words                         104,334 English words
  access                        an access log of 45,000 lines
  uniform:n=,len=               random keys of len letters
  seq:n=,prefix=                prefix0, prefix1, ...
  uuid:n=                       random UUIDs
  zipf:n=,s=,distinct=          popularity 1/rank^s, any s > 0
  hotspot:n=,hot=,share=,distinct=
                                hot keys receive the given share of requests
  accesslog:n=                  an access log of n lines

Input formats:
  lines                         one key per line
  combined:path                 a field of a text or JSON access log: path, uri,
                                host, user or agent
  redis                         the keys of the commands in MONITOR output
  json:.user.id, json:.args[1]  a field of newline-delimited JSON
  csv:name or csv:2             a column, by header name or by number; csv-comma,
                                csv-semicolon, csv-tab and csv-bar fix the delimiter
  fields:name or fields:2       a field of a line that is split at white space;
                                numbers count as in awk; names come from a header
                                or a #Fields line, and a quoted string is one field
  regex:'key=(\S+)'             the first group, or the group (?P<key>...), of a
                                regular expression; (?P<time>...) is the time
By default, access logs and MONITOR output are detected, also inside syslog or
JSON lines, and any other input is read as lines. One line on stderr states how a
file was read. Files may be compressed with gzip, zstd, bzip2 or xz. With
--count-field, a record stands for that many consecutive requests for its key.
`

const genExample = `  ringbench gen --keys zipf:n=1e6,s=0.99 | sort | uniq -c | sort -rn | head
  ringbench gen --keys uuid:n=1k --seed 7 -o uuids.txt
  ringbench gen --keys access --format combined:host
  ringbench gen --keys accesslog:n=1e6 -o access.log.gz`

// A genCommand holds the flags of gen.
type genCommand struct {
	keys keyFlags
	out  string
}

func newGenCommand(e *env) *cobra.Command {
	g := &genCommand{}
	cmd := &cobra.Command{
		Use:     "gen --keys SPEC",
		Short:   "generate or extract keys, one per line",
		Long:    genLong,
		Example: genExample,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return e.gen(cmd.Context(), g) },
	}
	g.keys.add(cmd.Flags(), "")
	cmd.Flags().StringVarP(&g.out, "out", "o", "", "output `file`; stdout if omitted or -")
	annotate(cmd, annotateOwn, "yes", "out")
	markRequired(cmd, "keys")
	return cmd
}

func (e *env) gen(ctx context.Context, g *genCommand) error {
	source, err := e.keySource(&g.keys)
	if err != nil {
		return err
	}
	if g.out == "-" {
		g.out = ""
	}
	if err := e.protectInputs("-o", g.out, source.Path()); err != nil {
		return err
	}
	w := &genWriter{env: e, flags: g.keys, source: source, toTerminal: g.out == "" && cli.IsTerminal(e.stdout)}
	if g.out == "" {
		if err := e.protectInputsFromStdout(source.Path()); err != nil {
			return err
		}
		out := e.stdout
		if w.toTerminal {
			out = &escapedLines{w: out}
		}
		b := bufio.NewWriterSize(out, 1<<16)
		if err := w.write(ctx, b); err != nil {
			return err
		}
		return b.Flush()
	}
	var input *cli.ExitError
	err = atomicfile.Write(g.out, func(out io.Writer) error {
		err := w.packed(ctx, out, strings.HasSuffix(g.out, ".gz"))
		errors.As(err, &input)
		return err
	})
	if input != nil {
		return input // the input is at fault, and the error already names it
	}
	return err
}

// A genWriter writes the keys of a source.
type genWriter struct {
	env    *env
	flags  keyFlags
	source *keys.Source

	toTerminal bool
}

// packed writes the keys, compressed with gzip if pack is set.
func (g *genWriter) packed(ctx context.Context, w io.Writer, pack bool) error {
	if !pack {
		return g.write(ctx, w)
	}
	z := gzip.NewWriter(w)
	if err := g.write(ctx, z); err != nil {
		return err
	}
	return z.Close()
}

func (g *genWriter) write(ctx context.Context, w io.Writer) error {
	progress := g.env.progress("keys", g.source.Size())
	if g.toTerminal {
		progress.Done() // a progress bar would be interleaved with the keys
	}
	defer progress.Done()
	config := keys.Config{Seed: g.flags.seed, Stdin: g.env.stdin, Progress: progress.Add}
	if g.flags.format == "" && g.source.Text() {
		return inputError(g.source.Name(), g.source.WriteText(ctx, config, w))
	}
	var line []byte
	var broken int64
	skips, err := g.source.Each(ctx, config, func(r keys.Record) error {
		if bytes.ContainsAny(r.Key, "\r\n") {
			broken++
			return nil
		}
		line = append(append(line[:0], r.Key...), '\n')
		return writeRepeated(ctx, w, line, r.Count)
	})
	if err != nil {
		return inputError(g.source.Name(), err)
	}
	progress.Done()
	g.env.explainRead(g.source, skips)
	if broken > 0 {
		return cli.Failedf("%s: cannot write one key per line: found a line break in %s", g.source.Name(), plural(int(broken), "key"))
	}
	return nil
}

// writeRepeated writes line n times, unless ctx ends first.
func writeRepeated(ctx context.Context, w io.Writer, line []byte, n int) error {
	for ; n > 0; n-- {
		if n&0xfff == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
	return nil
}
