package main

import (
	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/access"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/entities"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/inspect"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/ring"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/serve"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/store"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
)

// addCommands adds all commands to root, grouped by task as help lists them.
func addCommands(e *app.Env, root *cobra.Command) {
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	group("Get started:", nodeless(trial.NewDemoCommand(e)), serve.NewServeCommand(e))
	group("Inspect a cluster:",
		inspect.NewCheckCommand(e), inspect.NewEventsCommand(e), inspect.NewMembersCommand(e), inspect.NewOwnersCommand(e), inspect.NewRingCommand(e),
		inspect.NewStatusCommand(e), inspect.NewTopCommand(e), inspect.NewWhyCommand(e))
	group("Change the ring:", append(ring.NewChangeCommands(e), ring.NewCommitCommand(e), ring.NewConfigureCommand(e), ring.NewPlanCommand(e))...)
	group("Work with servers and entities:", entities.NewCallCommand(e), entities.NewCastCommand(e), entities.NewDrainCommand(e), entities.NewEntitiesCommand(e), entities.NewEntityCommand(e), entities.NewServersCommand(e))
	group("Work with a replicated store:", store.NewStoreCommand(e))
	group("Query from scripts:", append(ring.NewReadCommands(e), inspect.NewWaitCommand(e))...)
	group("Configure access:", access.NewConfigCommand(e), access.NewContextCommand(e), access.NewCookieCommand(e))
	group("Testing:", nodeless(trial.NewChaosCommand(e)), nodeless(trial.NewSoakCommand(e)))

	const other = "Other commands:"
	rest := []*cobra.Command{trial.NewStageCommand(e), nodeless(newVersionCommand(e))}
	if e.Links != nil {
		rest = append(rest, nodeless(newExitCommand(e)))
	}
	group(other, rest...)
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
}
