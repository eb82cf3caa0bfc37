package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership"
)

// drainTimeout is the default of --timeout for a request that drains entities.
const drainTimeout = time.Minute

// drainHelp ends the help of the commands that take nodes out of the ring.
const drainHelp = `

A running node first hands its entities to the other hosts. If states would be lost, or the handoff
does not finish in time, the command names them, changes nothing and exits 1. --timeout defaults to
1m for this step.`

// draining returns the context for a request that may drain entities, in place of the one from
// [env.ask]. Call it once the node has replied, so that a hung node is still reported quickly.
func (e *env) draining(ctx context.Context) (context.Context, context.CancelFunc) {
	if e.finder.Origins["timeout"] == settings.FromDefault {
		e.target.timeout = drainTimeout
	}
	return context.WithTimeout(ctx, e.target.timeout)
}

// discardFlag adds --discard. A setting for all commands, such as an environment variable, does
// not set it.
func discardFlag(flags *pflag.FlagSet, discard *bool) {
	flags.BoolVar(discard, "discard", false, "proceed even if the states of entities are lost")
	settings.Own(flags, "discard")
}

// operator returns the client's Operator for a request that may discard states.
func operator(c *client.Client, discard bool) membership.Operator {
	o := c.Operator
	o.Discard = discard
	return o
}

// explainRisk adds the operator's options to a refusal. It returns other errors unchanged.
func explainRisk(err error) error {
	if !errors.Is(err, membership.ErrStatesAtRisk) {
		return err
	}
	return cli.Errorf(cli.ExitFailed, "%v; the ring is unchanged: see clusterluck help drain, or add --discard to lose the states", said(err))
}

func newDrainCommand(e *env) *cobra.Command {
	format, undo := new(cli.Format), false
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "move a node's entities to the other hosts, or undo that",
		Long: `drain hands the entities of every kind on a node to the other hosts. The node stays in the ring,
and gets no entities until drain --undo, or until it restarts. --timeout defaults to 1m. If it
passes, the handoff continues, and you can run drain again to wait for it.

The last host of a kind in memory mode cannot drain: start another host first. A node of an older
release cannot be told to drain: stop it in the way that makes its program drain, usually with
SIGTERM, and then remove it.`,
		Example: "  clusterluck drain ams-2\n  clusterluck drain ams-2 --undo",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" {
				return cli.Usagef("empty node ID")
			}
			return e.ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				o, err := at(ctx, c, args[0])
				if err != nil {
					return err
				}
				state, err := o.State(ctx)
				if err != nil {
					return err
				}
				ctx, cancel := e.draining(cmd.Context())
				defer cancel()
				return e.drain(ctx, o, state, undo, *format)
			})
		},
		ValidArgsFunction: e.completeNode,
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().BoolVar(&undo, "undo", false, "let the node host entities again")
	settings.Own(cmd.Flags(), "undo")
	return cmd
}

// drain drains or resumes a node, and prints the result. The JSON form is that of entities.
func (e *env) drain(ctx context.Context, o membership.Operator, state membership.State, undo bool, format cli.Format) error {
	request, result := o.Drain, "is drained, and gets no entities until you run drain --undo or restart it"
	if undo {
		request, result = o.Resume, "hosts entities again"
	}
	if state.EntityKinds == 0 {
		result = "hosts no entities"
	}
	err := request(ctx)
	if !undo && errors.Is(err, context.DeadlineExceeded) {
		return cli.Errorf(cli.ExitTimeout, "%v; the node may still be draining: run drain again, or drain --undo", said(err))
	}
	if err != nil {
		return err
	}
	kinds, err := entitiesOf(ctx, o, state)
	if err != nil {
		return err
	}
	return format.Answer(e.stdout, append([]membership.EntityStats{}, kinds...), func(w io.Writer) error {
		_, err := fmt.Fprintln(w, cli.Safe(state.ID), result)
		return err
	})
}

// writeHoldings prints the entities on the nodes that a plan removes or updates.
func writeHoldings(w io.Writer, p plan) error {
	if len(p.Entities) == 0 {
		return nil
	}
	grid := cli.NewGrid("NODE", "ENTITY KIND", ">STATES", "ON COMMIT")
	for _, h := range p.Entities {
		states, fate := strconv.Itoa(h.States), "drained first"
		if h.States < 0 {
			states = "?"
		}
		switch {
		case !p.removes(h.Node):
			fate = "moved with their keys"
		case h.Risk != "":
			fate = "refused without --discard: " + cli.Message(h.Risk)
		case h.States < 0:
			fate = "lost, unless in a store: the node is down"
		case h.Store:
			fate = "kept in the store"
		case h.States == 0:
			fate = "-"
		}
		grid.Row(cli.Safe(h.Node), cli.Safe(h.Kind), states, fate)
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	_, err := grid.WriteTo(w)
	return err
}
