package main

import "github.com/spf13/cobra"

// addCommands adds all commands to root, grouped by task as help lists them.
func addCommands(e *env, root *cobra.Command) {
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Get started:", nodeless(newDemoCommand(e)), newServeCommand(e))
	group("Inspect a cluster:",
		newCheckCommand(e), newEventsCommand(e), newMembersCommand(e), newOwnersCommand(e), newRingCommand(e),
		newStatusCommand(e), newTopCommand(e), newWhyCommand(e))
	group("Change the ring:", append(newVerbs(e, changingVerbs()), newCommitCommand(e), newPlanCommand(e))...)
	group("Work with servers and entities:", newCallCommand(e), newCastCommand(e), newDrainCommand(e), newEntitiesCommand(e), newEntityCommand(e), newServersCommand(e))
	group("Query from scripts:", append(newVerbs(e, readingVerbs()), newWaitCommand(e))...)
	group("Configure access:", newConfigCommand(e), newContextCommand(e), newCookieCommand(e))
	group("Testing:", nodeless(newChaosCommand(e)), nodeless(newSoakCommand(e)))

	const other = "Other commands:"
	rest := []*cobra.Command{newStageCommand(e), nodeless(newVersionCommand(e))}
	if e.links != nil {
		rest = append(rest, nodeless(newExitCommand(e)))
	}
	group(other, rest...)
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
}
