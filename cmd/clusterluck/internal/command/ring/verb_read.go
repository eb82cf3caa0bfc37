package ring

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

// readingVerbs returns the verbs that only query the ring.
func readingVerbs() []verb {
	return []verb{
		{
			use: "inspect", short: "print the ring's points (virtual nodes) and their owners",
			try: "inspect -o table", do: inspect,
			long: `inspect prints the ring's points (virtual nodes) in order, each with its node. rfactor is the
default weight, and pfactor is the replication factor. A point's key is its position in hex with
layout v1, and its hash in base64 with layout clusterluck.`,
		},
		{
			use: "nodes", short: "print the IDs, hosts and ports of all nodes",
			try: "nodes", do: nodes,
			long: `nodes prints the nodes of the ring, in the order of their first points. For a table with states
and weights, use members.`,
		},
		{
			use: "ping", short: "check that the node responds",
			try: "ping", do: ping,
		},
		{
			use: "get ID", short: "print the host and port of a node",
			try: "get ams-1", least: 1, most: 1, do: get,
		},
		{
			use: "has ID", short: "check whether a node is in the ring",
			try: "has ams-2", least: 1, most: 1, do: has,
		},
		{
			use: "weight ID", short: "print the weight of a node",
			try: "weight ams-1", least: 1, most: 1, do: weight,
		},
		{
			use: "weights", short: "print the weights of all nodes",
			try: "weights -o table", do: weights,
		},
	}
}

// An address is a node in the JSON form of the JavaScript clusterluck.
type address struct {
	ID   string `json:"id"`
	Host string `json:"host"`
	Port int    `json:"port"`
}

func addressOf(m membership.Member) address {
	host, port, err := net.SplitHostPort(m.Addr)
	if err != nil {
		return address{ID: m.ID, Host: m.Addr}
	}
	n, _ := strconv.Atoi(port) // 0 if the port is a service name
	return address{m.ID, host, n}
}

func (a address) cells() []string {
	return []string{cli.Safe(a.ID), cli.Safe(a.Host), strconv.Itoa(a.Port)}
}

// A point is a point of the ring in the JSON form of the JavaScript clusterluck.
type point struct {
	Key   string  `json:"key"`
	Value address `json:"value"`
}

// A tree is the output of inspect.
type tree struct {
	RFactor int     `json:"rfactor"`
	PFactor int     `json:"pfactor"`
	Tree    []point `json:"tree"`
}

func inspect(ctx context.Context, c *client.Client, _ *request) (any, error) {
	settings, err := c.Settings(ctx)
	if err != nil {
		return nil, err
	}
	v, err := report.FetchView(ctx, c.Operator)
	if err != nil {
		return nil, err
	}
	return tree{cmp.Or(settings.Layout.Weight, membership.DefaultWeight), settings.Layout.Copies, points(v)}, nil
}

// points returns the points of the node's ring.
func points(v report.View) []point {
	addresses := make(map[string]address, len(v.Listed))
	for _, m := range v.Listed {
		addresses[m.ID] = addressOf(m)
	}
	all := make([]point, 0, v.Snapshot.Points())
	for p := range v.Snapshot.All() {
		all = append(all, point{p.Label, addresses[p.Node]})
	}
	return all
}

func nodes(ctx context.Context, c *client.Client, _ *request) (any, error) {
	v, err := report.FetchView(ctx, c.Operator)
	if err != nil {
		return nil, err
	}
	var list []address
	var weights []int
	seen := make(map[string]bool)
	for _, p := range points(v) {
		if !seen[p.Value.ID] {
			seen[p.Value.ID] = true
			list = append(list, p.Value)
			n, _ := v.Snapshot.Get(p.Value.ID) // every point has a node
			weights = append(weights, n.Weight)
		}
	}
	return listing{list, report.PlacementOf(v.State), weights}, nil
}

func ping(ctx context.Context, c *client.Client, _ *request) (any, error) {
	_, err := c.State(ctx)
	return "pong", err
}

func get(ctx context.Context, c *client.Client, r *request) (any, error) {
	m, err := member(ctx, c, r.args[0])
	if err != nil {
		return nil, err
	}
	return addressOf(m), nil
}

func weight(ctx context.Context, c *client.Client, r *request) (any, error) {
	m, err := member(ctx, c, r.args[0])
	if err != nil {
		return nil, err
	}
	return m.Weight, nil
}

func has(ctx context.Context, c *client.Client, r *request) (any, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	return slices.ContainsFunc(members, func(m membership.Member) bool { return m.ID == r.args[0] }), nil
}

// member returns the member with the given ID, or an error if there is none.
func member(ctx context.Context, c *client.Client, id string) (membership.Member, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return membership.Member{}, err
	}
	for _, m := range members {
		if m.ID == id {
			return m, nil
		}
	}
	return membership.Member{}, notMember(id)
}

func notMember(id string) error {
	return cli.Errorf(cli.ExitNotFound, "'%s' is not defined in this ring.", id)
}

func weights(ctx context.Context, c *client.Client, _ *request) (any, error) {
	members, p, err := report.ListMembers(ctx, c)
	if err != nil {
		return nil, err
	}
	all := make(map[string]int, len(members))
	for _, m := range members {
		all[m.ID] = m.Weight
	}
	return listing{data: all, Placement: p}, nil
}
