package membership_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The cluster converges and serves commands although its interceptor refuses everything.
func TestInterceptorsSeeOnlyTheProgramsTraffic(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var mu sync.Mutex
		var seen []string
		record := func(side string, err error) transport.InterceptFunc {
			return func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
				mu.Lock()
				defer mu.Unlock()
				seen = append(seen, fmt.Sprintf("%s %s %s", side, r.Label, r.Node))
				return ctx, nil, err
			}
		}
		c := clustertest.Config{Node: func(c *membership.Config) {
			c.Interceptors = []transport.Interceptor{{Outgoing: record("to", nil)}, {Incoming: record("from", transport.ErrOverload)}}
		}}.New(t, 3, func(n *membership.Cluster) (*genserver.Server, error) {
			return genserver.Start(n.Kernel(), "$cart/42", func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "get", func(context.Context, genserver.From, any) (int, error) { return 1, nil })
				return nil
			})
		})
		n := c.Node("n1")

		servers, err := membership.Operator{Kernel: n.Kernel(), Node: "n2"}.Servers(t.Context())
		if err != nil || len(servers) != 2 || servers[0].Name != membership.EndpointName || servers[1].Name != "gossip" {
			t.Errorf("Servers() = %v, %v, want the two internal servers and no keyed one", servers, err)
		}
		_, err = membership.CallKey[int](t.Context(), n, membership.KeyCall{Key: "42", Server: "$cart/42", Event: "get", Copies: 2})
		if !transport.NotDelivered(err) {
			t.Errorf("CallKey returned %v, want a refusal", err)
		}
		owners := n.Owners("42", 2)
		mu.Lock()
		defer mu.Unlock()
		if want := []string{"to $cart " + owners[0], "from $cart n1", "to $cart " + owners[1], "from $cart n1"}; !slices.Equal(seen, want) {
			t.Errorf("interceptors saw %q, want %q", seen, want)
		}
	})
}
