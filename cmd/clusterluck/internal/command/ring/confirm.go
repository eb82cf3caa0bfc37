package ring

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// ConfirmDepartures makes the commands that take nodes out of the ring prompt an interactive user.
// Scripts need no --yes, since scripts written for the JavaScript clusterluck do not pass it.
func ConfirmDepartures(e *app.Env, root *cobra.Command) {
	for _, cmd := range root.Commands() {
		what := ""
		switch cmd.Name() {
		case "leave":
			what = "make the node at %s leave its ring and reassign its keys"
		case "remove", "mremove":
			what = "remove these nodes from the ring of the node at %s and reassign their keys"
		default:
			continue
		}
		yes, run := app.YesFlag(cmd.Flags()), cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if cmd.Name() == "leave" && e.AnyReplica() {
				return cli.Usagef("leave needs one particular replica: set -H, or use clusterluck remove NODE")
			}
			if cli.IsTerminal(e.Stdin) {
				if err := e.Confirm(cmd.Context(), *yes, fmt.Sprintf(what, e.Destination())); err != nil {
					return err
				}
			}
			return run(cmd, args)
		}
	}
}
