package entities

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// NewCallCommand returns the command call.
func NewCallCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "call SERVER[@NODE] EVENT [JSON]",
		Short: "send a request to a GenServer and print the reply",
		Long: `call sends a request to a GenServer and prints the reply as JSON. Without @NODE, it calls the
server on the connected node. The JSON request is converted to CBOR, so its field names must match
the server's. Byte strings in the reply are printed in base64.`,
		Example: `  clusterluck call counter@ams-2 add '{"n": 1}'`,
		Args:    cobra.RangeArgs(2, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			return toServer(cmd.Context(), e, args, func(ctx context.Context, k genserver.Kernel, ref string, request any) error {
				reply, err := genserver.Call[any](ctx, k, ref, args[1], request)
				if err != nil {
					return requestError(err)
				}
				body, err := wire.Marshal(reply)
				if err != nil {
					return err
				}
				return indented(*format).WriteJSON(e.Stdout, bodyToJSON(body))
			})
		},
		ValidArgsFunction: completeServer(e),
	}
	format.Flag(cmd.Flags(), cli.JSON)
	return cmd
}

// NewCastCommand returns the command cast.
func NewCastCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "cast SERVER[@NODE] EVENT [JSON]",
		Short:   "send a one-way message to a GenServer",
		Long:    "cast sends a message as call does, but does not wait for a reply. Success means that the\nmessage was sent, not that it was handled.",
		Example: `  clusterluck cast counter@ams-2 reset`,
		Args:    cobra.RangeArgs(2, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			return toServer(cmd.Context(), e, args, func(ctx context.Context, k genserver.Kernel, ref string, request any) error {
				return genserver.Cast(ctx, k, ref, args[1], request)
			})
		},
		ValidArgsFunction: completeServer(e),
	}
}

// indented returns the format for a value that has no table.
func indented(f cli.Format) cli.Format {
	if f == cli.Table {
		return cli.JSON
	}
	return f
}

// requestOf parses the optional JSON argument of a call.
func requestOf(args []string) (request any, err error) {
	if len(args) > 0 {
		if request, err = fromJSON(args[0]); err != nil {
			return nil, cli.Usagef("request: %w", err)
		}
	}
	return request, nil
}

// requestError gives a request that the server cannot read the exit code of bad arguments.
func requestError(err error) error {
	if errors.Is(err, transport.ErrBadRequest) {
		return cli.Usagef("%w", err)
	}
	return err
}

// toServer has f talk to the server that the first argument names.
func toServer(ctx context.Context, e *app.Env, args []string, f func(ctx context.Context, k genserver.Kernel, ref string, request any) error) error {
	request, err := requestOf(args[2:])
	if err != nil {
		return err
	}
	server, id, _ := strings.CutLast(args[0], "@")
	if server == "" {
		return cli.Usagef("missing server name in %q", args[0])
	}
	return e.Ask(ctx, func(ctx context.Context, c *client.Client) error {
		o, err := report.OperatorAt(ctx, c, id)
		if err != nil {
			return err
		}
		return f(ctx, o.Kernel, server+"@"+o.Node, request)
	})
}

// fromJSON reads a value so that whole numbers stay whole.
func fromJSON(text string) (v any, err error) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("%w: want JSON, such as '{\"n\": 1}' or '\"text\"'", textfile.JSONError([]byte(text), err))
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("more than one JSON value")
	}
	return exact(v)
}

// exact replaces the numbers in a value by the smallest type that holds them.
func exact(v any) (any, error) {
	var err error
	switch v := v.(type) {
	case json.Number:
		var whole int64
		var large uint64
		if whole, err = v.Int64(); err == nil {
			return whole, nil
		}
		if json.Unmarshal([]byte(v), &large) == nil {
			return large, nil
		}
		return v.Float64()
	case map[string]any:
		for key := range v {
			if v[key], err = exact(v[key]); err != nil {
				return nil, err
			}
		}
	case []any:
		for i := range v {
			if v[i], err = exact(v[i]); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

// completeServer completes SERVER[@NODE], of the node that is asked up to the @.
func completeServer(e *app.Env) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) (names []string, _ cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		if at := strings.LastIndex(begun, "@") + 1; at > 0 {
			names, directive := e.CompleteNodes(cmd, nil, "")
			for i, id := range names {
				names[i] = begun[:at] + id
			}
			return names, directive
		}
		e.AskBriefly(func(ctx context.Context, c *client.Client) error {
			servers, _, err := report.ServersOf(ctx, c.Operator)
			for _, s := range servers {
				names = append(names, s.Name)
			}
			return err
		})
		return names, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}
