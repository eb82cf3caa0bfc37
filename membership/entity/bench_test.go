package entity_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
)

var benchAdd = entity.Method[int, int]{Kind: "bench", Name: "add"}

// benchKind returns k with a name, an update "add" and a read-only handler "read" of the given model.
func benchKind(m model, k entity.Kind[tally]) entity.Kind[tally] {
	k.Name = benchAdd.Kind
	read := func(_ context.Context, s *tally, _ int) (int, error) { return s.N, nil }
	if m == initModel {
		k.Init = func(_ context.Context, e *entity.Entity[tally]) error {
			entity.Read(e, "read", read)
			entity.Update(e, "add", func(_ context.Context, s *tally, n int) (int, error) {
				s.N += n
				return s.N, nil
			})
			return nil
		}
		return k
	}
	k.Handlers = []entity.Handler[tally]{
		entity.HandleView(entity.View[int, int]{Kind: k.Name, Name: "read"}, read),
		entity.Handle(benchAdd, func(_ context.Context, tx *entity.Tx[tally], n int) (int, error) {
			tx.State.N += n
			return tx.State.N, nil
		}),
	}
	return k
}

// startNode starts a node on the loopback interface.
func startNode(t testing.TB, id, cookie string) *membership.Cluster {
	node, err := membership.Start(t.Context(), membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

// startPair starts a cluster of two nodes.
func startPair(t testing.TB) (a, b *membership.Cluster) {
	cookie := transport.NewCookie()
	a, b = startNode(t, "a", cookie), startNode(t, "b", cookie)
	if err := a.Meet(t.Context(), b.Addr()); err != nil {
		t.Fatal(err)
	}
	return a, b
}

func startHost(t testing.TB, node *membership.Cluster, k entity.Kind[tally]) *entity.Host {
	host, err := entity.Start(t.Context(), node, k)
	if err != nil {
		t.Fatal(err)
	}
	return host
}

func benchKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = "user:" + strconv.Itoa(i)
	}
	return keys
}

// benchCalls calls the keys in turn, after one untimed call of each.
func benchCalls(b *testing.B, keys []string, call func(ctx context.Context, key string) (int, error)) {
	ctx := context.Background()
	for _, key := range keys {
		if _, err := call(ctx, key); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, err := call(ctx, keys[i%len(keys)]); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkLocalCall compares the styles of handler in memory mode, on 256 active entities.
func BenchmarkLocalCall(b *testing.B) {
	keys := benchKeys(256)
	for _, event := range []string{"read", "add"} {
		b.Run("style=event/name="+event, func(b *testing.B) {
			host := startHost(b, startNode(b, "a", transport.NewCookie()), benchKind(initModel, entity.Kind[tally]{}))
			benchCalls(b, keys, func(ctx context.Context, key string) (int, error) {
				return entity.Call[int](ctx, host.Client(), key, event, 1)
			})
		})
	}
	b.Run("style=method/name=add", func(b *testing.B) {
		node := startNode(b, "a", transport.NewCookie())
		startHost(b, node, benchKind(methodModel, entity.Kind[tally]{}))
		benchCalls(b, keys, func(ctx context.Context, key string) (int, error) { return benchAdd.Call(ctx, node, key, 1) })
	})
}

// BenchmarkRemoteCall measures a lone call in store mode, without the cost of a database. Each call to
// a dormant key evicts another entity.
func BenchmarkRemoteCall(b *testing.B) {
	keys := benchKeys(256)
	for _, tt := range []struct {
		name      string
		maxActive int
	}{{"active", len(keys)}, {"dormant", len(keys) / 4}} {
		b.Run("key="+tt.name, func(b *testing.B) {
			caller, owner := startPair(b)
			startHost(b, owner, benchKind(methodModel, entity.Kind[tally]{Store: storetest.NewMemory(), MaxActive: tt.maxActive}))
			benchCalls(b, keys, func(ctx context.Context, key string) (int, error) { return benchAdd.Call(ctx, caller, key, 1) })
		})
	}
}
