package store

// This file has the commands that read and write keys.

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership/replicated"
)

// A keyResult is the JSON output of the commands for one key.
type keyResult struct {
	Store string `json:"store"`
	exportfile.Key
	Values   []jsonValue `json:"values,omitempty"`  // of get
	Deadline time.Time   `json:"deadline,omitzero"` // of set and extend
}

func silent(io.Writer) error { return nil }

func newSetCommand(e *app.Env) *cobra.Command {
	format, ttl := new(cli.Format), time.Duration(0)
	cmd := &cobra.Command{
		Use:   "set NAME KEY VALUE",
		Short: "replace the values of a key",
		Long: `set replaces all values of the key with VALUE, or with the bytes of standard input if VALUE is -.
If it exits 3, 6 or 7, the write may still take effect. Put -- before a key or a value that begins
with a dash, and after the flags.`,
		Example: "  clusterluck store set kv cart milk\n  clusterluck store set kv session:42 - --ttl 30m < session.json",
		Args:    cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("ttl") && ttl <= 0 {
				return cli.Usagef("--ttl %v: want more than 0", ttl)
			}
			value, err := readValue(cmd.Context(), e, args[2])
			if err != nil {
				return err
			}
			return askOnce(cmd.Context(), e, args[0], func(ctx context.Context, t target) error {
				result := keyResult{Store: t.name, Key: exportfile.NewKey(args[1])}
				if ttl > 0 {
					result.Deadline = e.Now().Add(ttl).UTC()
				}
				if err := t.SetUntil(ctx, args[1], value, result.Deadline); err != nil {
					return err
				}
				return format.Answer(e.Stdout, result, silent)
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "time after which the value expires (default never)")
	settings.Own(cmd.Flags(), "ttl")
	return cmd
}

// readValue returns the value that an argument stands for.
func readValue(ctx context.Context, e *app.Env, argument string) ([]byte, error) {
	switch {
	case argument != "-":
		return []byte(argument), nil
	case e.Links != nil:
		return nil, cli.Usagef("a session reads its commands from standard input: give the value as an argument")
	}
	value, err := textfile.Read(cli.Until(ctx, e.Stdin), replicated.MaxSize)
	if err != nil {
		return nil, cli.Usagef("standard input: %w", err)
	}
	return value, nil
}

func newGetCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "get NAME KEY",
		Short: "print the value of a key",
		Long: `get prints the key's value byte for byte. Only on a terminal does it escape control characters, and
end the last line. It exits 5 only if the key is absent.

Concurrent writes leave several values, called siblings. get then prints the first, reports the
others on standard error, and exits 6. With -o json it prints all of them with their deadlines, and
exits 0.`,
		Example: "  clusterluck store get kv cart\n  clusterluck store get kv cart -o json",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.OnlyAbsent(askOnce(cmd.Context(), e, args[0], func(ctx context.Context, t target) error {
				return get(ctx, e, t, args[1], *format)
			}))
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

func get(ctx context.Context, e *app.Env, t target, key string, format cli.Format) error {
	values, err := readValues(ctx, t, key, format)
	if err != nil {
		return err
	}
	if len(values) == 0 {
		return t.absent(key)
	}

	result := keyResult{Store: t.name, Key: exportfile.NewKey(key)}
	for _, value := range values {
		result.Values = append(result.Values, newJSONValue(value))
	}
	return format.Answer(e.Stdout, result, func(w io.Writer) error {
		if err := writeValue(w, values[0].Data); err != nil || len(values) == 1 {
			return err
		}
		return cli.Errorf(cli.ExitDegraded, "key %s has %d values from concurrent writes, and this was the first: -o json shows all, and store set replaces them",
			textfile.Excerpt(key), len(values))
	})
}

// readValues returns the values of a key, with their deadlines if the format shows those.
func readValues(ctx context.Context, t target, key string, format cli.Format) (values []replicated.Value, _ error) {
	if format != cli.Table {
		entry, _, err := t.GetEntry(ctx, key)
		return entry.Values, err
	}
	all, _, err := t.Get(ctx, key)
	for _, data := range all {
		values = append(values, replicated.Value{Data: data})
	}
	return values, err
}

func (t target) absent(key string) error {
	return cli.Absentf("store %s has no key %s", cli.Line(t.name), textfile.Excerpt(key))
}

// writeValue writes a value unchanged, unless that would let it control a terminal.
func writeValue(w io.Writer, value []byte) error {
	if !cli.IsTerminal(w) {
		_, err := w.Write(value)
		return err
	}
	var text strings.Builder
	for line := range strings.Lines(string(value)) {
		fmt.Fprintln(&text, cli.Message(strings.TrimSuffix(line, "\n")))
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func newExtendCommand(e *app.Env) *cobra.Command {
	format, ttl := new(cli.Format), time.Duration(0)
	cmd := &cobra.Command{
		Use:   "extend NAME KEY --ttl DURATION",
		Short: "move the deadline of a key's values",
		Long: `extend lets the key's values live for at least --ttl from now. It shortens no deadline and writes no
value, so it never undoes a set or a delete. It exits 5 only if the key is absent, and is safe to repeat.`,
		Example: "  clusterluck store extend kv session:42 --ttl 30m",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if ttl <= 0 {
				return cli.Usagef("--ttl %v: want more than 0", ttl)
			}
			return cli.OnlyAbsent(askOnce(cmd.Context(), e, args[0], func(ctx context.Context, t target) error {
				result := keyResult{Store: t.name, Key: exportfile.NewKey(args[1]), Deadline: e.Now().Add(ttl).UTC()}
				switch found, err := t.Extend(ctx, args[1], result.Deadline); {
				case err != nil:
					return err
				case !found:
					return t.absent(args[1])
				}
				return format.Answer(e.Stdout, result, silent)
			}))
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "least time until the values expire")
	settings.Own(cmd.Flags(), "ttl")
	return cmd
}

func newDeleteCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:     "delete NAME KEY",
		Short:   "remove all values of a key",
		Long:    "delete removes all values of the key. It also succeeds if the key is absent.",
		Example: "  clusterluck store delete kv cart",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askOnce(cmd.Context(), e, args[0], func(ctx context.Context, t target) error {
				if err := t.Clear(ctx, args[1]); err != nil {
					return err
				}
				return format.Answer(e.Stdout, keyResult{Store: t.name, Key: exportfile.NewKey(args[1])}, silent)
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

func newKeysCommand(e *app.Env) *cobra.Command {
	format, null := new(cli.Format), false
	cmd := &cobra.Command{
		Use:   "keys NAME",
		Short: "list the keys that have a value",
		Long: `keys prints one key on each line, byte for byte and in no particular order. Only on a terminal does it
escape them. Elsewhere it fails at a key with a line break, which needs -0 or -o ndjson. The list is
not a snapshot, but has each key that exists throughout. --timeout limits only the connection, and
only the exit code shows that the output is complete.`,
		Example: "  clusterluck store keys kv\n  clusterluck store keys kv -0 | xargs -0 -n 1 clusterluck store delete kv --",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := format.NewKeyList(e.Stdout, null)
			if err != nil {
				return err
			}
			err = ask(cmd.Context(), e, args[0], func(ctx context.Context, t target) error {
				return exportfile.PrintAll(e.Stdout, t.Keys(ctx), func(w io.Writer, key string) error {
					return list.Add(w, exportfile.NewKey(key), key)
				})
			})
			if err != nil {
				return err
			}
			return list.Close(e.Stdout)
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().BoolVarP(&null, "null", "0", false, cli.NullUsage)
	settings.Own(cmd.Flags(), "null")
	return cmd
}
