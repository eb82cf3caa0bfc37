package entities

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership"
)

// NewDrainCommand returns the command drain.
func NewDrainCommand(e *app.Env) *cobra.Command {
	format, undo, lastHost := new(cli.Format), false, false
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "move a node's entities to the other hosts, or undo that",
		Long: `drain hands the entities of every kind on a node to the other hosts. The node stays in the ring,
and gets no entities until drain --undo, or until it restarts. --timeout defaults to 1m. If it
passes, the handoff continues, and you can run drain again to wait for it.

drain refuses to take the last host of a kind, even if several drains run at once: start another
host first. --allow-last-host overrides that, unless the host has states in memory. Calls to the
kind then fail until a host resumes or starts.

A node of an older release does not support drain: stop it in the way that makes its program
drain, usually with SIGTERM, and then remove it.`,
		Example: "  clusterluck drain ams-2\n  clusterluck drain ams-2 --undo",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" {
				return cli.Usagef("empty node ID")
			}
			return e.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				o, err := report.OperatorAt(ctx, c, args[0])
				if err != nil {
					return err
				}
				state, err := o.State(ctx)
				if err != nil {
					return err
				}
				ctx, cancel := e.DrainContext(cmd.Context())
				defer cancel()
				o.AllowLastHost = lastHost
				return drain(ctx, e, o, state, undo, *format)
			})
		},
		ValidArgsFunction: e.CompleteNode,
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().BoolVar(&undo, "undo", false, "let the node host entities again")
	cmd.Flags().BoolVar(&lastHost, "allow-last-host", false, "proceed even if a kind is left without a host")
	settings.Own(cmd.Flags(), "undo")
	settings.Own(cmd.Flags(), "allow-last-host")
	return cmd
}

// drain drains or resumes a node, and prints the result. The JSON form is that of entities.
func drain(ctx context.Context, e *app.Env, o membership.Operator, state membership.State, undo bool, format cli.Format) error {
	request, result := o.Drain, "is drained, and gets no entities until you run drain --undo or restart it"
	if undo {
		request, result = o.Resume, "hosts entities again"
	}
	if state.EntityKinds == 0 {
		result = "hosts no entities"
	}
	err := request(ctx)
	if errors.Is(err, membership.ErrLastHost) {
		// This client makes the refusal for an older node, and the message should not differ.
		reason := strings.TrimPrefix(app.RemoteError(err).Error(), "membership: ")
		return cli.Errorf(cli.ExitFailed, "%s; nothing was drained: start another host, undo another drain, or add --allow-last-host", reason)
	}
	if !undo && errors.Is(err, context.DeadlineExceeded) {
		return cli.Errorf(cli.ExitTimeout, "%v; the node may still be draining: run drain again, or drain --undo", app.RemoteError(err))
	}
	if err != nil {
		return err
	}
	kinds, err := report.EntitiesOf(ctx, o, state)
	if err != nil {
		return err
	}
	return format.Answer(e.Stdout, append([]membership.EntityStats{}, kinds...), func(w io.Writer) error {
		_, err := fmt.Fprintln(w, cli.Safe(state.ID), result)
		return err
	})
}
