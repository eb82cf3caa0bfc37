// Package visits hosts the entities of the demo: one in-memory visit counter per key. Only
// members can call entities, so each node also runs a gateway server for the admin client.
package visits

import (
	"context"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Gateway is the name of the server that [Start] runs.
const Gateway = "visits-gateway"

// Events of the gateway. Each takes a string and replies with an int.
const (
	Host = "host" // starts hosting counters on the node
	Add  = "add"  // increments the counter of the given key, and replies with its new value
)

var add = entity.Method[struct{}, int]{Kind: "visits", Name: Add}

var counters = entity.Kind[int]{
	Name:          add.Kind,
	FailoverDelay: -1, // a count is not worth waiting for if its host is down
	Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], _ struct{}) (int, error) {
			*tx.State++
			return *tx.State, nil
		}),
	},
}

// Start runs the gateway on c. The node hosts no counters before [Host].
func Start(c *membership.Cluster) error {
	g := &gateway{cluster: c}
	_, err := genserver.Start(c.Kernel(), Gateway, func(_ context.Context, s *genserver.Server) error {
		for event, f := range map[string]func(context.Context, string) (int, error){Host: g.startHost, Add: g.add} {
			genserver.Handle(s, event, func(ctx context.Context, from genserver.From, key string) (int, error) {
				return genserver.Async(ctx, from, func(ctx context.Context) (int, error) { return f(ctx, key) })
			})
		}
		return nil
	})
	return err
}

type gateway struct{ cluster *membership.Cluster }

func (g *gateway) startHost(ctx context.Context, _ string) (int, error) {
	_, err := entity.Start(ctx, g.cluster, counters)
	return 0, err
}

func (g *gateway) add(ctx context.Context, key string) (int, error) {
	return add.Call(ctx, g.cluster, key, struct{}{})
}
