package entities

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func newEntityUpgradeStoreCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "upgrade-store",
		Short: "switch the stores to the current format, as the last step of an upgrade",
		Long: `upgrade-store lets the hosts write store format 2, which releases without this command cannot read.
Run it once you will not roll back to such a release; it cannot be undone. It changes nothing while
such a host is a member, or a member does not answer. A new store needs no upgrade.`,
		Example: "  clusterluck entity upgrade-store",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return askPatiently(cmd.Context(), e, func(ctx context.Context, a entity.Admin) error {
				changed, err := a.UpgradeStore(ctx)
				if err != nil {
					return err
				}
				result := "no host uses the old format"
				if changed {
					result = "the stores now have the current format"
				}
				_, err = fmt.Fprintln(e.Stdout, result)
				return err
			})
		},
	}
}
