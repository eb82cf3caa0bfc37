package membership_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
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

// The queue settles at the time after which most callers cancel, so no call is shed or times out.
func TestPoolHealthNamesAServerWhoseCallersCancelEarly(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		node := clustertest.New(t, 1, func(c *membership.Cluster) (*genserver.Server, error) {
			return genserver.Start(c.Kernel(), "slow", serveSlowly("plain", false))
		}).Node("n1")

		for i := range 40 * 40 {
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
			giveUp := 3 * time.Second
			if i%4 == 0 {
				giveUp = 5 * time.Second
			}
			time.AfterFunc(giveUp, cancel)
			go genserver.Call[bool](ctx, node.Kernel(), "slow", "work", 0)
			<-time.After(time.Second / 40)
		}

		if h := node.PoolHealth(); !slices.Equal(h.Overloaded, []string{"slow"}) {
			t.Errorf("half of the calls fail, and the health is %+v", h)
		}
		if stats, _ := genserver.StatsOf(node.Kernel(), "slow"); stats.Shed > 0 {
			t.Errorf("%d calls were shed, although none has timed out", stats.Shed)
		}
	})
}

// A healthyLoad is a server, and a client that runs until its context ends.
type healthyLoad struct {
	handle func(context.Context, genserver.From, time.Duration) (bool, error)
	offer  func(context.Context, *transport.Kernel, *rand.Rand)
}

// waitInAsync handles a request with an Async function that takes the given time.
func waitInAsync(ctx context.Context, from genserver.From, d time.Duration) (bool, error) {
	return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
		select {
		case <-time.After(d):
			return true, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	})
}

// waitInHandler handles a request in the given time.
func waitInHandler(_ context.Context, _ genserver.From, d time.Duration) (bool, error) {
	<-time.After(d)
	return true, nil
}

var healthyLoads = map[string]healthyLoad{
	"subscriptions that come and go": {waitInAsync, func(ctx context.Context, k *transport.Kernel, dice *rand.Rand) {
		const subscriptions, lifetime = 200, float64(40 * time.Second)
		subscribe := func() { _ = genserver.Cast(ctx, k, "s", "work", time.Duration(dice.ExpFloat64()*lifetime)) }
		for range subscriptions {
			subscribe()
		}
		for ctx.Err() == nil {
			<-time.After(time.Duration(dice.ExpFloat64() * lifetime / subscriptions))
			subscribe()
		}
	}},

	"one poll that is not marked": {waitInAsync, func(ctx context.Context, k *transport.Kernel, _ *rand.Rand) {
		for ctx.Err() == nil {
			poll, cancel := context.WithTimeout(ctx, 10*time.Second)
			_, _ = genserver.Call[bool](poll, k, "s", "work", time.Hour)
			cancel()
		}
	}},

	"hedged calls in bursts": {waitInHandler, func(ctx context.Context, k *transport.Kernel, dice *rand.Rand) {
		for ctx.Err() == nil {
			for range 40 {
				call, cancel := context.WithCancel(ctx)
				time.AfterFunc(2500*time.Millisecond+time.Duration(dice.Int64N(int64(1500*time.Millisecond))), cancel)
				go genserver.Call[bool](call, k, "s", "work", 100*time.Millisecond)
			}
			<-time.After(5500 * time.Millisecond)
		}
	}},

	"the first reply of MultiCall": {waitInHandler, func(ctx context.Context, k *transport.Kernel, _ *rand.Rand) {
		for range 8 {
			go func() {
				for ctx.Err() == nil {
					for range genserver.MultiCall[bool](ctx, k, []string{"s", "s", "s"}, "work", 100*time.Millisecond) {
						break
					}
				}
			}()
		}
	}},

	"callers that find their answer elsewhere": {
		waitInHandler,
		func(ctx context.Context, k *transport.Kernel, dice *rand.Rand) {
			for ctx.Err() == nil {
				call, cancel := context.WithCancel(ctx)
				time.AfterFunc(time.Second, cancel)
				go genserver.Call[bool](call, k, "s", "work", 100*time.Millisecond)
				<-time.After(time.Duration(dice.ExpFloat64() * float64(50*time.Millisecond)))
			}
		},
	},
}

func TestPoolHealthIgnoresHealthyLoads(t *testing.T) {
	for name, load := range healthyLoads {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				node := clustertest.New(t, 1).Node("n1")
				server, err := genserver.Start(node.Kernel(), "s", func(_ context.Context, s *genserver.Server) error {
					genserver.Handle(s, "work", load.handle)
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
				defer server.Kill()

				go load.offer(t.Context(), node.Kernel(), rand.New(rand.NewPCG(1, 0)))
				for second := range 180 {
					<-time.After(time.Second)
					if h := node.PoolHealth(); len(h.Overloaded)+len(h.Backlogged) > 0 {
						t.Fatalf("after %d s, the health is %+v", second+1, h)
					}
				}
			})
		})
	}
}

// The recipe for a hot key: one server handles 20 calls per second, and the key gets 50.
func TestShortMailboxesSpreadAHotKey(t *testing.T) {
	const calls = 1000
	answered := func(mailbox genserver.Mailbox) (n int) {
		testenv.Bubble(t, func(t *testing.T) {
			cluster := clustertest.New(t, 4, func(c *membership.Cluster) (*genserver.Server, error) {
				return genserver.Start(c.Kernel(), "slow", func(ctx context.Context, s *genserver.Server) error {
					return errors.Join(serveSlowly("plain", false)(ctx, s), s.SetMailbox(mailbox))
				})
			})
			hot := membership.KeyCall{Key: "hot", Server: "slow", Event: "work", Value: 0, Copies: 3}
			results := make(chan error, calls)
			for range calls {
				go func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					_, err := membership.CallKey[bool](ctx, cluster.Node("n1"), hot)
					results <- err
				}()
				<-time.After(time.Second / 50)
			}
			for range calls {
				if <-results == nil {
					n++
				}
			}
		})
		return n
	}

	if n := answered(genserver.Mailbox{Len: 5, Policy: genserver.Reject}); n != calls {
		t.Errorf("with short mailboxes, %d of %d calls were answered", n, calls)
	}
	if n := answered(genserver.Mailbox{}); n > calls*9/10 {
		t.Errorf("with the default mailbox, %d of %d calls were answered, so the recipe needs none", n, calls)
	}
}
