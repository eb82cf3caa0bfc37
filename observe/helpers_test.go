package observe_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const asyncDelay = 300 * time.Millisecond

// withCluster runs f in a bubble with the nodes of startNodes.
func withCluster(t *testing.T, f func(t *testing.T, n1, n2 *membership.Cluster), interceptors ...transport.Interceptor) {
	testenv.Bubble(t, func(t *testing.T) {
		n1, n2 := startNodes(t, interceptors...)
		f(t, n1, n2)
	})
}

// startNodes starts two nodes that each have the interceptors and run the server "store".
func startNodes(t *testing.T, interceptors ...transport.Interceptor) (n1, n2 *membership.Cluster) {
	c := clustertest.Config{Node: func(c *membership.Config) { c.Interceptors = interceptors }}.New(t, 2)
	for _, n := range c.Nodes() {
		startServer(t, n, "store")
	}
	return c.Node("n1"), c.Node("n2")
}

func startServer(t *testing.T, n *membership.Cluster, name string) *genserver.Server {
	t.Helper()
	type result = map[string]string
	s, err := genserver.Start(n.Kernel(), name, func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "get", func(ctx context.Context, _ genserver.From, _ string) (result, error) {
			return genserver.Trace(ctx), nil
		})
		genserver.Handle(s, "fail", func(_ context.Context, _ genserver.From, code string) (result, error) {
			if code == "" {
				return nil, errors.New("bad \xff")
			}
			return nil, genserver.NewError(code, "failed")
		})
		genserver.Handle(s, "forward", func(ctx context.Context, from genserver.From, ref string) (result, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (result, error) {
				select {
				case <-time.After(asyncDelay): // on the bubble's fake clock
					return genserver.Call[result](ctx, n.Kernel(), ref, "get", "")
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			})
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

// call makes a call, and waits until the interceptors of both nodes have finished.
func call(ctx context.Context, n *membership.Cluster, ref, event, request string) (map[string]string, error) {
	defer synctest.Wait()
	return genserver.Call[map[string]string](ctx, n.Kernel(), ref, event, request)
}

func mustCall(ctx context.Context, t *testing.T, n *membership.Cluster, ref, event, request string) map[string]string {
	t.Helper()
	reply, err := call(ctx, n, ref, event, request)
	if err != nil {
		t.Fatal(err)
	}
	return reply
}
