package membership_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// callOwner calls the server "s" for a key of owner, with failover to one replica.
func callOwner(ctx context.Context, c *membership.Cluster, owner, event string, value any) (string, error) {
	key := 0
	for c.Owner(strconv.Itoa(key)) != owner {
		key++
	}
	return membership.CallKey[string](ctx, c, membership.KeyCall{
		Key: strconv.Itoa(key), Server: "s", Event: event, Value: value, Copies: 2, Idempotent: true,
	})
}

// An undecodable request can be encoded, but reaches only a local handler.
type undecodable struct{ Delay interface{ String() string } }

func withReplicas(t *testing.T, test func(*world)) {
	config := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.BodyMax = "", membership.MinBodyMax }}
	bubble(t, config, 2, test, func(c *membership.Cluster) (*genserver.Server, error) {
		return genserver.Start(c.Kernel(), "s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "text", func(context.Context, genserver.From, string) (string, error) { return c.ID(), nil })
			genserver.Handle(s, "undecodable", func(context.Context, genserver.From, undecodable) (string, error) { return c.ID(), nil })
			genserver.Handle(s, "itself", func(ctx context.Context, _ genserver.From, text string) (bool, error) {
				_, err := callOwner(ctx, c, c.ID(), "text", text)
				return errors.Is(err, transport.ErrCallCycle), nil
			})
			return nil
		})
	})
}

// A replica must not execute a request while its owner is healthy.
func TestCallKeyDoesNotFailOverAfterTheCallersFault(t *testing.T) {
	withReplicas(t, func(w *world) {
		for _, tt := range []struct {
			name, event string
			value       any
			want        error
		}{
			{"unencodable", "text", "\xff", transport.ErrBadRequest},
			{"undecodable", "undecodable", undecodable{time.Second}, transport.ErrBadRequest},
			{"too large", "text", strings.Repeat("x", membership.MinBodyMax+1), transport.ErrTooLarge},
		} {
			if by, err := callOwner(w.Context(), w.Node("n1"), "n2", tt.event, tt.value); !errors.Is(err, tt.want) {
				w.Errorf("%s: got %q, %v, want %v", tt.name, by, err, tt.want)
			}
		}
		if cycle, err := genserver.Call[bool](w.Context(), w.Node("n1").Kernel(), "s", "itself", ""); !cycle {
			w.Errorf("a server that called its own key got no ErrCallCycle: %v", err)
		}
	})
}

func TestCallKeyDoesNotFailOverToANodeThatClosesMeanwhile(t *testing.T) {
	withReplicas(t, func(w *world) {
		n1 := w.Node("n1")
		w.Network().Hold("n1", "n2")
		time.AfterFunc(time.Millisecond, func() { n1.Close() })
		if by, err := callOwner(w.Context(), n1, "n2", "text", ""); !errors.Is(err, transport.ErrClosed) || transport.NotDelivered(err) {
			w.Errorf("got %q, %v, want ErrClosed for a request that may have been delivered", by, err)
		}
	})
}

// n1 learns that n2 has left while it waits for the acknowledgment of its own leave. No member remains, so
// the leave ends, and n1 never routes by an empty ring.
func TestCallKeyFailsOnceTheLastMembersHaveLeft(t *testing.T) {
	ring(t, 2, func(w *world) {
		n1, n2 := w.Node("n1"), w.Node("n2")
		w.Network().CutOneWay("n1", "n2")
		go n1.Leave(w.Context())
		elapse(time.Millisecond)
		go n2.Leave(w.Context())
		elapse(100 * time.Millisecond)
		if err := callKey(n1); !errors.Is(err, membership.ErrOut) {
			w.Errorf("with the ring %q, got %v, want ErrOut", ids(n1), err)
		}
	})
}

func TestClosedNodeFailsWithErrClosed(t *testing.T) {
	ring(t, 3, func(w *world) {
		ctx, member, left, client := w.Context(), w.Node("n1"), w.Node("n2"), w.AddClient("web")
		w.leave("n2")
		w.WaitAgree()
		for _, c := range []*membership.Cluster{member, left, client} {
			w.ok("close", c.Close())
		}
		_, leaveErr := member.Leave(ctx)
		for what, err := range map[string]error{
			"CheckRouting":              member.CheckRouting(),
			"CheckRouting after Leave":  left.CheckRouting(),
			"CheckRouting on a client":  client.CheckRouting(),
			"WaitConverged":             member.WaitConverged(ctx),
			"WaitConverged on a client": client.WaitConverged(ctx),
			"Meet":                      member.Meet(ctx, "n3:7022"),
			"Leave":                     leaveErr,
			"Remove":                    member.Remove(ctx, "n3"),
			"SetMeta":                   member.SetMeta(ctx, nil),
			"Broadcast":                 member.Broadcast(ctx, "topic", nil),
		} {
			if !errors.Is(err, transport.ErrClosed) {
				w.Errorf("%s: got %v, want ErrClosed", what, err)
			}
		}
		if err := left.CheckRouting(); !errors.Is(err, membership.ErrOut) {
			w.Errorf("CheckRouting after Leave: got %v, want ErrOut too", err)
		}
	})
}
