package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership"
)

// A keyOwners says where a key belongs.
type keyOwners struct {
	Key    string   `json:"key"`
	Hash   string   `json:"hash"`   // 16 hexadecimal digits, of which the first 11 are the key's place on the circle
	Point  string   `json:"point"`  // the first point from there on: the owner's
	Owners []string `json:"owners"` // in the order in which copies are looked for
}

// copiesDefault is how many owners are printed where the ring does not say how many copies
// a key is meant to have.
const copiesDefault = 3

func newOwnersCommand(e *env) *cobra.Command {
	format, file, copies := new(cli.Format), "", 0
	cmd := &cobra.Command{
		Use:   "owners KEY...",
		Short: "show the nodes that own each key",
		Long: `owners prints each key's preference list: the owner first, then the nodes that would hold its
replicas. It fetches the ring once and computes the placement locally.`,
		Example: "  clusterluck owners user:42\n  clusterluck owners --file keys.txt -o ndjson",
		RunE: func(cmd *cobra.Command, keys []string) error {
			if copies < 0 || len(keys) == 0 && file == "" {
				return cli.Usagef("specify either keys or a --file with one key per line; --copies must be at least 1")
			}
			more, err := e.keys(cmd.Context(), file)
			if err != nil {
				return err
			}
			return e.ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				v, err := look(ctx, c.Operator)
				if err != nil {
					return err
				}
				if v.Out {
					return cli.Errorf(cli.ExitFailed, "node %s is no longer in the ring: ask a member", cli.Safe(v.ID))
				}
				n, err := copiesOf(ctx, c.Operator, copies)
				if err != nil {
					return err
				}
				places := place(v.ring, append(keys, more...), n)
				return format.Answer(e.stdout, places, func(w io.Writer) error { return writeOwners(w, places, v.members) })
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().StringVar(&file, "file", "", "`file` with one key per line; - for stdin")
	cmd.Flags().IntVar(&copies, "copies", 0, "number of owners per key (default the ring's replication factor, or 3 if it has none)")
	return cmd
}

// Limits of owners --file. The keys and their owners are held in memory.
const (
	keyFileMax = 64 << 20 // bytes
	keysMax    = 2_000_000
)

// keys returns the nonempty lines of a file.
func (e *env) keys(ctx context.Context, path string) (keys []string, err error) {
	from := cli.Until(ctx, e.stdin)
	switch path {
	case "":
		return nil, nil
	case "-":
		path = "stdin"
	default:
		f, err := os.Open(path)
		if err != nil {
			return nil, cli.Errorf(cli.ExitNotFound, "keys: %w", err)
		}
		defer f.Close()
		from = f
	}
	data, err := textfile.Read(from, keyFileMax)
	if err != nil {
		return nil, cli.Usagef("keys in %s: %w", path, err)
	}
	if format := compression(data); format != "" {
		return nil, cli.Usagef("keys in %s: compressed with %s; decompress it into --file -", path, format)
	}
	for key := range strings.FieldsFuncSeq(string(data), func(r rune) bool { return r == '\n' || r == '\r' }) {
		if len(keys) == keysMax {
			return nil, cli.Usagef("keys in %s: input exceeds the limit of %d keys; split it", path, keysMax)
		}
		keys = append(keys, key)
	}
	if i := slices.IndexFunc(keys, func(key string) bool { return key != strings.TrimSpace(key) }); i >= 0 {
		e.note("keys in %s: leading and trailing white space is part of a key, as in %s", path, textfile.Excerpt(keys[i]))
	}
	return keys, nil
}

// compression returns the name of the format that data is compressed with, if any.
func compression(data []byte) string {
	for magic, name := range map[string]string{
		"\x1f\x8b": "gzip", "\x28\xb5\x2f\xfd": "zstd", "\xfd7zXZ\x00": "xz", "PK\x03\x04": "zip",
	} {
		if bytes.HasPrefix(data, []byte(magic)) {
			return name
		}
	}
	if len(data) >= 10 && string(data[:3]) == "BZh" && string(data[4:10]) == "1AY&SY" {
		return "bzip2"
	}
	return ""
}

func copiesOf(ctx context.Context, o membership.Operator, asked int) (int, error) {
	if asked > 0 {
		return asked, nil
	}
	s, err := o.Settings(ctx)
	if err != nil || s.Layout.Copies > 0 {
		return s.Layout.Copies, err
	}
	return copiesDefault, nil
}

// place finds the owners of keys.
func place(ring *hashring.Snapshot, keys []string, copies int) []keyOwners {
	points := slices.Collect(ring.All())
	places := make([]keyOwners, len(keys))
	for i, key := range keys {
		hash := ring.Hash(key)
		at := hash >> (64 - hashring.PositionBits)
		hit, _ := slices.BinarySearchFunc(points, at, func(p hashring.Point, at uint64) int {
			if p.Position < at {
				return -1
			}
			return 1
		})
		places[i] = keyOwners{
			Key: key, Hash: fmt.Sprintf("%016x", hash), Point: points[hit%len(points)].Label, Owners: ring.AppendZoneOwners(nil, key, copies),
		}
	}
	return places
}

func writeOwners(w io.Writer, places []keyOwners, members []membership.Member) error {
	states := make(map[string]membership.Status, len(members))
	for _, m := range members {
		states[m.ID] = m.Status
	}
	grid := cli.NewGrid("KEY", "HASH", "POINT", "OWNERS")
	for _, p := range places {
		owners := make([]string, len(p.Owners))
		for i, id := range p.Owners {
			if owners[i] = cli.Safe(id); states[id] != membership.StatusAlive {
				owners[i] += " (" + cli.Safe(string(states[id])) + ")"
			}
		}
		grid.Row(cli.Safe(p.Key), p.Hash, p.Point, strings.Join(owners, ", "))
	}
	_, err := grid.WriteTo(w)
	return err
}
