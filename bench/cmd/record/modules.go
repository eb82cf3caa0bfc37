package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/golang/groupcache/consistenthash"
	"github.com/redis/go-redis/v9"
	serialx "github.com/serialx/hashring"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/balancer/ringhash" // registers ring_hash_experimental
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental/balancer/weight"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/resolver/ringhash"
	"stathat.com/c/consistent"

	"github.com/clusterluck/clusterluck/internal/golden"
)

func askGroupcache(_ context.Context, _ string, c golden.Case, keys []string) ([]int, error) {
	m := consistenthash.New(cmp.Or(c.Points, 50), nil) // 50 is the default of its HTTPPool
	m.Add(c.Nodes...)
	return each(keys, func(key string) (int, error) { return index(c.Nodes, m.Get(key)) })
}

func askStathat(_ context.Context, _ string, c golden.Case, keys []string) ([]int, error) {
	m := consistent.New()
	m.NumberOfReplicas = cmp.Or(c.Points, m.NumberOfReplicas)
	for _, id := range c.Nodes {
		m.Add(id)
	}
	return each(keys, func(key string) (int, error) {
		id, err := m.Get(key)
		if err != nil {
			return 0, err
		}
		if c.Down == nil {
			return index(c.Nodes, id)
		}
		ids, err := m.GetN(key, len(c.Down)+1)
		if err != nil {
			return 0, err
		}
		up := slices.IndexFunc(ids, func(id string) bool { return !c.Failed(slices.Index(c.Nodes, id)) })
		return index(c.Nodes, ids[up])
	})
}

func askSerialx(_ context.Context, _ string, c golden.Case, keys []string) ([]int, error) {
	weights := map[string]int{}
	for i, id := range c.Nodes {
		weights[id] = c.Weight(i)
	}
	r := serialx.NewWithWeights(weights)
	return each(keys, func(key string) (int, error) {
		if c.Down == nil {
			id, _ := r.GetNode(key)
			return index(c.Nodes, id)
		}
		ids, _ := r.GetNodes(key, len(c.Down)+1)
		up := slices.IndexFunc(ids, func(id string) bool { return !c.Failed(slices.Index(c.Nodes, id)) })
		return index(c.Nodes, ids[up])
	})
}

func askGoRedis(ctx context.Context, _ string, c golden.Case, keys []string) ([]int, error) {
	addrs, shards := names(address, len(c.Nodes)), map[string]string{}
	for i, id := range c.Nodes {
		shards[id] = addrs[i]
	}
	ring := redis.NewRing(&redis.RingOptions{
		Addrs:              shards,
		HeartbeatFrequency: time.Millisecond,
		HeartbeatFn: func(_ context.Context, shard *redis.Client) bool {
			return !c.Failed(slices.Index(addrs, shard.Options().Addr))
		},
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("the shards have no servers")
		},
	})
	defer ring.Close()
	for ring.Len() != len(c.Nodes)-len(c.Down) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Millisecond):
		}
	}
	return each(keys, func(key string) (int, error) {
		client, err := ring.GetShardClientForKey(key)
		if err != nil {
			return 0, err
		}
		return index(addrs, client.Options().Addr)
	})
}

func askGRPC(ctx context.Context, _ string, c golden.Case, keys []string) ([]int, error) {
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	defer server.Stop()
	addrs := c.Nodes
	if c.Addrs != nil {
		addrs = c.Addrs
	}
	var state resolver.State
	var listeners stubs
	defer listeners.close()
	for i, addr := range addrs {
		serve := func(l net.Listener) { server.Serve(l) }
		if c.Failed(i) {
			serve = hangUp
		}
		if err := listeners.start("tcp", addr, serve); err != nil {
			return nil, err
		}
		e := resolver.Endpoint{Addresses: []resolver.Address{{Addr: addr}}}
		if c.Addrs != nil {
			e = ringhash.SetHashKey(e, c.Nodes[i])
		}
		if c.Weights != nil {
			e = weight.Set(e, weight.EndpointInfo{Weight: uint32(c.Weights[i])})
		}
		state.Endpoints = append(state.Endpoints, e)
	}
	r := manual.NewBuilderWithScheme("record")
	r.InitialState(state)
	config := fmt.Sprintf(`{"loadBalancingConfig": [{"ring_hash_experimental":
		{"requestHashHeader": "key", "minRingSize": %d, "maxRingSize": %d}}]}`, c.MinSize, c.MaxSize)
	conn, err := grpc.NewClient("record:///", grpc.WithResolvers(r), grpc.WithDefaultServiceConfig(config),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	client := healthpb.NewHealthClient(conn)
	return each(keys, func(key string) (int, error) {
		var p peer.Peer
		if _, err := client.Check(metadata.AppendToOutgoingContext(ctx, "key", key), nil, grpc.Peer(&p)); err != nil {
			return 0, err
		}
		return index(addrs, p.Addr.String())
	})
}

// each returns the answers of owner for all keys.
func each(keys []string, owner func(key string) (int, error)) ([]int, error) {
	owners := make([]int, len(keys))
	for i, key := range keys {
		var err error
		if owners[i], err = owner(key); err != nil {
			return nil, fmt.Errorf("key %q: %w", key, err)
		}
	}
	return owners, nil
}

func index(nodes []string, id string) (int, error) {
	if i := slices.Index(nodes, id); i >= 0 {
		return i, nil
	}
	return 0, errors.New("unknown node " + strconv.Quote(id))
}
