package ring

import (
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership"
)

// drainHelp ends the help of the commands that take nodes out of the ring.
const drainHelp = `

A running node first leaves its pools, and hands its entities and replicated keys to the others. If
states would be lost, or the handoff does not finish in time, the command names them, changes nothing
and exits 1. --timeout defaults to 1m for this step, or to 1h if there is a replicated store, whose
progress goes to stderr.`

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
	return cli.Errorf(cli.ExitFailed, "%v; the ring is unchanged: see clusterluck help drain, or add --discard to lose the states", app.RemoteError(err))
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
