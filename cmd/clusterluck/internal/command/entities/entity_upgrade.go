package entities

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func newEntityUpgradeStoreCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "upgrade-store",
		Short: "switch the stores to the current format",
		Long: `upgrade-store switches the stores to format 2, which cannot be undone. A host does that by itself when it
starts, so no upgrade needs this command. It changes nothing while a live host cannot use that
format, or does not answer.

With --database, it needs no answer, and so cannot detect such a host: stop those first.`,
		Example: "  clusterluck entity upgrade-store",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			changed, err := upgradeStore(cmd.Context(), e)
			if err != nil {
				return err
			}
			result := "no host uses the old format"
			if changed {
				result = "the stores now have the current format"
			}
			_, err = fmt.Fprintln(e.Stdout, result)
			return err
		},
	}
}

// upgradeStore asks the hosts first, because they check that all members can follow.
func upgradeStore(ctx context.Context, e *app.Env) (changed bool, _ error) {
	direct := func(ctx context.Context, db *database.DB) error {
		wrote, err := entity.StoreAdmin{Store: db.Store}.UpgradeStore(ctx)
		changed = changed || wrote
		return err
	}
	throughHosts := func() error {
		return e.AskUntimed(ctx, func(ctx context.Context, c *client.Client) error {
			finding, cancel := context.WithTimeout(ctx, e.Target.Timeout)
			defer cancel()
			o, err := entityGateway(finding, e, c)
			if err != nil {
				return err
			}
			ctx, cancel = e.DrainContext(ctx)
			defer cancel()
			changed, err = entity.Admin{Kernel: o.Kernel, Node: o.Node}.UpgradeStore(ctx)
			if err != nil || c.Database() == nil {
				return entityError(err)
			}
			return direct(ctx, c.Database()) // only the hosts of a kind with handlers write the format
		})
	}
	err := e.OrInStore(ctx, throughHosts, direct, withoutAnswer...)
	return changed, err
}
