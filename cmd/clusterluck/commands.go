package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commands is the table of commands: register one by adding its line.
func commands(e *env) []*cobra.Command {
	return []*cobra.Command{
		newCallCommand(e),
		newCastCommand(e),
		nodeless(newChaosCommand(e)),
		newCheckCommand(e),
		newCommitCommand(e),
		newConfigCommand(e),
		newContextCommand(e),
		newCookieCommand(e),
		nodeless(newDemoCommand(e)),
		newEntitiesCommand(e),
		newEventsCommand(e),
		newOwnersCommand(e),
		newPlanCommand(e),
		newRingCommand(e),
		newServeCommand(e),
		newServersCommand(e),
		nodeless(newSoakCommand(e)),
		newStageCommand(e),
		newStatusCommand(e),
		newTopCommand(e),
		nodeless(newVersionCommand(e)),
		newWaitCommand(e),
		newWhyCommand(e),
	}
}

// nodeless leaves out of a command's help how to reach a node, since it asks none.
func nodeless(cmd *cobra.Command) *cobra.Command {
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		var reach pflag.FlagSet
		new(target).flags(&reach)
		cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Hidden || reach.Lookup(f.Name) != nil })
		cmd.Root().HelpFunc()(cmd, args)
	})
	return cmd
}
