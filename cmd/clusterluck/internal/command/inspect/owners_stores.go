package inspect

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/preview"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// addStores sets the field Stores of places. While a store is settling, that takes a call for each key.
func addStores(ctx context.Context, e *app.Env, stores []preview.Store, places []keyOwners) error {
	locate := func(ctx context.Context, c *client.Client) (err error) {
		runners := make(map[string]membership.Operator) // by store
		for _, s := range stores {
			if !s.Settling {
				continue
			}
			if runners[s.Name], err = report.OperatorAt(ctx, c, s.Runners[0]); err != nil {
				return err
			}
		}

		for i, p := range places {
			places[i].Stores, err = preview.Locate(stores, p.Key, func(s preview.Store) (preview.Location, error) {
				ctx, cancel := context.WithTimeout(ctx, e.Target.Timeout)
				defer cancel()
				o := runners[s.Name]
				return genserver.Call[preview.Location](ctx, o.Kernel, s.Name+"@"+o.Node, preview.OwnersEvent, p.Key)
			})
			if err != nil {
				return err
			}
		}
		return nil
	}
	switch {
	case len(stores) == 0:
		return nil
	case slices.ContainsFunc(stores, func(s preview.Store) bool { return s.Settling }):
		return e.AskUntimed(ctx, locate)
	}
	return locate(ctx, nil)
}

// storesCell returns a key's replicas by store, as in "kv: a, b, c (moving to a, b, d)".
func storesCell(stores map[string]preview.Location) string {
	join := func(ids []string) string { return cli.Line(strings.Join(ids, ", ")) }
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(stores)) {
		part := cli.Line(name) + ": " + join(stores[name].Replicas)
		if next := stores[name].Next; len(next) > 0 {
			part += " (moving to " + join(next) + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, "; ")
}
