package membership_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
)

// callState makes one call from a node to another.
func (w *world) callState(from, to string) error {
	_, err := membership.Operator{Kernel: w.Node(from).Kernel(), Node: to}.State(w.Context())
	return err
}

// wantCallsWithin fails the test unless a call succeeds within limit.
func (w *world) wantCallsWithin(limit time.Duration, from, to string) {
	w.Helper()
	began := time.Now()
	err := w.callState(from, to)
	for ; err != nil && time.Since(began) < limit; err = w.callState(from, to) {
		elapse(10 * time.Millisecond)
	}
	if took := time.Since(began); err != nil || took > limit {
		w.Fatalf("calls from %s to %s after %v: %v; want success within %v", from, to, took, err, limit)
	}
}

// pathEvents returns a node's events about paths, such as "relayed n2 n3, direct n2".
func pathEvents(c *membership.Cluster) string {
	var list []string
	for _, e := range events(c, membership.Relayed, membership.Unreachable, membership.Direct) {
		list = append(list, strings.TrimSpace(fmt.Sprint(e.Kind, " ", e.Node, " ", e.By)))
	}
	return strings.Join(list, ", ")
}

func (w *world) wantPathEvents(id, want string) {
	w.Helper()
	if got := pathEvents(w.Node(id)); got != want {
		w.Errorf("%s reported %q, want %q", id, got, want)
	}
}

func TestCutLinkIsRelayedUntilItHeals(t *testing.T) {
	for _, busy := range []bool{true, false} { // on an idle link, only the probes notice
		for _, ends := range [][]string{{"n1", "n2", "n2", "n1"}, {"n1", "n2"}, {"n2", "n1"}} {
			t.Run(fmt.Sprint("busy=", busy, ends), func(t *testing.T) {
				ring(t, 3, func(w *world) {
					for end := range slices.Chunk(ends, 2) {
						w.Network().CutOneWay(end[0], end[1])
					}
					if busy {
						w.wantCallsWithin(4*time.Second, "n1", "n2")
					} else {
						elapse(6 * time.Second)
					}
					w.wantCallsWithin(time.Millisecond, "n2", "n1")
					elapse(time.Minute)
					if l := w.Node("n1").Links(w.Context()); l[0].Via != "n3" || l[1].Via != "" {
						w.Errorf("got the links %+v, want only n2 via n3", l)
					}
					w.Network().Heal("n1", "n2")
					elapse(15 * time.Second)
					w.wantPathEvents("n1", "relayed n2 n3, direct n2")
					w.wantPathEvents("n2", "relayed n1 n3, direct n1")
					if downs := events(w.Node("n3"), membership.Down); len(downs) > 0 {
						w.Errorf("got %+v, want no member down", downs)
					}
				})
			})
		}
	}
}

func TestSparseMeshRelaysTheFirstDial(t *testing.T) {
	config := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.MeshLimit = "", 4 }}
	bubble(t, config, 14, func(w *world) {
		elapse(time.Minute)
		for _, n := range w.Nodes()[1:] {
			if p, _ := w.Node("n1").Kernel().Peer(n.ID()); !p.Connected {
				w.Network().Cut("n1", n.ID())
				w.wantCallsWithin(600*time.Millisecond, "n1", n.ID())
				return
			}
		}
		w.Fatal("n1 is connected to every member")
	})
}

func TestPausesAndCrashesUseNoRelay(t *testing.T) {
	ring(t, 4, func(w *world) {
		for _, pause := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second, 9 * time.Second} {
			w.Network().Freeze("n2")
			time.AfterFunc(pause, func() { w.Network().Thaw("n2") })
			w.wantCallsWithin(pause+time.Second, "n1", "n2")
			elapse(20 * time.Second)
		}
		w.Kill("n2")
		elapse(200 * time.Millisecond)
		if m, _ := w.Node("n1").Member("n2"); m.Status != membership.StatusDown {
			w.Errorf("200 ms after its crash n2 is %s, want down", m.Status)
		}
		elapse(time.Minute)
		w.Restart("n2")
		w.Partition("n4")
		elapse(time.Minute)
		w.Heal()
		elapse(time.Minute)
		w.wantPathEvents("n1", "")
	})
}

func TestRestartedMemberIsReachedAcrossACut(t *testing.T) {
	ringOnDisk(t, 3, func(w *world) {
		w.Network().Cut("n1", "n2")
		w.wantCallsWithin(4*time.Second, "n1", "n2")
		w.Kill("n2")
		elapse(time.Minute)
		w.Restart("n2")
		w.wantCallsWithin(8*time.Second, "n1", "n2")
	})
}

// A lockedText is a log that a test may read while nodes write it.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lockedText) count(s string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), s)
}

func TestNoRelayOnAnyNodeLeavesThePairUnreachable(t *testing.T) {
	for _, optedOut := range []string{"n1", "n2", "n3"} {
		t.Run(optedOut, func(t *testing.T) {
			log := new(lockedText)
			config := clustertest.Config{Node: func(c *membership.Config) {
				c.Dir, c.NoRelay, c.Logger = "", c.ID == optedOut, slog.New(slog.NewTextHandler(log, nil))
			}}
			bubble(t, config, 3, func(w *world) {
				w.Network().Cut("n1", "n2")
				for range 20 {
					_ = w.callState("n1", "n2")
					elapse(5 * time.Second)
				}
				if err := w.callState("n1", "n2"); !transport.NotDelivered(err) || !strings.Contains(err.Error(), `"n1" cannot reach "n2"`) {
					w.Errorf("got %v, want an undelivered call that names both nodes", err)
				}
				if n := log.count(`level=WARN msg="member is alive, but this node cannot connect to it" node=n1 member=n2`); n != 1 {
					w.Errorf("got %d warnings that name the pair, want 1", n)
				}
				if got := w.Node("n1").Unreachable(); !slices.Equal(got, []string{"n2"}) {
					w.Errorf("Unreachable = %q, want n2", got)
				}
				w.Network().Heal("n1", "n2")
				elapse(15 * time.Second)
				w.wantPathEvents("n1", "unreachable n2, direct n2")
				if got := w.Node("n1").Unreachable(); len(got) > 0 {
					w.Errorf("Unreachable = %q after the link has healed", got)
				}
			})
		})
	}
}

func TestMemberRelaysOnlyBetweenLiveMembers(t *testing.T) {
	ring(t, 5, func(w *world) {
		outsider := w.Add("outsider")
		_, err := outsider.Kernel().Connect(w.Context(), "n3:7022")
		w.ok("connect", err)
		w.Network().Host("unheard")
		w.ok("insert", w.Node("n1").Insert(w.Context(), membership.Node{ID: "unheard", Addr: "unheard:7022"}))
		w.ok("close", w.Node("n4").Close())
		w.Kill("n5")
		elapse(5 * time.Second)
		ask := func(from *transport.Kernel, target string) error {
			ctx, cancel := context.WithTimeout(w.Context(), time.Second)
			defer cancel()
			got, err := from.Call(ctx, "n3", "$relay", transport.Message{Body: []byte(target), Stream: io.MultiReader()})
			if err == nil {
				got.Stream.Close()
			}
			return err
		}
		w.ok("relay between members", ask(w.Node("n1").Kernel(), "n2"))
		for _, target := range []string{"n2:7022", "outsider", "unheard", "n4", "n5"} {
			if err := ask(w.Node("n1").Kernel(), target); !errors.Is(err, transport.ErrDenied) {
				w.Errorf("relay to %s: got %v, want ErrDenied", target, err)
			}
		}
		if err := ask(outsider.Kernel(), "n2"); !errors.Is(err, transport.ErrDenied) {
			w.Errorf("relay for a node that is no member: got %v, want ErrDenied", err)
		}
	})
}

func TestRestartOfARelayFailsNoCall(t *testing.T) {
	for name, stop := range map[string]func(*world, *membership.Cluster){
		"close": func(w *world, c *membership.Cluster) { w.ok("close", c.Close()) },
		"leave": func(w *world, c *membership.Cluster) {
			_, err := c.Leave(w.Context())
			w.ok("leave", errors.Join(err, c.Close()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			ring(t, 4, func(w *world) {
				w.Network().Cut("n1", "n2")
				w.wantCallsWithin(4*time.Second, "n1", "n2")
				end := time.Now().Add(5 * time.Second)
				var load sync.WaitGroup
				for from, to := range map[string]string{"n1": "n2", "n2": "n1"} {
					w.ok("register", w.Node(to).Kernel().Register("slow", slowService{}))
					for i := range 4 {
						load.Go(func() {
							for elapse(time.Duration(i) * 230 * time.Millisecond); time.Now().Before(end); {
								if _, err := w.Node(from).Kernel().Call(w.Context(), to, "slow", transport.Message{}); err != nil {
									w.Errorf("call from %s: %v", from, err)
									return
								}
							}
						})
					}
				}
				elapse(1100 * time.Millisecond)
				p, _ := w.Node("n1").Kernel().Peer("n2")
				stop(w, w.Node(p.Via))
				load.Wait()
				if now, _ := w.Node("n1").Kernel().Peer("n2"); now.Via == "" || now.Via == p.Via {
					w.Errorf("the link is via %q, want the other relay", now.Via)
				}
			})
		})
	}
}

// A slowService answers each call after a second.
type slowService struct{}

func (slowService) Deliver(d *transport.Delivery) bool {
	call := d.Call
	time.AfterFunc(time.Second, func() { _ = call.Reply(nil) })
	return true
}

func (slowService) Cancel(transport.CallRef)  {}
func (slowService) LinkDown(transport.LinkID) {}

// A sidecar is a network whose proxy accepts every connection, and closes it if the target
// refuses.
type sidecar struct{ transport.Network }

func (s sidecar) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := s.Network.Dial(ctx, addr)
	if !transport.IsConnRefused(err) {
		return c, err
	}
	near, far := net.Pipe()
	return near, far.Close()
}

func TestProxyThatHidesACrashIsLogged(t *testing.T) {
	for proxied, want := range map[bool]int{true: 1, false: 0} {
		log := new(lockedText)
		config := clustertest.Config{Node: func(c *membership.Config) {
			c.Dir, c.Logger = "", slog.New(slog.NewTextHandler(log, nil))
			if proxied {
				c.Network = sidecar{c.Network}
			}
		}}
		bubble(t, config, 3, func(w *world) {
			w.Kill("n2")
			elapse(10 * time.Second)
			if m, _ := w.Node("n1").Member("n2"); m.Status != membership.StatusDown {
				w.Errorf("proxied=%v: n2 is %s, want down", proxied, m.Status)
			}
			elapse(time.Minute)
			if got := log.count(`a proxy there delays the detection of crashes" node=n1 member=n2`); got != want {
				w.Errorf("proxied=%v: got %d warnings, want %d", proxied, got, want)
			}
		})
	}
}
