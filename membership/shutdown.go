package membership

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// shutdown implements prestart.Shutdown, for package service.
type shutdown struct{ c *Cluster }

// DrainPools implements prestart.Shutdown.
func (s shutdown) DrainPools(ctx context.Context) error {
	c := s.c
	c.pools.finishing.Add(1) // until the node closes
	c.pools.ledger.Close()
	pools := c.pools.ledger.Registered()
	if len(pools) == 0 {
		return nil
	}

	errs := make([]error, len(pools)+1)
	errs[len(pools)] = c.announcePools()
	var all sync.WaitGroup
	for i, name := range pools {
		all.Go(func() { errs[i] = c.Pool(name).wrap(c.revokeGrants(ctx, name)) })
	}
	all.Wait()

	_ = c.programServers().Wait(ctx, math.MaxInt64) // the later steps have more time, and report what is left
	return errors.Join(errs...)
}

// PrepareLeave implements prestart.Shutdown.
func (s shutdown) PrepareLeave(ctx context.Context, asyncLimit time.Duration) {
	if s.c.hasPools() {
		_ = s.c.programServers().Wait(ctx, asyncLimit)
	}
	s.c.do(func(g *gossip, _ time.Time) { g.mayLinger = true })
}

// AwaitAsync implements prestart.Shutdown.
func (s shutdown) AwaitAsync(ctx context.Context, asyncLimit time.Duration) {
	_ = s.c.programServers().WaitAsync(ctx, asyncLimit)
}

// FinishOthers implements prestart.Shutdown.
func (s shutdown) FinishOthers(ctx context.Context, asyncLimit time.Duration) {
	servers := s.c.programServers()
	if len(s.c.pools.ledger.Registered()) > 0 {
		_ = servers.Wait(ctx, asyncLimit)
	}

	byLabel := make(map[string]int)
	for name, n := range servers.Unfinished() {
		byLabel[genserver.Label(name)] += n
	}
	for label, n := range byLabel {
		s.c.log.Warn("the service ends while a server that is not in Config.Servers has unfinished requests", "server", label, "count", n)
	}
}
