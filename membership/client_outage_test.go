package membership_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// addOtherRing starts the unrelated ring "x1 x2".
func (w *world) addOtherRing() {
	w.Add("x1")
	w.Add("x2")
	w.meet("x2", "x1")
}

// closeAll closes nodes at the same time.
func (w *world) closeAll(ids ...string) {
	var closing sync.WaitGroup
	for _, id := range ids {
		node := w.Node(id)
		closing.Go(func() { node.Close() })
	}
	closing.Wait()
}

// Each stop comes half a second before a tick of the client.
func TestClientWaitsForItsRingByHowThatStopped(t *testing.T) {
	all := []string{"n1", "n2", "n3"}
	for name, tt := range map[string]struct {
		stop func(*world)
		tick time.Duration // at which it adopts the other ring
	}{
		"all close":      {func(w *world) { w.closeAll(all...) }, 3},
		"all crash":      {func(w *world) { w.Kill(all...) }, 10},
		"all are silent": {func(w *world) { w.Partition(all...) }, 11},
		"the last crashes": {func(w *world) {
			w.closeAll("n1", "n2")
			elapse(100 * time.Millisecond)
			w.Kill("n3")
		}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, 3, nil, func(w *world, _ *membership.Cluster) {
				client := w.Restart("web")
				started := time.Now()
				w.WaitAgree()
				w.wantRouted(client, "n1")
				w.addOtherRing()
				elapse(time.Until(started.Add(5500 * time.Millisecond)))
				tt.stop(w)

				adopts := started.Add((5 + tt.tick) * time.Second)
				elapse(time.Until(adopts) - time.Millisecond)
				if got := ids(client); got != "n1 n2 n3" {
					w.Errorf("before its wait has ended, the client has the ring %q", got)
				}
				for range 500 {
					w.ok("routing", client.CheckRouting())
					elapse(time.Millisecond)
				}
				w.wantRouted(client, "x1")
			})
		})
	}
}

func TestClientRefusesToRouteOneTickAfterItsWait(t *testing.T) {
	withClient(t, 2, nil, func(w *world, _ *membership.Cluster) {
		client := w.Restart("web")
		elapse(1500 * time.Millisecond)
		w.closeAll("n1", "n2")
		elapse(10400 * time.Millisecond)
		w.ok("before tick 11", client.CheckRouting())
		elapse(200 * time.Millisecond)
		if err := client.CheckRouting(); !errors.Is(err, membership.ErrTooFewMembers) {
			w.Errorf("after tick 11, CheckRouting() = %v, want ErrTooFewMembers", err)
		}
	})
}

func TestClientWaitsForALinkedMemberThatIsSilent(t *testing.T) {
	for _, silent := range []string{"n1", "n2", "n3"} { // the current source, the reserve, and neither
		withClient(t, 3, nil, func(w *world, client *membership.Cluster) {
			w.wantRouted(client, "n1")
			w.addOtherRing()
			w.cutOff("web", silent)
			w.closeAll(slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(id string) bool { return id == silent })...)
			elapse(8 * time.Second)
			if got := ids(client); got != "n1 n2 n3" {
				w.Errorf("the client has the ring %q", got)
			}
		})
	}
}

// The survivor is no seed, has no link to the client, and is one of many addresses that are otherwise silent.
func TestClientStaysWithAMemberThatAnswers(t *testing.T) {
	seeded := func(c *membership.Config) {
		if c.Client {
			c.Discover, c.Join, c.NoRelay = nil, []string{"n1:7022", "x1:7022"}, true
		}
	}
	for _, crash := range []bool{false, true} {
		withClient(t, 16, seeded, func(w *world, client *membership.Cluster) {
			w.addOtherRing()
			var survivor string
			var others []string
			for _, m := range client.Members() {
				p, _ := client.Kernel().Peer(m.ID)
				if !p.Connected && survivor == "" {
					survivor = m.ID
					continue
				}
				others = append(others, m.ID)
				if !p.Connected {
					w.cutOff("web", m.ID)
				}
			}
			if crash {
				w.Kill(others...)
			} else {
				w.closeAll(others...)
			}

			for range 15 {
				elapse(time.Second)
				if err := client.CheckRouting(); err != nil || !client.Ring().Has(survivor) {
					w.Fatalf("crash: %t; CheckRouting() = %v with the ring %q, although %s answers", crash, err, ids(client), survivor)
				}
			}
		})
	}
}

func TestClientDoesNotCallAnotherRingThatIsNoSeed(t *testing.T) {
	seeded := func(c *membership.Config) {
		if c.Client {
			c.Discover, c.Join = nil, []string{"n1:7022"}
		}
	}
	withClient(t, 3, seeded, func(w *world, client *membership.Cluster) {
		w.closeAll("n1", "n2", "n3")
		w.Partition("web")
		w.Restart("n2")
		w.Restart("n3")
		w.meet("n3", "n2")
		w.Heal()
		for ; client.CheckRouting() == nil; elapse(100 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(w.Context(), 50*time.Millisecond)
			_, err := genserver.Call[string](ctx, client.Kernel(), "id@n2", "id", struct{}{})
			cancel()
			if err == nil && client.CheckRouting() == nil {
				w.Fatal("a node of another ring has served a call")
			}
		}
	})
}

// A movingNetwork drops the packets for all ports but one.
type movingNetwork struct {
	transport.Network
	port *atomic.Int32
}

func (n movingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if _, port, _ := net.SplitHostPort(addr); port != fmt.Sprint(n.port.Load()) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.Network.Dial(ctx, addr)
}

// The client is still dialing each ID at its old address when a seed answers with that ID.
func TestClientFollowsTheSameIDsToNewAddresses(t *testing.T) {
	var port atomic.Int32
	port.Store(7022)
	moving := func(c *membership.Config) {
		if c.Client {
			c.Network = movingNetwork{c.Network, &port}
		} else {
			c.Addr = fmt.Sprint(c.ID, ":", port.Load())
		}
	}
	withClient(t, 2, moving, func(w *world, client *membership.Cluster) {
		for range 8 {
			port.Add(1)
			w.Kill("n1", "n2")
			elapse(20 * time.Second)
			n1, n2 := w.Restart("n1"), w.Restart("n2")
			w.ok("meet", n2.Meet(w.Context(), n1.Addr()))
			elapse(16 * time.Second) // the longest pause of the search
			w.wantRouted(client, "n1")
			for _, m := range client.Members() {
				if p, _ := client.Kernel().Peer(m.ID); p.Addr != m.Addr {
					w.Fatalf("the client would redial %s at %s, want %s", m.ID, p.Addr, m.Addr)
				}
			}
		}
	})
}
