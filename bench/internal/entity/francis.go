package entity

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"time"

	"github.com/italypaleale/francis/actor"
	"github.com/italypaleale/francis/components/postgres"
	"github.com/italypaleale/francis/host/local"
	"github.com/jackc/pgx/v5/pgxpool"
)

// francisTable names the table of the comparisons with francis.
const francisTable = "francis"

// startFrancis starts three hosts in local mode, which need no separate runtime.
func (s *setup) startFrancis() (*counter, error) {
	secret, prefix := []byte(rand.Text()+rand.Text()), s.table("francis")
	var services []*actor.Service
	var ids []string
	for range durableHosts {
		config, err := pgxpool.ParseConfig(s.server.url)
		if err != nil {
			return nil, err
		}
		config.MaxConns = hostConns
		pool, err := pgxpool.NewWithConfig(context.Background(), config)
		if err != nil {
			return nil, err
		}
		s.atClose(pool.Close)
		port, err := freePort()
		if err != nil {
			return nil, err
		}
		host, err := local.NewHost(
			local.WithAddress("127.0.0.1:"+port), local.WithRuntimePSKs(secret), local.WithLogger(slog.New(slog.DiscardHandler)),
			local.WithPostgresProvider(postgres.PostgresProviderOptions{DB: pool, TablePrefix: prefix, Timeout: 15 * time.Second}),
			local.WithProviderRequestTimeout(15*time.Second), local.WithMaxInFlightRequests(1024), local.WithShutdownGracePeriod(time.Second))
		if err != nil {
			return nil, err
		}
		err = host.RegisterActor(kindName, func(id string, service *actor.Service) actor.Actor {
			return &francisCounter{actor.NewActorClient[state](kindName, id, service), s.padding}
		}, local.WithIdleTimeout(time.Hour))
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithCancel(context.Background())
		stopped := make(chan error, 1)
		go func() { stopped <- host.Run(ctx) }()
		select {
		case <-host.Ready():
		case err := <-stopped:
			cancel()
			return nil, fmt.Errorf("francis: %w", err)
		}
		s.atClose(func() { cancel(); <-stopped })
		services, ids = append(services, host.Service()), append(ids, host.HostID())
	}
	if err := s.placeActors(prefix+"_active_actors", ids); err != nil {
		return nil, err
	}
	return &counter{name: "francis", add: func(ctx context.Context, caller, key int) (n int, err error) {
		reply, err := services[caller%durableHosts].Invoke(ctx, kindName, s.keys[key], "add", 1)
		if err == nil {
			err = reply.Decode(&n)
		}
		return n, err
	}}, nil
}

// placeActors assigns the keys to the hosts evenly, as francis would. Its own placement counts all
// active actors for each new one, which would make the untimed setup quadratic.
func (s *setup) placeActors(table string, hosts []string) error {
	db, err := s.server.open(1, 0)
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.Exec(`INSERT INTO `+table+` (actor_type, actor_id, host_id, actor_idle_timeout, actor_activation)
		SELECT $1, key, ($2::text[])[1 + n % cardinality($2::text[])]::uuid, '1 hour', now() AT TIME ZONE 'utc'
		FROM unnest($3::text[]) WITH ORDINALITY AS keys (key, n)`, kindName, hosts, s.keys); err != nil {
		return err
	}
	_, err = db.Exec(`ANALYZE ` + table)
	return err
}

type francisCounter struct {
	client  actor.Client[state] // caches the state
	padding []byte
}

func (c *francisCounter) Invoke(ctx context.Context, _ string, request actor.Envelope) (any, error) {
	var delta int
	if err := request.Decode(&delta); err != nil {
		return nil, err
	}
	s, err := c.client.GetState(ctx)
	if err != nil {
		return nil, err
	}
	s.Calls, s.Data = s.Calls+delta, c.padding
	return s.Calls, c.client.SetState(ctx, s, nil)
}
