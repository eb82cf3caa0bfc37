package membership_test

// These tests check that a request by key behaves the same whether or not its own node owns the key.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var errListIsFull = genserver.NewError("list-is-full", "the list is full")

// startList starts a server that keeps the last list that it has received, and replies with that very slice.
func startList(c *membership.Cluster) (*genserver.Server, error) {
	return genserver.Start(c.Kernel(), "list", func(_ context.Context, s *genserver.Server) error {
		var kept []int
		genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, list []int) (bool, error) {
			kept = list
			return true, nil
		})
		genserver.Handle(s, "get", func(context.Context, genserver.From, int) ([]int, error) { return kept, nil })
		genserver.Handle(s, "fail", func(context.Context, genserver.From, int) (bool, error) {
			return false, fmt.Errorf("%w: %w", errListIsFull, io.EOF)
		})
		return nil
	})
}

func TestRequestsByKeyShareNoMemory(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		cluster := clustertest.New(t, 2, startList)
		node, ctx := cluster.Node("n1"), t.Context()
		for _, id := range []string{"n1", "n2"} {
			if err := cluster.Node(id).Pool("lists").Register(ctx); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(5 * time.Second)

		pool := node.Pool("lists")
		senders := map[string]func(membership.KeyCall) error{
			"CallKey":   func(k membership.KeyCall) error { _, err := membership.CallKey[bool](ctx, node, k); return err },
			"CallPool":  func(k membership.KeyCall) error { _, err := membership.CallPool[bool](ctx, pool, k); return err },
			"Pool.Cast": func(k membership.KeyCall) error { return pool.Cast(ctx, k) },
		}
		for name, send := range senders {
			for i := range 8 {
				key, sent := fmt.Sprint("key", i), []int{i}
				owner := node.Owner(key)
				if err := send(membership.KeyCall{Key: key, Server: "list", Event: "put", Value: sent}); err != nil {
					t.Fatal(err)
				}
				sent[0] = -1

				for range 2 {
					got, err := membership.CallKey[[]int](ctx, node, membership.KeyCall{Key: key, Server: "list", Event: "get", Value: 0})
					if err != nil || !slices.Equal(got, []int{i}) {
						t.Fatalf("after %s, %s has %v, %v; want [%d]", name, owner, got, err, i)
					}
					got[0] = -2
				}

				_, err := membership.CallKey[bool](ctx, node, membership.KeyCall{Key: key, Server: "list", Event: "fail", Value: 0})
				if !errors.Is(err, errListIsFull) || errors.Is(err, io.EOF) {
					t.Errorf("the error of %s is %v, want one that matches only by its code", owner, err)
				}
			}
		}
	})
}

func TestRequestsByKeyOmitTheSameFields(t *testing.T) {
	type unexported struct{ ID, secret int }
	type tagged struct {
		ID    int
		Cache int `json:"-"`
	}
	type dated struct{ At time.Time }
	testenv.Bubble(t, func(t *testing.T) {
		checkEcho(t, unexported{1, 2}, unexported{ID: 1})
		checkEcho(t, tagged{1, 2}, tagged{ID: 1})
		checkEcho(t, dated{time.Unix(7, 0).In(time.FixedZone("east", 3600))}, dated{time.Unix(7, 0).UTC()})
	})
}

// checkEcho checks the value that a server receives and returns, on both members of a cluster.
func checkEcho[T comparable](t *testing.T, sent, want T) {
	node := clustertest.New(t, 2, func(c *membership.Cluster) (*genserver.Server, error) {
		return genserver.Start(c.Kernel(), "echo", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, got T) (T, error) {
				if got != want {
					t.Errorf("%s has received %+v, want %+v", c.ID(), got, want)
				}
				return sent, nil
			})
			return nil
		})
	}).Node("n1")
	for i := range 8 {
		call := membership.KeyCall{Key: fmt.Sprint("key", i), Server: "echo", Event: "echo", Value: sent}
		if got, err := membership.CallKey[T](t.Context(), node, call); got != want || err != nil {
			t.Errorf("%s has replied %+v, %v; want %+v", node.Owner(call.Key), got, err, want)
		}
	}
}

// seededNodes returns a function that starts a node with the server of startList, on one network.
func seededNodes(t *testing.T) func(id, cookie string, seeds ...string) *membership.Cluster {
	network := transporttest.New(1)
	t.Cleanup(func() { network.Close() })
	return func(id, cookie string, seeds ...string) *membership.Cluster {
		node, err := membership.Start(context.Background(), membership.Config{
			ID: id, Addr: id + ":7022", Cookie: cookie, Join: seeds, Network: network.Host(id), Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })

		server, err := startList(node)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(server.Kill)
		return node
	}
}

func TestRestartedSeedWaitsForItsMembers(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		start, cookie := seededNodes(t), transport.NewCookie()
		seed := start("a", cookie, "a:7022")
		start("b", cookie, "a:7022")
		elapse(30 * time.Second)
		seed.Close()
		elapse(30137 * time.Millisecond) // between two dials of b

		seed = start("a", cookie, "a:7022")
		call := membership.KeyCall{Key: "k", Server: "list", Event: "put", Value: []int{1}}
		if _, err := membership.CallKey[bool](t.Context(), seed, call); err != nil || seed.Alone() {
			t.Errorf("the call has returned %v, and then Alone = %t", err, seed.Alone())
		}
	})
}

func TestFirstNodeKeepsRouting(t *testing.T) {
	for name, lookUp := range map[string]func() ([]string, error){
		"its seed lists a node that has yet to start": func() ([]string, error) { return []string{"n1:7022", "n2:7022"}, nil },
		"its seed cannot be resolved":                 func() ([]string, error) { return nil, errors.New("no such host") },
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				change := time.Now().Add(time.Hour)
				node := clustertest.Config{Node: func(c *membership.Config) {
					c.Discover = func(context.Context) ([]string, error) {
						if time.Now().Before(change) {
							return []string{"n1:7022"}, nil
						}
						return lookUp()
					}
				}}.New(t, 0).Add("n1")

				elapse(time.Hour + 5*time.Minute)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if err := errors.Join(node.CheckRouting(), node.WaitConverged(ctx)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestCallByKeyReturnsTheCauseOfItsContext(t *testing.T) {
	cause := errors.New("the program is shutting down")
	contexts := map[error]func(context.Context) (context.Context, context.CancelFunc){
		transport.ErrTimeout: func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeoutCause(ctx, time.Second, cause)
		},
		transport.ErrCanceled: func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancelCause(ctx)
			time.AfterFunc(time.Second, func() { cancel(cause) })
			return ctx, func() { cancel(nil) }
		},
	}
	startWaiter := func(c *membership.Cluster) (*genserver.Server, error) {
		return genserver.Start(c.Kernel(), "waiter", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "wait", func(ctx context.Context, _ genserver.From, _ int) (int, error) {
				<-ctx.Done()
				return 0, nil
			})
			return nil
		})
	}
	for _, encodeLocal := range []bool{false, true} {
		testenv.Bubble(t, func(t *testing.T) {
			c := clustertest.Config{EncodeLocal: encodeLocal}.New(t, 2, startWaiter)
			for _, node := range c.Nodes() { // one of them owns the key
				for want, newContext := range contexts {
					if want == transport.ErrTimeout && node.Owner("k") != node.ID() {
						continue // the owner's own timeout may be the first to arrive
					}
					ctx, cancel := newContext(t.Context())
					_, err := membership.CallKey[int](ctx, node, membership.KeyCall{Key: "k", Server: "waiter", Event: "wait", Value: 1})
					cancel()
					if _, isRemote := errors.AsType[*transport.RemoteError](err); isRemote || !errors.Is(err, cause) || !errors.Is(err, want) {
						t.Errorf("from %s to %s: got %v, want %v with its cause", node.ID(), node.Owner("k"), err, want)
					}
				}
			}
		})
	}
}

func TestNodeRoutesNoKeyBeforeItHasJoined(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		start, cookie := seededNodes(t), transport.NewCookie()
		put := func(key string) membership.KeyCall {
			return membership.KeyCall{Key: key, Server: "list", Event: "put", Value: []int{1}}
		}

		first := start("a", cookie, "a:7022")
		if _, err := membership.CallKey[bool](t.Context(), first, put("k")); err != nil {
			t.Errorf("the first node cannot route: %v", err)
		}

		// Each newcomer gets a key that it will not own.
		for _, id := range []string{"b", "c", "d"} {
			node := start(id, cookie, "a:7022")
			for i := 0; ; i++ {
				key := fmt.Sprint("key", i)
				if _, err := membership.CallKey[bool](t.Context(), node, put(key)); err != nil {
					t.Fatal(err)
				}
				if node.Alone() {
					t.Fatalf("%s has routed a key by its ring of one", id)
				}
				if node.Owner(key) != id {
					break
				}
			}
		}

		stranger := start("x", transport.NewCookie(), "a:7022")
		if err := stranger.Pool("lists").Register(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, byKey := membership.CallKey[bool](t.Context(), stranger, put("k"))
		_, byPool := membership.CallPool[bool](t.Context(), stranger.Pool("lists"), put("k"))
		for _, err := range []error{byKey, byPool, stranger.Pool("lists").Cast(t.Context(), put("k"))} {
			if !errors.Is(err, membership.ErrTooFewMembers) || !transport.NotDelivered(err) {
				t.Errorf("with a wrong cookie, got %v, want an ErrTooFewMembers that is safe to retry", err)
			}
		}
		if err := stranger.CheckRouting(); !errors.Is(err, membership.ErrTooFewMembers) {
			t.Errorf("with a wrong cookie, CheckRouting = %v, want ErrTooFewMembers", err)
		}
		owners := slices.Concat(stranger.Owners("k", 2), stranger.BalancedOwners("k", 2))
		if owner := stranger.Owner("k"); owner != "" || len(owners) > 0 || !stranger.State().NotJoined {
			t.Errorf("with a wrong cookie, the owners are %q and %q, and the state is %+v", owner, owners, stranger.State())
		}
	})
}

func BenchmarkLocalCallKey(b *testing.B) {
	node, err := membership.Start(b.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()

	type order struct {
		ID    string
		Count int
	}
	type basket struct {
		ID    string
		Items []order
	}
	benchmarkEcho(b, node, "value=int", 1)
	benchmarkEcho(b, node, "value=struct", order{"tea", 2})
	benchmarkEcho(b, node, "value=nested", basket{"b", []order{{"tea", 2}, {"milk", 1}}})
	benchmarkEcho(b, node, "value=200B", make([]byte, 200))
	benchmarkEcho(b, node, "value=64kB", make([]byte, 64<<10))
}

func benchmarkEcho[T any](b *testing.B, node *membership.Cluster, name string, value T) {
	server, err := genserver.Start(node.Kernel(), name, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, v T) (T, error) { return v, nil })
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
	defer server.Kill()

	call := membership.KeyCall{Key: "k", Server: name, Event: "echo", Value: value}
	b.Run(name, func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := membership.CallKey[T](context.Background(), node, call); err != nil {
				b.Fatal(err)
			}
		}
	})
}
