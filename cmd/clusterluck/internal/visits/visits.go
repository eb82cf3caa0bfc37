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

const kind = "visits"

// Start runs the gateway on c until ctx ends. The node hosts no counters before [Host].
func Start(ctx context.Context, c *membership.Cluster) error {
	g := &gateway{cluster: c, client: entity.NewClient(ctx, c, kind)}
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

type gateway struct {
	cluster *membership.Cluster
	client  *entity.Client
}

func (g *gateway) startHost(ctx context.Context, _ string) (int, error) {
	_, err := entity.Start(ctx, g.cluster, entity.Kind[int]{
		Name: kind,
		Init: func(_ context.Context, e *entity.Entity[int]) error {
			entity.Update(e, Add, func(_ context.Context, n *int, _ struct{}) (int, error) {
				*n++
				return *n, nil
			})
			return nil
		},
	})
	return 0, err
}

func (g *gateway) add(ctx context.Context, key string) (int, error) {
	return entity.Call[int](ctx, g.client, key, Add, struct{}{})
}
