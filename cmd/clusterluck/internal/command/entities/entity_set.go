package entities

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const repairHelp = `

The command works even if the key's state cannot be decoded. It stops the key's entity after its
running handler, and calls to the key wait meanwhile. --timeout is 1m by default.`

func newEntitySetCommand(e *app.Env) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "set KIND KEY [JSON]",
		Short: "replace or create the state of a key",
		Long: `set replaces the whole state of a key, and schedules the alarm of the new state. It takes the state
as JSON, with byte strings in base64, or the whole output of entity get. It exits 2 and changes
nothing if the kind cannot read the state.` + repairHelp,
		Example: `  clusterluck entity set cart user:42 '{"Items": ["tea"]}'
  clusterluck entity set cart user:42 --file edited.json`,
		Args: cobra.RangeArgs(2, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := stateText(cmd.Context(), e, args[2:], path)
			if err != nil {
				return err
			}
			state, err := parseState(text)
			if err != nil {
				return cli.Usagef("state: %w", err)
			}
			return askPatiently(cmd.Context(), e, func(ctx context.Context, a entity.Admin) error {
				switch err := a.Set(ctx, args[0], args[1], state); {
				case unreadable(err):
					return cli.Usagef("%w", err)
				case err != nil:
					return err
				}
				_, err := fmt.Fprintf(e.Stdout, "the state of %q was set\n", args[1])
				return err
			})
		},
	}
	cmd.Flags().StringVar(&path, "file", "", "`path` of a file with the JSON, or - for standard input")
	settings.Own(cmd.Flags(), "file")
	return cmd
}

// stateText returns the JSON that set was given in its optional argument, or in a file.
func stateText(ctx context.Context, e *app.Env, args []string, path string) ([]byte, error) {
	switch {
	case len(args) == 1 && path != "":
		return nil, cli.Usagef("got both JSON and --file, want one")
	case len(args) == 0 && path == "":
		return nil, cli.Usagef("missing state: give JSON or --file")
	case path == "-", len(args) == 1 && args[0] == "-":
		return textfile.Read(cli.Until(ctx, e.Stdin), maxStateText)
	case path != "":
		return textfile.ReadFile(path, maxStateText)
	}
	return []byte(args[0]), nil
}

// parseState returns the state in a JSON text, which is the state itself or the output of entity get.
func parseState(text []byte) (any, error) {
	if _, err := fromJSON(string(text)); err != nil {
		return nil, err
	}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(text, &members) // any other value is a state
	for _, name := range []string{"kind", "key", "host", "active", "size"} {
		if members[name] == nil {
			return entity.JSON(text), nil
		}
	}
	var printed jsonState
	if err := textfile.Unmarshal(text, &printed, nil); err != nil {
		return nil, err
	}
	return printed.input(false)
}

func newEntityDeleteCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "delete KIND KEY",
		Short: "delete the state of a key, and its alarm",
		Long: `delete removes the state of a key, and exits 5 if it has none. A later call or message starts the key
again from the zero state; entity drop --to deletes the messages that are waiting.` + repairHelp,
		Example: "  clusterluck entity delete cart user:42",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askPatiently(cmd.Context(), e, func(ctx context.Context, a entity.Admin) error {
				switch found, err := a.Delete(ctx, args[0], args[1]); {
				case err != nil:
					return err
				case !found:
					return cli.Errorf(cli.ExitNotFound, "key %q of kind %s has no state", args[1], args[0])
				}
				_, err := fmt.Fprintf(e.Stdout, "the state of %q was deleted\n", args[1])
				return err
			})
		},
	}
}
