package ring

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/preview"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// layoutFlags holds the flags of configure.
type layoutFlags struct {
	all              *pflag.FlagSet
	rule             string
	replicas, weight int
}

// NewConfigureCommand returns the command configure.
func NewConfigureCommand(e *app.Env) *cobra.Command {
	var f layoutFlags
	var yes *bool
	cmd := &cobra.Command{
		Use:   "configure",
		Short: "change the cluster's layout, replicas or default weight",
		Long: `configure changes the settings that all members share. The flags of serve with the same names
apply only when a cluster is founded. configure first prints the share of the keys that would get
another owner, and asks for confirmation. The weights of the members do not change.

Without flags, it confirms the current settings, which then also prevail if the cluster merges with
an older one.`,
		Example: "  clusterluck configure --replicas 3\n  clusterluck configure --default-weight 6 --yes",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return configure(cmd.Context(), e, &f, *yes) },
	}
	f.all = cmd.Flags()
	f.all.StringVar(&f.rule, "layout", "", "key placement: v1, or clusterluck to match the JavaScript library (default unchanged)")
	f.all.IntVar(&f.replicas, "replicas", 0, "replication factor (default unchanged)")
	f.all.IntVar(&f.weight, "default-weight", 0, "weight of the nodes that join without one (default unchanged)")
	for _, name := range []string{"layout", "replicas", "default-weight"} {
		settings.Own(f.all, name) // the variables of serve must not change a cluster
	}
	yes = app.YesFlag(f.all)
	return cmd
}

func configure(ctx context.Context, e *app.Env, f *layoutFlags, yes bool) error {
	if _, err := f.applyTo(membership.Layout{}); err != nil {
		return err
	}

	var old, next membership.Settings
	var stores []preview.Store
	var moved float64
	err := e.Ask(ctx, func(ctx context.Context, c *client.Client) error {
		view, err := report.FetchView(ctx, c.Operator)
		if err != nil {
			return err
		}
		if old, err = c.Operator.Settings(ctx); err != nil {
			return err
		}
		if stores, err = report.StoresOf(ctx, c.Operator, view.State); err != nil {
			return err
		}
		next = old
		next.Layout, _ = f.applyTo(old.Layout) // the flags were checked above
		moved, err = movedByLayout(view.Snapshot, old.Layout, next.Layout)
		return err
	})
	if err != nil {
		return err
	}

	if f.all.Changed("replicas") && len(stores) > 0 {
		const leastSafe = 3 // fewer copies survive no failure
		command := cli.Operands(stores[0].Name, fmt.Sprint(max(f.replicas, leastSafe)))
		return cli.Usagef("a replicated store ignores --replicas: run clusterluck store copies %s", command)
	}

	fmt.Fprintf(e.Stdout, "from: %s\nto:   %s\n", report.SettingsOf(old), report.SettingsOf(next))
	fmt.Fprintf(e.Stdout, "%s of all keys would get another first owner.\n", cli.Percent(moved))
	if next.Layout.Copies != old.Layout.Copies {
		fmt.Fprintln(e.Stdout, "Every key would get another number of replicas.")
	}
	if err := e.Confirm(ctx, yes, "apply these settings"); err != nil {
		return err
	}

	return e.Ask(ctx, func(ctx context.Context, c *client.Client) error {
		current, err := c.Operator.Settings(ctx)
		if err != nil {
			return err
		}
		if current != old {
			return cli.Errorf(cli.ExitFailed, "the settings have changed meanwhile: nothing was applied; run configure again")
		}
		if err := c.Operator.Configure(ctx, next); err != nil {
			return err
		}
		_, err = fmt.Fprintln(e.Stdout, "done")
		return err
	})
}

// applyTo returns a layout with the values of the flags that are set.
func (f *layoutFlags) applyTo(l membership.Layout) (_ membership.Layout, err error) {
	switch {
	case f.all.Changed("replicas") && f.replicas < 1:
		return l, cli.Usagef("--replicas %d: want 1 or more", f.replicas)
	case f.all.Changed("default-weight") && (f.weight < 1 || f.weight > membership.MaxWeight):
		return l, cli.Usagef("--default-weight %d: want 1 to %d", f.weight, membership.MaxWeight)
	case f.all.Changed("layout"):
		if l.Rule, err = hashring.ParseLayout(f.rule); err != nil {
			return l, cli.Usagef("--layout: %w", err)
		}
	}
	l.Copies, l.Weight = cmp.Or(f.replicas, l.Copies), cmp.Or(f.weight, l.Weight)
	return l, nil
}

// sampledKeys is the number of keys from which movedByLayout estimates a share, to about 0.2%.
const sampledKeys = 100_000

// movedByLayout returns the share of the keys whose first owner differs between two layouts. Each rule has its own
// hash function, so the rings have no ranges to compare.
func movedByLayout(before *hashring.Snapshot, old, next membership.Layout) (float64, error) {
	if next.Rule == old.Rule {
		return 0, nil
	}
	options := hashring.Options{Layout: next.Rule, Points: cmp.Or(next.Points, report.DefaultPoints(next.Rule))}
	after, err := hashring.New(options, slices.Collect(before.Nodes())...)
	if err != nil {
		return 0, err
	}

	moved := 0
	for i := range sampledKeys {
		key := "key:" + strconv.Itoa(i)
		was, _ := before.Owner(key)
		if is, _ := after.Owner(key); is != was {
			moved++
		}
	}
	return float64(moved) / sampledKeys, nil
}
