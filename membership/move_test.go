package membership_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// The ring exceeds MeshLimit, so the callers are neighbors, other members and a client.
func TestCallsFollowAMemberToItsNewAddress(t *testing.T) {
	for _, graceful := range []bool{true, false} {
		t.Run(fmt.Sprint("graceful=", graceful), func(t *testing.T) {
			var newHost *transporttest.Host
			config := func(c *membership.Config) {
				c.Dir, c.MeshLimit = "", 4
				if newHost != nil {
					c.Addr, c.Network, c.Join = "new:7022", newHost, []string{"n1:7022"}
				}
			}
			bubble(t, clustertest.Config{Node: config}, 16, func(w *world) {
				callers := append(w.Nodes()[:15], w.AddClient("web"))
				w.WaitAgree()
				elapse(time.Minute)
				call := func(c *membership.Cluster) error {
					_, err := membership.Operator{Kernel: c.Kernel(), Node: "n16"}.State(w.Context())
					return err
				}
				for _, c := range callers {
					w.ok("call before the move", call(c))
				}

				if graceful {
					w.Node("n16").Close()
				}
				w.Network().Cut("n16", transporttest.Any)
				w.Network().Cut(transporttest.Any, "n16")
				elapse(100 * time.Millisecond)
				var calls []func()
				for _, c := range callers {
					c.Kernel().DialNow("n16")
					calls = append(calls, func() {
						for range 3000 {
							if m, _ := c.Member("n16"); m.Addr == "new:7022" {
								break
							}
							elapse(10 * time.Millisecond)
						}
						if !graceful {
							elapse(600 * time.Millisecond) // for the ping that tells a dead process from a duplicate
						}
						start := time.Now()
						err := call(c)
						if took := time.Since(start); err != nil || took > 200*time.Millisecond {
							w.Errorf("%s has the new address, but its call took %v: %v", c.ID(), took, err)
						}
					})
				}
				newHost = w.Network().Host("new")
				w.Restart("n16")
				together(calls...)
			})
		})
	}
}

func TestCastsToAClientLastUntilItHasExited(t *testing.T) {
	tests := []struct {
		name          string
		exits, silent bool
		wait          time.Duration
		queued        int
	}{
		{"its address refuses connections", true, false, time.Second, 0},
		{"its address drops packets", true, true, 2 * time.Minute, 0},
		{"it is only partitioned", false, true, 45 * time.Second, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			config := func(c *membership.Config) { c.Dir, c.Addr = "", c.ID+":7022" }
			bubble(t, clustertest.Config{Node: config}, 2, func(w *world) {
				client, k := w.AddClient("web"), w.Node("n1").Kernel()
				w.WaitAgree()
				_, err := client.Kernel().Ping(w.Context(), "n1")
				w.ok("ping", err)
				if tt.exits {
					client.Close()
				}
				if tt.silent {
					w.Partition("web")
					w.Network().Reset("web", "n1")
				}
				elapse(time.Minute)

				w.ok("cast", genserver.Cast(w.Context(), k, "feed@"+client.ID(), "add", 1))
				elapse(tt.wait)
				if s := k.Stats(); s.QueuedCasts != tt.queued || int(s.Dropped["closed"]) != 1-tt.queued {
					w.Errorf("%d casts are queued and %v dropped, want %d of 1 queued", s.QueuedCasts, s.Dropped, tt.queued)
				}
			})
		})
	}
}

func TestCallKeyFailsOverOnceItsOwnerIsKnownToHaveStopped(t *testing.T) {
	ring(t, 5, func(w *world) {
		client := w.AddClient("web")
		w.WaitAgree()
		elapse(time.Minute)

		// The client learns of the shutdown only at its next poll, because the owner is not its source.
		call := membership.KeyCall{Server: membership.EndpointName, Event: "status", Value: struct{}{}, Copies: 2}
		for connected := true; connected; {
			call.Key += "k"
			p, _ := client.Kernel().Peer(client.Owner(call.Key))
			connected = p.Connected
		}
		owner := client.Owner(call.Key)
		w.Node(owner).Close()
		w.Partition(owner)

		start := time.Now()
		_, err := membership.CallKey[membership.State](w.Context(), client, call)
		if took := time.Since(start); err != nil || took > 2*time.Second {
			w.Errorf("the call took %v: %v", took, err)
		}
	})
}
