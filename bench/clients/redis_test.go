//go:build servers && linux

package clients_test

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/golden"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

var (
	ids  = []string{"a", "b", "c", "d"}
	keys = golden.Keys(false)[:2000]
)

func TestGoRedisSchemeReadsKeysOfUnmodifiedClient(t *testing.T) {
	servers := startRedis(t)
	stock, ours := redisRing(t, servers, nil), redisRing(t, servers, goRedisTable)
	setAll(t, stock)
	if got := hits(t, ours); len(got) != len(keys) {
		t.Fatalf("found %d of %d keys", len(got), len(keys))
	}
	// Another placement must miss, or the check above proves nothing.
	if got := hits(t, redisRing(t, servers, ring)); len(got) > len(keys)/2 {
		t.Errorf("a hashring.Ring found %d of %d keys, want about a quarter", len(got), len(keys))
	}

	// The clients must also agree after both have dropped a shard.
	servers["b"].kill()
	awaitShards(t, stock, len(ids)-1)
	awaitShards(t, ours, len(ids)-1)
	setAll(t, stock)
	if got := hits(t, ours); len(got) != len(keys) {
		t.Errorf("with a shard down, found %d of %d keys", len(got), len(keys))
	}
}

func TestRingThroughGoRedis(t *testing.T) {
	servers := startRedis(t)
	client := redisRing(t, servers, ring)
	setAll(t, client)
	r := testenv.Must(ring(ids))
	owner := func(key string) string {
		id, _ := r.Owner(compat.HashTag(key))
		return id
	}
	for id, s := range servers {
		direct := redis.NewClient(&redis.Options{Addr: s.addr})
		defer direct.Close()
		want := filter(func(key string) bool { return owner(key) == id })
		if got := hits(t, direct); len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("shard %s does not hold exactly its keys: got %d, want %d", id, len(got), len(want))
		}
	}

	// MGET goes to one shard, so it needs a hash tag.
	tagged := []string{"{user:1}:name", "{user:1}:cart", "x{user:1}", "{user:1}{2}", "user:1"}
	for _, key := range tagged {
		if err := client.Set(t.Context(), key, key, 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for i, value := range testenv.Must(client.MGet(t.Context(), tagged...).Result()) {
		if value != tagged[i] {
			t.Errorf("MGET returned %v for %q", value, tagged[i])
		}
	}

	servers["b"].kill()
	awaitShards(t, client, len(ids)-1)
	want := filter(func(key string) bool { return owner(key) != "b" })
	if got := hits(t, client); !slices.Equal(got, want) {
		t.Errorf("with a shard down, found %d keys, want exactly the %d of the other shards", len(got), len(want))
	}
}

// The ring gains a node before the client does. Keys stay readable until SetAddrs.
func TestGoRedisWithARingThatChanges(t *testing.T) {
	addrs := addresses(startRedis(t))
	r, known := testenv.Must(hashring.FromIDs(ids[1:]...)), maps.Clone(addrs)
	delete(known, ids[0])
	client := redis.NewRing(&redis.RingOptions{
		Addrs:             known,
		NewConsistentHash: func(shards []string) redis.ConsistentHash { return compat.NewShards(r, shards) },
	})
	defer client.Close()
	setAll(t, client)
	if err := r.Add(hashring.Node{ID: ids[0]}); err != nil {
		t.Fatal(err)
	}
	if got := hits(t, client); len(got) != len(keys) {
		t.Errorf("before SetAddrs, found %d of %d keys", len(got), len(keys))
	}
	client.SetAddrs(addrs)
	want := filter(func(key string) bool { id, _ := r.Owner(compat.HashTag(key)); return id != ids[0] })
	if got := hits(t, client); !slices.Equal(got, want) {
		t.Errorf("after SetAddrs, found %d keys, want exactly the %d that did not move", len(got), len(want))
	}
}

func TestGoRedisWithAllShardsDown(t *testing.T) {
	for name, build := range map[string]builder{"table": goRedisTable, "ring": ring} {
		t.Run(name, func(t *testing.T) {
			servers := startRedis(t)
			client := redisRing(t, servers, build)
			for _, s := range servers {
				s.kill()
			}
			awaitShards(t, client, 0)
			if err := client.Get(t.Context(), "key").Err(); err == nil || errors.Is(err, redis.Nil) {
				t.Errorf("Get returned %v, want a failure", err)
			}
		})
	}
}

// A builder returns the placement of a list of nodes.
type builder func(ids []string) (compat.Picker, error)

func ring(ids []string) (compat.Picker, error) { return hashring.FromIDs(ids...) }

func goRedisTable(ids []string) (compat.Picker, error) {
	var nodes []hashring.Node
	for _, id := range ids {
		nodes = append(nodes, hashring.Node{ID: id})
	}
	return compat.New(compat.Options{Scheme: compat.GoRedis}, nodes...)
}

func startRedis(t *testing.T) map[string]server {
	servers := map[string]server{}
	for _, id := range ids {
		addr, port := reserveAddr(t)
		servers[id] = start(t, "tcp", addr, "redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "")
	}
	return servers
}

// redisRing returns a client that places keys with build, or by default if build is nil.
func redisRing(t *testing.T, servers map[string]server, build builder) *redis.Ring {
	o := &redis.RingOptions{Addrs: addresses(servers), HeartbeatFrequency: 20 * time.Millisecond, MaxRetries: -1, DialerRetries: 1}
	if build != nil {
		o.NewConsistentHash = func(shards []string) redis.ConsistentHash {
			return compat.Shards{Picker: testenv.Must(build(slices.Sorted(slices.Values(shards))))}
		}
	}
	client := redis.NewRing(o)
	t.Cleanup(func() { client.Close() })
	return client
}

func awaitShards(t *testing.T, client *redis.Ring, n int) {
	t.Helper()
	if !testenv.Eventually(30*time.Second, func() bool { return client.Len() == n }) {
		t.Fatalf("the client has %d live shards, want %d", client.Len(), n)
	}
}

// setAll stores each key as its own value.
func setAll(t *testing.T, client *redis.Ring) {
	t.Helper()
	for _, key := range keys {
		if err := client.Set(t.Context(), key, key, 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
}

// hits reads all keys in one pipeline, and returns the keys that it found.
func hits(t *testing.T, client redis.Cmdable) (found []string) {
	t.Helper()
	pipe := client.Pipeline()
	var gets []*redis.StringCmd
	for _, key := range keys {
		gets = append(gets, pipe.Get(t.Context(), key))
	}
	pipe.Exec(t.Context()) // each command reports its own error
	for i, get := range gets {
		if value, err := get.Result(); err == nil && value == keys[i] {
			found = append(found, value)
		} else if !errors.Is(err, redis.Nil) {
			t.Fatalf("GET %q = %q, %v", keys[i], value, err)
		}
	}
	return found
}

func filter(keep func(key string) bool) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !keep(key) })
}
