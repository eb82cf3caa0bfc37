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

// ErrNoReplica reports that the command has no connection to any instance of its database.
var ErrNoReplica = errors.New("no replica can be reached")

// ErrNoNetwork reports that no instance was dialed, because all have declared that they have no network.
var ErrNoNetwork = errors.New("the replicas have no network")

// dialSpread is the time over which the attempts of DialReplica begin.
const dialSpread = 250 * time.Millisecond

// DialReplica connects to the first instance of the Tool's database that answers. The error wraps
// [ErrNoReplica], and names the addresses.
func (t Tool) DialReplica(ctx context.Context) (*Client, error) {
	networked, others := splitByNetwork(t.Database.Guest)
	return t.dialFirst(ctx, append(networked, others...)) // an instance without a network knows only itself
}

// DialNetworked is like [Tool.DialReplica], but omits the instances that have declared that they have no network.
// If all have, it returns [ErrNoNetwork].
func (t Tool) DialNetworked(ctx context.Context) (*Client, error) {
	networked, others := splitByNetwork(t.Database.Guest)
	if len(networked) == 0 && len(others) > 0 {
		return nil, ErrNoNetwork
	}
	return t.dialFirst(ctx, networked)
}

func (t Tool) dialFirst(ctx context.Context, replicas []membership.Replica) (*Client, error) {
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
			// Each instance that is dialed reads the database, and the first usually answers.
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

func splitByNetwork(g *service.Guest) (networked, others []membership.Replica) {
	noNetwork := g.NoNetwork()
	for _, r := range g.Replicas() {
		if slices.Contains(noNetwork, r.ID) {
			others = append(others, r)
		} else {
			networked = append(networked, r)
		}
	}
	return networked, others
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
