package membership_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// serveSlowly returns the init function of a server that handles 20 requests per second, in the given way.
// A chatty server also has a fast timer, and its Async functions report to it.
func serveSlowly(how string, chatty bool) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		connection := make(chan struct{}, 1)
		work := func(ctx context.Context) (bool, error) {
			select {
			case connection <- struct{}{}:
			case <-ctx.Done():
				return false, ctx.Err()
			}
			<-time.After(50 * time.Millisecond)
			<-connection
			if chatty && strings.HasSuffix(how, "Async") {
				return true, genserver.Cast(ctx, s.Kernel(), "slow", "note", 0)
			}
			return true, nil
		}
		genserver.Handle(s, "work", func(ctx context.Context, from genserver.From, _ int) (bool, error) {
			switch how {
			case "Async", "bounded Async":
				return genserver.Async(ctx, from, work)
			case "Later":
				return false, genserver.Later
			}
			return work(ctx)
		})

		// These messages cost nothing, and say nothing about the time that the requests take.
		genserver.Handle(s, "note", func(context.Context, genserver.From, int) (bool, error) { return true, nil })
		if chatty {
			s.Every(time.Millisecond, "note", 0)
		}

		if how == "bounded Async" {
			s.SetMaxAsync(4)
		}
		if how == "a short mailbox" {
			return s.SetMailbox(genserver.Mailbox{Len: 4})
		}
		return nil
	}
}

func TestPoolHealthNamesOverloadedServers(t *testing.T) {
	tests := []struct {
		name, how    string
		calls, casts int // per second, for six seconds
		overloaded   bool
		backlogged   bool
	}{
		{"calls that fit", "plain", 15, 0, false, false},
		{"calls that are shed", "plain", 80, 0, true, false},
		{"calls that time out in Async functions", "Async", 80, 0, true, false},
		{"calls that are meant to time out", "Later", 80, 0, false, false},
		{"casts that fit a stop", "plain", 0, 75, false, false},
		{"casts that might not", "plain", 0, 91, false, true},
		{"casts that do not", "plain", 0, 110, false, true},
		{"casts at the bound that fit", "bounded Async", 0, 75, false, false},
		{"casts at the bound that do not", "bounded Async", 0, 110, false, true},
		{"casts in the link's window", "a short mailbox", 0, 110, false, true},
		{"casts in Async functions that fit", "Async", 0, 75, false, false},
		{"casts in Async functions that do not", "Async", 0, 110, false, true},
	}
	for i, tt := range slices.Concat(tests, tests) {
		chatty := i >= len(tests)
		t.Run(fmt.Sprintf("%s/chatty=%t", tt.name, chatty), func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				cluster := clustertest.New(t, 2, func(c *membership.Cluster) (*genserver.Server, error) {
					return genserver.Start(c.Kernel(), "slow", serveSlowly(tt.how, chatty))
				})
				worker, pool := cluster.Node("n1"), cluster.Node("n2").Pool("p")
				if err := worker.Pool("p").Register(t.Context()); err != nil {
					t.Fatal(err)
				}

				var requests sync.WaitGroup
				request, rate := membership.KeyCall{Server: "slow", Event: "work", Value: 0}, tt.calls+tt.casts
				for range 6 * rate {
					requests.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						defer cancel()
						if tt.calls > 0 {
							_, _ = membership.CallPool[bool](ctx, pool, request)
						} else if err := pool.Cast(ctx, request); err != nil {
							t.Error(err)
						}
					})
					<-time.After(time.Second / time.Duration(rate))
				}
				requests.Wait()

				h, slow := worker.PoolHealth(), []string{"slow"}
				if slices.Equal(h.Overloaded, slow) != tt.overloaded || slices.Equal(h.Backlogged, slow) != tt.backlogged {
					t.Errorf("the health is %+v, want overloaded: %t, backlogged: %t", h, tt.overloaded, tt.backlogged)
				}
				if got := worker.State().PoolHealth; got != (tt.overloaded || tt.backlogged) {
					t.Errorf("State.PoolHealth is %t", got)
				}

				<-time.After(30 * time.Second)
				if worker.State().PoolHealth {
					t.Errorf("after the load, the health is %+v", worker.PoolHealth())
				}
			})
		})
	}
}
