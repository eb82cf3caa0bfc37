package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

// ErrNoReplica reports that the command has no connection to any replica of its database.
var ErrNoReplica = errors.New("no replica can be reached")

// dialSpread is the time over which the attempts of DialReplica begin.
const dialSpread = 250 * time.Millisecond

// DialReplica connects to the first replica of the Tool's database that answers. The error wraps
// [ErrNoReplica], and names the addresses.
func (t Tool) DialReplica(ctx context.Context) (*Client, error) {
	replicas := networkedFirst(t.Database.Guest)
	if len(replicas) == 0 {
		return nil, cli.Errorf(cli.ExitUnreachable, "%w: none is registered in the database", ErrNoReplica)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		client  *Client
		failure string
	}
	attempts := make(chan attempt, len(replicas))
	for i, r := range replicas {
		go func() {
			// Each replica that is dialed reads the database, and the first usually answers.
			err := cli.Wait(ctx, dialSpread*time.Duration(i)/time.Duration(len(replicas)))
			var a attempt
			if err == nil {
				a.client, err = t.Dial(ctx, r.Addr)
			}
			if err != nil {
				a.failure = fmt.Sprintf("%s (%s)", r.Addr, briefCause(err))
			}
			attempts <- a
		}()
	}
	var failures []string
	for range replicas {
		a := <-attempts
		if a.client != nil {
			return a.client, nil
		}
		failures = append(failures, a.failure)
	}
	slices.Sort(failures)
	return nil, cli.Errorf(cli.ExitUnreachable, "%w: tried %s", ErrNoReplica, strings.Join(slices.Compact(failures), ", "))
}

// networkedFirst returns the replicas in the order of dialing. One without a network knows only itself.
func networkedFirst(g *service.Guest) []membership.Replica {
	var networked, others []membership.Replica
	noNetwork := g.NoNetwork()
	for _, r := range g.Replicas() {
		if slices.Contains(noNetwork, r.ID) {
			others = append(others, r)
		} else {
			networked = append(networked, r)
		}
	}
	return append(networked, others...)
}

func briefCause(err error) string {
	switch {
	case cli.Code(err) == cli.ExitTimeout:
		return "timed out"
	case errors.Is(err, transport.ErrTLS):
		return "it does not use this database, or cannot read it"
	}
	return innermost(err).Error()
}
