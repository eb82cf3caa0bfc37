package membership_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A site is a simulated network with a name service that the test controls.
type site struct {
	*testing.T
	network       *transporttest.Network
	names         sync.Map // "name:port" to "host:port"
	dialing, peak atomic.Int32
}

func onSite(t *testing.T, test func(*site)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		s := &site{T: t, network: transporttest.New(1)}
		t.Cleanup(func() { s.network.Close() })
		test(s)
	})
}

type siteHost struct {
	*transporttest.Host
	site *site
}

func (h siteHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if to, ok := h.site.names.Load(addr); ok {
		addr = to.(string)
	}
	n := h.site.dialing.Add(1)
	defer h.site.dialing.Add(-1)
	for peak := h.site.peak.Load(); n > peak && !h.site.peak.CompareAndSwap(peak, n); {
		peak = h.site.peak.Load()
	}
	return h.Host.Dial(ctx, addr)
}

// start runs a node at host:7022 until the test ends.
func (s *site) start(host string, c membership.Config) *membership.Cluster {
	s.Helper()
	c.Addr, c.Cookie, c.Network = host+":7022", cookie, siteHost{s.network.Host(host), s}
	n, err := membership.Start(context.Background(), c)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { n.Close() })
	return n
}

// wantAlive fails the test unless each node lists want members as alive within d.
func (s *site) wantAlive(d time.Duration, want int, nodes ...*membership.Cluster) {
	s.Helper()
	deadline := time.Now().Add(d)
	for _, n := range nodes {
		for {
			alive := 0
			for _, m := range n.Members() {
				if m.Status == membership.StatusAlive {
					alive++
				}
			}
			if alive == want {
				break
			}
			if time.Now().After(deadline) {
				s.Fatalf("after %v, %s has members %v, want %d alive", d, n.ID(), n.Members(), want)
			}
			elapse(50 * time.Millisecond)
		}
	}
}

// converges reports whether WaitConverged succeeds within d.
func converges(n *membership.Cluster, d time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	return n.WaitConverged(ctx) == nil
}

func TestSeedReplacedUnderNewIDIsMet(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash=", crash), func(t *testing.T) {
			onSite(t, func(s *site) {
				join := []string{"seed:7022"}
				old := s.start("seed", membership.Config{ID: "old", Join: join})
				a := s.start("a", membership.Config{ID: "a", Join: join})
				b := s.start("b", membership.Config{ID: "b", Join: join})
				s.wantAlive(10*time.Second, 3, old, a, b)
				if crash {
					old.Kernel().Abort()
				}
				old.Close()
				elapse(time.Minute)
				s.wantAlive(20*time.Second, 3, s.start("seed", membership.Config{ID: "new", Join: join}), a, b)
			})
		})
	}
}

// pods returns a function that starts pod i of n, with its disk, on a host. The seeds are
// the names of all pods.
func (s *site) pods(n int) func(i int, host string) *membership.Cluster {
	var dirs, join []string
	for i := range n {
		dirs, join = append(dirs, s.TempDir()), append(join, fmt.Sprintf("pod%d:7022", i))
	}
	return func(i int, host string) *membership.Cluster {
		return s.start(host, membership.Config{ID: fmt.Sprint("pod", i), Dir: dirs[i], Join: join})
	}
}

// publish points the name of pod i to a host.
func (s *site) publish(i int, host string) {
	s.names.Store(fmt.Sprintf("pod%d:7022", i), host+":7022")
}

// formAndStop forms a cluster of n pods and stops them, the last one first.
func (s *site) formAndStop(n int, start func(int, string) *membership.Cluster) {
	var nodes []*membership.Cluster
	for i := range n {
		s.publish(i, fmt.Sprint("old", i))
		nodes = append(nodes, start(i, fmt.Sprint("old", i)))
	}
	s.wantAlive(10*time.Second, n, nodes...)
	for i := n - 1; i >= 0; i-- {
		if !converges(nodes[i], time.Second) {
			s.Errorf("pod%d is not ready after its successors stopped", i)
		}
		nodes[i].Close()
		elapse(time.Second)
	}
}

func TestRestartedMembersMeetOnceNamesResolve(t *testing.T) {
	onSite(t, func(s *site) {
		start := s.pods(3)
		s.formAndStop(3, start)
		nodes := []*membership.Cluster{start(0, "new0"), start(1, "new1"), start(2, "new2")}
		for _, n := range nodes {
			if converges(n, 5*time.Second) {
				t.Errorf("%s is ready although it reaches no member", n.ID())
			}
		}
		for i := range nodes {
			s.publish(i, fmt.Sprint("new", i))
		}
		s.wantAlive(16*time.Second, 3, nodes...)
		for _, n := range nodes {
			if !converges(n, time.Second) {
				t.Errorf("%s is not ready", n.ID())
			}
		}
	})
}

// An ordered rollout starts a pod only when its predecessor is ready.
func TestOrderedRestartDoesNotDeadlock(t *testing.T) {
	onSite(t, func(s *site) {
		start := s.pods(3)
		s.formAndStop(3, start)
		for i, limit := range []time.Duration{46 * time.Second, 5 * time.Second, 5 * time.Second} {
			s.publish(i, fmt.Sprint("new", i))
			if !converges(start(i, fmt.Sprint("new", i)), limit) {
				t.Fatalf("pod%d is not ready after %v", i, limit)
			}
		}
	})
}

func TestRestartedMemberThatIsItsOnlySeedIsReady(t *testing.T) {
	onSite(t, func(s *site) {
		c := membership.Config{ID: "a", Dir: t.TempDir(), Join: []string{"a:7022"}}
		a, b := s.start("a", c), s.start("b", membership.Config{ID: "b", Join: c.Join})
		s.wantAlive(10*time.Second, 2, a, b)
		b.Close()
		elapse(time.Second)
		a.Close()
		if !converges(s.start("a", c), time.Second) {
			t.Error("the last member is not ready after a restart")
		}
	})
}

func TestSilentSeedsAreDialedConcurrently(t *testing.T) {
	for _, tt := range []struct {
		silent int
		limit  time.Duration
	}{{5, time.Second}, {200, 40 * time.Second}} {
		onSite(t, func(s *site) {
			s.start("a", membership.Config{ID: "a"})
			s.network.Host("b")
			join := []string{"a:7022"}
			for i := range tt.silent {
				host := fmt.Sprint("silent", i)
				s.network.Host(host)
				s.network.Cut("b", host)
				join = append(join, host+":7022")
			}
			s.wantAlive(tt.limit, 2, s.start("b", membership.Config{ID: "b", Join: join}))
			elapse(2 * time.Minute)
			if peak := int(s.peak.Load()); peak < min(tt.silent, 32) || peak > 33 { // one is for the member
				t.Errorf("%d silent seeds: up to %d dials at once, want a limit of 32", tt.silent, peak)
			}
		})
	}
}

// Behind NAT, a node may be unable to dial its own advertised address.
func TestFirstNodeIsReadyAtUndialableOwnAddress(t *testing.T) {
	onSite(t, func(s *site) {
		a := s.start("a", membership.Config{ID: "a", Advertise: "outside:7022", Join: []string{"outside:7022"}})
		if !converges(a, 6*time.Second) {
			t.Error("a node whose only seed is its advertised address is not ready")
		}
	})
}

// A sole seed without state cannot tell a restart from the cluster's first start. If it became
// ready on its own, it would serve every key.
func TestSoleSeedWithoutStateIsReadyOnlyInItsCluster(t *testing.T) {
	for _, absence := range []time.Duration{3 * time.Second, 40 * time.Second, 3 * time.Minute} {
		onSite(t, func(s *site) {
			start := func(id string) *membership.Cluster {
				return s.start(id, membership.Config{ID: id, Join: []string{"a:7022"}})
			}
			a, b, c := start("a"), start("b"), start("c")
			if !converges(a, 3*time.Second) {
				t.Error("the seed is not ready although members have contacted it")
			}
			s.wantAlive(10*time.Second, 3, a, b, c)
			a.Close()
			elapse(absence)
			if a = start("a"); !converges(a, 3*time.Second) || a.Alone() {
				t.Errorf("after an absence of %v, the seed is ready alone or too late, with members %q", absence, ids(a))
			}
		})
	}
}

// A new container has a new host name. No member knows a node that has only ever been its own seed.
func TestOnlyAMemberBindsItsDirectory(t *testing.T) {
	for name, next := range map[string]membership.Config{"ID": {ID: "new", Ring: "old"}, "ring": {ID: "old", Ring: "new"}} {
		for _, hadPeer := range []bool{false, true} {
			next.Dir, next.Join = t.TempDir(), []string{"a:7022"}
			onSite(t, func(s *site) {
				a := s.start("a", membership.Config{ID: "old", Ring: "old", Dir: next.Dir, Join: next.Join})
				if hadPeer {
					s.start("b", membership.Config{ID: "b", Ring: "old", Join: next.Join})
				}
				elapse(time.Minute)
				a.Close()

				next.Addr, next.Cookie, next.Network = "a:7022", cookie, siteHost{s.network.Host("a"), s}
				a, err := membership.Start(s.Context(), next)
				if (err != nil) != hadPeer {
					t.Fatalf("another %s, with a peer %t: got the error %v", name, hadPeer, err)
				}
				if err == nil {
					defer a.Close()
					if !converges(a, time.Minute) || a.ID() != next.ID || a.State().Ring != next.Ring {
						t.Errorf("another %s: the node is not ready, or has the state %+v", name, a.State())
					}
				}
			})
		}
	}
}

func TestSeedWithoutJoinIsRedialedQuickly(t *testing.T) {
	onSite(t, func(s *site) {
		a := s.start("a", membership.Config{ID: "a"})
		b := s.start("b", membership.Config{ID: "b"})
		if err := b.Meet(s.Context(), a.Addr()); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			a.Close()
			elapse(3 * time.Minute)
			a = s.start("a", membership.Config{ID: "a"})
			s.wantAlive(3*time.Second, 2, a, b)
		}
	})
}

// The two may join each other first. Their recorded departures then take precedence over that
// join.
func TestNodesThatLeftRejoinTogether(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for trial := range testenv.Size(6, 20, 20) {
		onSite(t, func(s *site) {
			dirs := make(map[string]string)
			if trial%2 == 1 {
				dirs["b"], dirs["c"] = s.TempDir(), s.TempDir()
			}
			start := func(id string, seeds ...string) *membership.Cluster {
				return s.start(id, membership.Config{ID: id, Dir: dirs[id], Join: append(seeds, "a:7022")})
			}
			a := start("a")
			for _, n := range []*membership.Cluster{start("b"), start("c")} {
				elapse(5 * time.Second)
				if _, err := n.Leave(s.Context()); err != nil {
					s.Fatal(err)
				}
				n.Close()
			}
			elapse(5 * time.Second)
			b, c := start("b", "b:7022", "c:7022"), start("c", "b:7022", "c:7022")
			elapse(90 * time.Second)
			s.wantAlive(0, 3, a, b, c)
		})
	}
}

// The seed founds a ring with the newcomer, and restarts again, before its members can dial it.
func TestSoleSeedThatLeftBringsNewcomersIntoItsCluster(t *testing.T) {
	config := clustertest.Config{Node: func(c *membership.Config) { c.Join = []string{"n1:7022"} }}
	bubble(t, config, 3, func(w *world) {
		w.leave("n1")
		w.ok("close", w.Node("n1").Close())
		w.Partition("n2", "n3")
		w.Restart("n1")
		w.Add("n4")
		elapse(20 * time.Second)
		w.wantRing("n1 n4", "n1")

		w.Restart("n1")
		w.Heal()
		elapse(settlesIn)
		w.wantRing("n1 n2 n3 n4", "n1", "n2", "n3", "n4")
	})
}

// The old members still have the node as their seed, but must not follow it.
func TestSeedThatMovedToAnotherClusterStaysThere(t *testing.T) {
	config := clustertest.Config{Node: func(c *membership.Config) {
		if c.ID == "n2" {
			c.Join = []string{"n1:7022"}
		}
	}}
	bubble(t, config, 2, func(w *world) {
		w.leave("n1")
		w.Add("n3")
		w.meet("n3", "n1")
		elapse(settlesIn)
		w.Restart("n1")
		elapse(settlesIn)
		w.wantRing("n1 n3", "n1", "n3")
		w.wantRing("n2", "n2")
	})
}
