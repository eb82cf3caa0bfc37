//go:build servers && linux

package clients_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os/user"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bradfitz/gomemcache/memcache"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestPlacementsThroughGomemcache(t *testing.T) {
	ketama := testenv.Must(compat.New(compat.Options{Scheme: compat.Libmemcached},
		hashring.Node{ID: "a"}, hashring.Node{ID: "b", Weight: 3}, hashring.Node{ID: "c"}, hashring.Node{ID: "d"}))
	for name, p := range map[string]compat.Picker{"ring": testenv.Must(ring(ids)), "table": ketama} {
		t.Run(name, func(t *testing.T) {
			servers := startMemcached(t)
			client := memcacheClient(t, p, servers)
			storeAll(t, client)
			for id, s := range servers {
				direct := memcache.New(s.addr)
				direct.Timeout = client.Timeout
				defer direct.Close()
				want := filter(func(key string) bool { owner, _ := p.Owner(key); return owner == id })
				if got := getMulti(t, direct); len(got) == 0 || !slices.Equal(got, want) {
					t.Errorf("server %s does not hold exactly its keys: got %d, want %d", id, len(got), len(want))
				}
			}

			// A multi-get must send one request to each server, not one for each key.
			var requests atomic.Int32
			counting := memcacheClient(t, p, servers)
			counting.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return countingConn{conn, &requests}, err
			}
			if got := getMulti(t, counting); len(got) != len(keys) || int(requests.Load()) != len(ids) {
				t.Errorf("found %d keys with %d requests, want %d with %d", len(got), requests.Load(), len(keys), len(ids))
			}

			// FlushAll reaches the servers through Selector.Each.
			if err := client.FlushAll(); err != nil {
				t.Fatal(err)
			}
			if got := getMulti(t, client); len(got) != 0 {
				t.Errorf("%d keys survived FlushAll", len(got))
			}
		})
	}
}

// gomemcache does not eject servers, so the keys of a dead server fail until the
// application removes it from the ring or marks it unhealthy.
func TestGomemcacheWithServerDown(t *testing.T) {
	servers, r := startMemcached(t), testenv.Must(hashring.FromIDs(ids...))
	client := memcacheClient(t, r, servers)
	storeAll(t, client)
	want := filter(func(key string) bool { id, _ := r.Owner(key); return id != "b" })

	servers["b"].kill()
	if items, err := client.GetMulti(keys); err == nil || len(items) != len(want) {
		t.Errorf("GetMulti returned %d items and error %v, want %d items and an error", len(items), err, len(want))
	}
	r.Remove("b")
	if got := getMulti(t, client); !slices.Equal(got, want) {
		t.Errorf("found %d keys, want exactly the %d of the other servers", len(got), len(want))
	}
	storeAll(t, client)
	if got := getMulti(t, client); len(got) != len(keys) {
		t.Errorf("after storing them again, found %d of %d keys", len(got), len(keys))
	}

	for _, id := range ids {
		r.Remove(id)
	}
	if _, err := client.Get("key"); !errors.Is(err, compat.ErrNoOwner) {
		t.Errorf("Get on an empty ring returned %v, want ErrNoOwner", err)
	}
}

func TestGomemcacheFailsOver(t *testing.T) {
	servers := startMemcached(t)
	table := testenv.Must(compat.New(compat.Options{Scheme: compat.Libmemcached},
		hashring.Node{ID: "a"}, hashring.Node{ID: "b", Weight: 3}, hashring.Node{ID: "c"}, hashring.Node{ID: "d", Weight: 2}))
	selector := testenv.Must(compat.NewSelector(table, addresses(servers)))
	client := memcache.NewFromSelector(selector)
	client.Timeout = 30 * time.Second
	defer client.Close()
	storeAll(t, client)

	servers["b"].kill()
	if err := selector.SetHealthy("b", false); err != nil {
		t.Fatal(err)
	}
	want := filter(func(key string) bool { id, _ := table.Owner(key); return id != "b" })
	if got := getMulti(t, client); !slices.Equal(got, want) {
		t.Errorf("found %d keys, want exactly the %d of the other servers", len(got), len(want))
	}
	storeAll(t, client)
	if got := getMulti(t, client); len(got) != len(keys) {
		t.Errorf("after storing them again, found %d of %d keys", len(got), len(keys))
	}
	if err := client.Ping(); err != nil {
		t.Errorf("Ping with an unhealthy server: %v", err)
	}
}

// startMemcached starts one server on a Unix socket, and the others on TCP.
func startMemcached(t *testing.T) map[string]server {
	name := testenv.Must(user.Current()).Username // memcached requires -u if it runs as root
	socket := filepath.Join(t.TempDir(), "s")
	servers := map[string]server{ids[0]: start(t, "unix", socket, "memcached", "-u", name, "-s", socket)}
	for _, id := range ids[1:] {
		addr, port := reserveAddr(t)
		servers[id] = start(t, "tcp", addr, "memcached", "-u", name, "-l", "127.0.0.1", "-p", port, "-U", "0")
	}
	return servers
}

func memcacheClient(t *testing.T, p compat.Picker, servers map[string]server) *memcache.Client {
	client := memcache.NewFromSelector(testenv.Must(compat.NewSelector(p, addresses(servers))))
	client.Timeout = 30 * time.Second
	t.Cleanup(func() { client.Close() })
	return client
}

// storeAll stores each key as its own value.
func storeAll(t *testing.T, client *memcache.Client) {
	t.Helper()
	for _, key := range keys {
		if err := client.Set(&memcache.Item{Key: key, Value: []byte(key)}); err != nil {
			t.Fatal(err)
		}
	}
}

// getMulti reads all keys in one call, and returns the keys that it found.
func getMulti(t *testing.T, client *memcache.Client) []string {
	t.Helper()
	items, err := client.GetMulti(keys)
	if err != nil {
		t.Fatal(err)
	}
	return filter(func(key string) bool { return items[key] != nil && string(items[key].Value) == key })
}

// A countingConn counts the lines written to it. A retrieval request is one line.
type countingConn struct {
	net.Conn
	lines *atomic.Int32
}

func (c countingConn) Write(p []byte) (int, error) {
	c.lines.Add(int32(bytes.Count(p, []byte("\n"))))
	return c.Conn.Write(p)
}
