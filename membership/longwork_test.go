package membership_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/longwork"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// seededByN1 configures a diskless node that joins through n1.
func seededByN1(c *membership.Config) { c.Dir, c.Join = "", []string{"n1:7022"} }

// openWork opens calls, streams and monitors between all pairs of the given nodes.
func (w *world) openWork(length time.Duration, nodes []*membership.Cluster) *longwork.Load {
	w.Helper()
	load := &longwork.Load{Length: length, Fail: func(err error) { w.Error(err) }}
	for _, c := range nodes {
		w.ok("serve", longwork.Serve(c.Kernel()))
	}
	for i, from := range nodes {
		for j, to := range nodes {
			if i != j && (i < j) == ((i+j)%2 == 0) { // one direction for each pair
				load.Open(from.Kernel(), to.ID())
			}
		}
	}
	return load
}

// A census counts the open connections that the nodes have dialed. It sees retired links, which
// a node does not list. It can also forget them, as a firewall does that restarts.
type census struct {
	open    atomic.Int64
	flushes atomic.Int64
}

func (c *census) watch(config *membership.Config) { config.Network = censusNetwork{config.Network, c} }

type censusNetwork struct {
	transport.Network
	census *census
}

func (n censusNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	n.census.open.Add(1)
	return &censusConn{Conn: c, census: n.census, flushes: n.census.flushes.Load(), gone: make(chan struct{})}, nil
}

type censusConn struct {
	net.Conn
	census  *census
	flushes int64 // before it was opened
	closed  sync.Once
	gone    chan struct{}
}

func (c *censusConn) forgotten() bool { return c.census.flushes.Load() > c.flushes }

func (c *censusConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for err == nil && c.forgotten() {
		_, err = c.Conn.Read(p)
		n = 0
	}
	if c.forgotten() && !errors.Is(err, os.ErrDeadlineExceeded) {
		<-c.gone // the firewall drops the peer's FIN too
	}
	return n, err
}

func (c *censusConn) Write(p []byte) (int, error) {
	if c.forgotten() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *censusConn) Close() error {
	c.closed.Do(func() {
		c.census.open.Add(-1)
		close(c.gone)
	})
	return c.Conn.Close()
}

// Ten stable members keep work open among them, while other nodes take the cluster across the
// mesh limit in both directions, and crash, pause, leave or lose their network. None of the work
// may fail, and its links must close after it.
func TestSeedsWithLongWork(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	seeds := testenv.Size(1, 10, 200)
	for seed := uint64(1); seed <= uint64(seeds); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			var links census
			config := clustertest.Config{Seed: seed, Node: func(c *membership.Config) { seededByN1(c); links.watch(c) }}
			bubble(t, config, 10, func(w *world) {
				s := &swing{world: w, dice: rand.New(rand.NewPCG(seed, 0))}
				delay := []time.Duration{0, 2 * time.Millisecond, 40 * time.Millisecond}[seed%3]
				w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMax: delay})
				// The shorter work ends and begins during the changes, and the longer outlasts them all.
				load := w.openWork([]time.Duration{10 * time.Minute, 7 * time.Second}[seed%2], w.Nodes())
				for _, size := range []int{12, 3, 9} {
					s.resize(size)
					s.fault()
				}
				load.Stop()
				w.WaitAgree()
				elapse(time.Minute)
				if n, got := len(w.Nodes()), int(links.open.Load()); got > 4*n {
					w.Errorf("%d idle members have %d links, want at most eight each", n, got)
				}
			})
		})
	}
	t.Attr("seeds", strconv.Itoa(seeds))
}

// A swing adds and removes guests: members on which no work depends.
type swing struct {
	*world
	dice   *rand.Rand
	guests []string
	added  int
}

func (s *swing) pause(limit time.Duration) { elapse(time.Duration(s.dice.Int64N(int64(limit)))) }

func (s *swing) resize(guests int) {
	for len(s.guests) < guests {
		s.added++
		s.guests = append(s.guests, s.Add(fmt.Sprint("guest", s.added)).ID())
		s.pause(2 * time.Second)
	}
	s.WaitAgree()
	for len(s.guests) > guests {
		i := s.dice.IntN(len(s.guests))
		id := s.guests[i]
		s.guests = slices.Delete(s.guests, i, i+1)
		if s.dice.IntN(2) == 0 {
			_, err := s.Node(id).Leave(s.Context())
			s.ok("leave", err)
			s.ok("close", s.Node(id).Close())
		} else {
			s.Kill(id)
			s.ok("remove", s.Node("n1").Remove(s.Context(), id))
		}
		s.pause(2 * time.Second)
	}
}

// fault disturbs one to three guests, often for long enough that their neighbors replace them.
func (s *swing) fault() {
	s.dice.Shuffle(len(s.guests), func(i, j int) { s.guests[i], s.guests[j] = s.guests[j], s.guests[i] })
	var repairs []func()
	for _, id := range s.guests[:1+s.dice.IntN(3)] {
		switch s.dice.IntN(4) {
		case 0:
			s.Kill(id)
			repairs = append(repairs, func() { s.Restart(id) })
		case 1:
			s.Network().Freeze(id)
			repairs = append(repairs, func() { s.Network().Thaw(id) })
		case 2:
			s.Network().Cut(id, "n2")
			repairs = append(repairs, func() { s.Network().Heal(id, "n2") })
		default:
			s.Partition(id)
			repairs = append(repairs, s.Heal)
		}
	}
	s.pause(30 * time.Second)
	for _, repair := range repairs {
		repair()
	}
	s.WaitAgree()
}

// The node is out of the ring, but both ends and the path between them are healthy.
func TestWorkOutlastsTheRemovalOfItsNode(t *testing.T) {
	for name, exit := range map[string]func(*world) error{
		"leave":  func(w *world) error { _, err := w.Node("n2").Leave(w.Context()); return err },
		"remove": func(w *world) error { return w.Node("n3").Remove(w.Context(), "n2") },
	} {
		t.Run(name, func(t *testing.T) {
			var links census
			bubble(t, clustertest.Config{Node: func(c *membership.Config) { noDisk(c); links.watch(c) }}, 3, func(w *world) {
				load := w.openWork(time.Minute, w.Nodes())
				elapse(time.Second)
				w.ok(name, exit(w))
				load.Stop()
				elapse(time.Minute)
				if got := links.open.Load(); got != 1 {
					w.Errorf("%d links are open, want only that of n1 and n3", got)
				}
			})
		})
	}
}

// relayed cuts n1 from n2, and returns the member that then relays their link.
func (w *world) relayed() *membership.Cluster {
	w.Helper()
	w.ok("serve", longwork.Serve(w.Node("n2").Kernel()))
	w.Network().Cut("n1", "n2")
	w.wantCallsWithin(4*time.Second, "n1", "n2")
	p, _ := w.Node("n1").Kernel().Peer("n2")
	return w.Node(p.Via)
}

func TestRelayThatShutsDownWaitsForCallsAndStreams(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		for length, want := range map[time.Duration]error{50 * time.Second: nil, 10 * time.Minute: transport.ErrNodeDown} {
			t.Run(fmt.Sprintf("leaves=%t/%v", leaves, length), func(t *testing.T) {
				ring(t, 4, func(w *world) {
					relay, n1 := w.relayed(), w.Node("n1").Kernel()
					var work sync.WaitGroup
					for _, open := range []func(*transport.Kernel, string, time.Duration) error{longwork.Call, longwork.Stream} {
						work.Go(func() {
							if err := open(n1, "n2", length); !errors.Is(err, want) {
								w.Errorf("got %v, want %v", err, want)
							}
						})
					}
					defer longwork.Monitor(n1, "n2", func(error) {})() // it must not delay the relay
					elapse(time.Second)
					if leaves {
						_, err := relay.Leave(w.Context())
						w.ok("leave", err)
					}
					work.Go(func() {
						elapse(time.Second)
						if err := longwork.Call(n1, "n2", 0); err != nil {
							w.Errorf("a new call does not take another relay: %v", err)
						}
					})
					began := time.Now()
					w.ok("close", relay.Close())
					if took, limit := time.Since(began), min(length, time.Minute+5*time.Second); took > limit {
						w.Errorf("Close took %v, want at most %v", took, limit)
					}
					work.Wait()
				})
			})
		}
	}
}

// The relay stops being a neighbor of the two ends, but keeps running.
func TestRelayedWorkOutlastsGrowth(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	bubble(t, clustertest.Config{Node: seededByN1}, 4, func(w *world) {
		w.relayed()
		load := &longwork.Load{Length: 5 * time.Minute, Fail: func(err error) { w.Error(err) }}
		load.Open(w.Node("n1").Kernel(), "n2")
		(&swing{world: w, dice: rand.New(rand.NewPCG(1, 0))}).resize(testenv.Size(18, 28, 28))
		load.Stop()
	})
}

func TestForgottenConnectionsAreReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, tt := range []struct {
		nodes   int
		noRelay bool
	}{{2, false}, {3, false}, {3, true}, {12, false}, {testenv.Size(18, 24, 24), false}} {
		for _, busy := range []bool{true, false} { // on an idle link, only the probes notice
			t.Run(fmt.Sprintf("%+v/busy=%t", tt, busy), func(t *testing.T) {
				var links census
				config := clustertest.Config{Node: func(c *membership.Config) {
					noDisk(c)
					links.watch(c)
					c.NoRelay = tt.noRelay
				}}
				bubble(t, config, tt.nodes, func(w *world) {
					elapse(10*time.Second + 300*time.Millisecond)
					w.ok("call", w.callState("n1", "n2"))
					links.flushes.Add(1)
					if busy {
						w.wantCallsWithin(4*time.Second, "n1", "n2")
					} else {
						elapse(6 * time.Second)
					}
					w.wantCallsWithin(10*time.Millisecond, "n2", "n1")
					elapse(30 * time.Second)
					w.ok("agree", w.Agree())
					if tt.nodes == 2 { // with no member to confirm it, a suspicion expires after one interval
						return
					}
					for _, c := range w.Nodes() {
						for _, e := range events(c, membership.Down, membership.Relayed) {
							w.Errorf("%s reported %s %s", c.ID(), e.Kind, e.Node)
						}
					}
				})
			})
		}
	}
}

// A link is not read before its retired predecessor has delivered its last request, which a
// forgotten connection never does.
func TestForgottenRetiredLinkDoesNotBlockItsSuccessor(t *testing.T) {
	var links census
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { noDisk(c); links.watch(c) }}, 0, func(w *world) {
		n1 := w.Add("n1").Kernel()
		w.ok("serve", longwork.Serve(w.Add("n2").Kernel()))
		call := func() {
			w.ok("know", n1.Know("n2", "n2:7022"))
			w.ok("call", longwork.Call(n1, "n2", 0))
		}
		call()
		elapse(2 * time.Second)
		links.flushes.Add(1)
		n1.Release("n2")
		began := time.Now()
		call()
		if took := time.Since(began); took > 5*time.Second {
			w.Errorf("the call took %v, want at most 5s", took)
		}
	})
}
