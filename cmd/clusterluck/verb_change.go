package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// changingVerbs are those that change the ring.
func changingVerbs() []verb {
	return []verb{
		{
			use: "join <ring>", short: "give a node that is in no ring the name of one",
			try: "join shop", least: 1, most: 1, do: join,
			long: `join names the ring of a node that is in none. It meets nobody: see meet.`,
		},
		{
			use: "meet <id> <host> <port>", short: "bring the node and another into one ring",
			try: "meet ams-2 127.0.0.1 7023", least: 3, most: 3, names: true, do: meet,
			long: `meet brings the node and the one at host and port into one ring, with all whom either has met.
The id is there for people: who listens at that address counts. The reply says that the node
took the command; the exit code and the message on stderr, whether the two have met.`,
		},
		{
			use: "leave", short: "take the node out of its ring",
			try: "leave", force: true, do: leave,
			long: `leave takes the node that is asked out of its ring. It runs on, alone, and may meet again.`,
		},
		{
			use: "insert <id> <host> <port>", short: "put a node into the ring",
			try: "insert ams-3 10.0.0.9 7022 --weight 6", least: 3, most: 3, names: true, force: true, sized: true, do: insert,
			long: `insert puts a node into the ring, whether it runs or not. It does nothing if the id is there.`,
		},
		{
			use: "minsert <id> <host> <port> [<id> <host> <port>...]", short: "put several nodes into the ring in one step",
			try: "minsert ams-4 10.0.0.10 7022 ams-5 10.0.0.11 7022", least: 3, most: every, names: true, force: true, sized: true, do: insert,
		},
		{
			use: "update <id> <host> <port> [weight]", short: "change the weight of a node",
			try: "update ams-3 10.0.0.9 7022 9", least: 3, most: 4, names: true, force: true, do: update,
			long: `update gives a node another weight, or 3 if there is none. It inserts a node that is not there.`,
		},
		{
			use: "remove <id> <host> <port>", short: "take a node out of the ring",
			try: "remove ams-3 10.0.0.9 7022", least: 3, most: 3, names: true, force: true, do: remove,
			long: `remove takes a node out of the ring. The id decides which. The node is told, also if it is away
now. A node does not remove itself: see leave. By ids alone it is plan remove, and then commit.`,
		},
		{
			use: "mremove <id> <host> <port> [<id> <host> <port>...]", short: "take several nodes out of the ring in one step",
			try: "mremove ams-4 10.0.0.10 7022 ams-5 10.0.0.11 7022", least: 3, most: every, names: true, force: true, do: remove,
		},
	}
}

func join(ctx context.Context, c *client.Client, r *request) (any, error) {
	err := c.Join(ctx, r.args[0])
	if errors.Is(err, membership.ErrJoined) {
		state, failed := c.State(ctx)
		if failed != nil {
			return nil, failed
		}
		return nil, cli.Errorf(cli.ExitFailed, "Node already belongs to ring '%s'", state.Ring)
	}
	return nil, err
}

func meet(ctx context.Context, c *client.Client, r *request) (any, error) {
	if r.nodes[0].ID == c.Node {
		r.note("%s is the node that was asked: there is nobody to meet", cli.Safe(c.Node))
		return nil, nil
	}
	if err := c.Meet(ctx, r.nodes[0].Addr); err != nil {
		return nil, &takenError{unmet(r.nodes[0].Addr, err)}
	}
	return nil, nil
}

// unmet says in one line why a node was not met. What the network says comes without a code,
// behind the words of all who passed it on: its end is the reason. Other errors it returns as
// they are, such as what a disk says, which has no code either.
func unmet(addr string, err error) error {
	var remote *transport.RemoteError
	if !errors.As(err, &remote) || remote.Code != "" || !strings.Contains(remote.Text, "transport: connect to ") {
		return err
	}
	if strings.Contains(remote.Text, transport.ErrRefused.Error()) {
		return cli.Errorf(cli.ExitRefused, "cannot meet %s: what listens there closed the connection; give both nodes the same cookie and version, and check any proxy or port forwarder between them", addr)
	}
	words := strings.Split(remote.Text, ": ")
	return cli.Errorf(cli.ExitUnreachable, "cannot meet %s: %s; start a node there that has the same cookie, or correct the address",
		addr, words[len(words)-1])
}

// leave gives the members half of the time to confirm it: the node is out then, whether they
// did or not.
func leave(ctx context.Context, c *client.Client, r *request) (any, error) {
	half, cancel := context.WithCancel(ctx)
	if end, ok := ctx.Deadline(); ok {
		half, cancel = context.WithTimeout(ctx, time.Until(end)/2)
	}
	defer cancel()
	_, err := c.Leave(half)
	if !errors.Is(err, membership.ErrNoAnswer) && !errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	for state, err := c.State(ctx); !state.Alone; state, err = c.State(ctx) {
		if err != nil {
			return nil, err
		}
		if err := cli.Wait(ctx, 20*time.Millisecond); err != nil { // it has just been told to wait no longer
			return nil, err
		}
	}
	r.note("%s has left, and no member has confirmed it yet: they learn it when they hear of the node", cli.Safe(c.Node))
	return nil, nil
}

func insert(ctx context.Context, c *client.Client, r *request) (any, error) {
	return nil, c.Apply(ctx, membership.Changes{Insert: r.nodes})
}

func update(ctx context.Context, c *client.Client, r *request) (any, error) {
	node := r.nodes[0]
	node.Weight = membership.DefaultWeight
	if len(r.args) > 3 {
		if n, err := strconv.Atoi(r.args[3]); err == nil && n > 0 {
			node.Weight = n
		} else {
			r.note("weight %q is no number above 0: it is %d", r.args[3], node.Weight)
		}
	}
	return nil, c.Apply(ctx, membership.Changes{Update: []membership.Node{node}})
}

func remove(ctx context.Context, c *client.Client, r *request) (any, error) {
	var x membership.Changes
	for _, n := range r.nodes {
		x.Remove = append(x.Remove, n.ID)
	}
	err := c.Apply(ctx, x)
	if errors.Is(err, membership.ErrSelf) {
		return nil, cli.Errorf(cli.ExitFailed, "'%s' cannot remove itself: tell it to leave", c.Node)
	}
	return nil, err
}
