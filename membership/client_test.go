package membership_test

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// serveID starts a server that replies with the ID of its node.
func serveID(c *membership.Cluster) (*genserver.Server, error) {
	return genserver.Start(c.Kernel(), "id", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "id", func(context.Context, genserver.From, struct{}) (string, error) { return c.ID(), nil })
		return nil
	})
}

// withClient runs a test of n diskless members that serve their IDs, and of the client "web".
func withClient(t *testing.T, n int, adjust func(*membership.Config), test func(*world, *membership.Cluster)) {
	t.Helper()
	config := clustertest.Config{Node: func(c *membership.Config) {
		if noDisk(c); adjust != nil {
			adjust(c)
		}
	}}
	bubble(t, config, n, func(w *world) {
		client := w.AddClient("web")
		w.WaitAgree()
		test(w, client)
	}, serveID)
}

// wantRouted checks that calls of a client reach the owners that a member computes.
func (w *world) wantRouted(client *membership.Cluster, member string) {
	w.Helper()
	for i := range 30 {
		key := fmt.Sprint("key", i)
		got, err := membership.CallKey[string](w.Context(), client, membership.KeyCall{Key: key, Server: "id", Event: "id", Value: struct{}{}})
		if want := w.Node(member).Owner(key); err != nil || got != want {
			w.Fatalf("CallKey(%q) = %q, %v; want %q", key, got, err, want)
		}
	}
}

func TestClientRoutesWithoutEnteringTheRing(t *testing.T) {
	withClient(t, 3, nil, func(w *world, client *membership.Cluster) {
		n1 := w.Node("n1")
		digest, logged := n1.State().Digest, len(events(n1, membership.Entered, membership.Up, membership.Down, membership.Stopped, membership.Foreign))
		for i := range 40 {
			w.AddClient(fmt.Sprint("web", i))
		}
		w.wantRing("n1 n2 n3", "n1", "web", "web39")
		w.wantRouted(client, "n1")
		w.wantRouted(w.Node("web39"), "n1")
		w.Kill("web0")
		w.ok("close", w.Node("web1").Close())
		elapse(10 * time.Second)
		if got := len(events(n1, membership.Entered, membership.Up, membership.Down, membership.Stopped, membership.Foreign)); got != logged || n1.State().Digest != digest {
			w.Errorf("clients caused %d events on a member, or changed its digest", got-logged)
		}
		if links := n1.Links(w.Context()); len(links) != 2 {
			w.Errorf("a member lists the links %v, want those to the two others", links)
		}
		if s := client.State(); !s.Client || s.Members != 3 || s.Digest != digest || !strings.HasPrefix(s.ID, "$web-") {
			w.Errorf("State() = %+v", s)
		}
	})
}

// logLines collects the lines of a log.
type logLines struct{ sync.Map }

func (l *logLines) Write(p []byte) (int, error) {
	l.Store(string(p), nil)
	return len(p), nil
}

func TestFirstCallOfAClientWaitsForItsRing(t *testing.T) {
	withClient(t, 3, nil, func(w *world, _ *membership.Cluster) {
		for i := range 10 {
			w.wantRouted(w.AddClient(fmt.Sprint("new", i)), "n1")
		}
	})
}

func TestClientsStayOutOfTheLogsOfMembers(t *testing.T) {
	var lines logLines
	logged := func(c *membership.Config) {
		if !c.Client {
			c.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		}
	}
	withClient(t, 2, logged, func(w *world, client *membership.Cluster) {
		w.wantRouted(client, "n1")
		elapse(3 * time.Second)
		w.Kill("web")
		elapse(10 * time.Second)
	})
	links := 0
	for line := range lines.Range {
		if strings.Contains(line.(string), "$web") {
			t.Errorf("a member logged %s", line)
		} else if strings.Contains(line.(string), "link-up") {
			links++
		}
	}
	if links == 0 {
		t.Error("the links between the members were not logged")
	}
}

func TestClientLearnsOfChangesWithoutPolling(t *testing.T) {
	withClient(t, 3, nil, func(w *world, client *membership.Cluster) {
		for i := range 10 {
			w.ok("update", w.Node("n2").Update(w.Context(), membership.Node{ID: "n3", Weight: 10 + i}))
			elapse(70 * time.Millisecond)
			if got := weight(client, "n3"); got != 10+i {
				w.Fatalf("the client has weight %d after 70 ms, want %d", got, 10+i)
			}
		}
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n3"))
		w.Kill("n2")
		w.wantRing("n1 n2", "web")
		var got []string
		for _, e := range events(client, membership.Entered, membership.Exited, membership.Down) {
			got = append(got, fmt.Sprint(e.Kind, " ", e.Node))
		}
		if slices.Sort(got); strings.Join(got, ",") != "down n2,entered n1,entered n2,entered n3,exited n3" {
			w.Errorf("the client's events are %q", got)
		}
	})
}

func TestClientWithoutContactRefusesToRoute(t *testing.T) {
	withClient(t, 3, nil, func(w *world, client *membership.Cluster) {
		w.Partition("web")
		elapse(8 * time.Second)
		w.ok("a short partition", client.CheckRouting())
		elapse(5 * time.Second)
		if err := client.CheckRouting(); !errors.Is(err, membership.ErrTooFewMembers) || ids(client) != "n1 n2 n3" {
			w.Errorf("CheckRouting() = %v with the ring %q", err, ids(client))
		}
		fresh := w.Restart("web")
		ctx, cancel := context.WithTimeout(w.Context(), 20*time.Second)
		defer cancel()
		if err := fresh.WaitConverged(ctx); !errors.Is(err, membership.ErrTooFewMembers) || !strings.Contains(err.Error(), "last seed error") {
			w.Errorf("WaitConverged() = %v", err)
		}
		if _, self := fresh.Member(fresh.ID()); self || fresh.Owner("key") != "" || len(fresh.Members()) > 0 || fresh.State().Members != 0 {
			w.Errorf("a client without a ring has the members %v", fresh.Members())
		}
		w.Heal()
		w.ok("converge", fresh.WaitConverged(w.Context()))
		w.wantRouted(fresh, "n1")
	})
}

func TestClientSurvivesTheReplacementOfAllMembers(t *testing.T) {
	t.Run("while it is cut off", func(t *testing.T) {
		withClient(t, 2, nil, func(w *world, client *membership.Cluster) {
			w.Partition("web")
			for _, id := range []string{"n3", "n4"} {
				w.Add(id)
				w.meet(id, "n1")
			}
			w.wantRing("n1 n2 n3 n4", "n4")
			w.Kill("n1", "n2")
			w.ok("remove", w.Node("n3").Remove(w.Context(), "n1", "n2"))
			w.Heal()
			w.wantRing("n3 n4", "web")
			w.wantRouted(client, "n3")
		})
	})
	t.Run("by a new ring with the same IDs", func(t *testing.T) {
		withClient(t, 3, nil, func(w *world, client *membership.Cluster) {
			w.wantRouted(client, "n1")
			w.Kill("n1", "n2", "n3")
			w.Restart("n1")
			w.Restart("n2")
			w.meet("n2", "n1")
			w.wantRing("n1 n2", "web")
			w.wantRouted(client, "n1")
		})
	})
}

func TestClientFollowsTheLargerSideOfAPartition(t *testing.T) {
	withClient(t, 5, nil, func(w *world, client *membership.Cluster) {
		w.Partition("n1", "n2", "web")
		w.WaitAgree()
		for _, id := range []string{"n3", "n4", "n5"} {
			w.Network().Heal("web", id)
		}
		elapse(15 * time.Second)
		for range 30 {
			for _, m := range client.Members() {
				if alive := m.Status == membership.StatusAlive; alive != (m.ID >= "n3") {
					w.Fatalf("the client sees %s as %s", m.ID, m.Status)
				}
			}
			elapse(time.Second)
		}
	})
}

func TestClientCallsThroughARelayAcrossACutLink(t *testing.T) {
	withClient(t, 3, nil, func(w *world, client *membership.Cluster) {
		w.wantRouted(client, "n1")
		w.Network().Cut("web", "n2")
		for range 15 {
			elapse(time.Second)
			w.ok("routing", client.CheckRouting())
		}
		// An established link is replaced only once a request has found it silent.
		_, _ = genserver.Call[string](w.Context(), client.Kernel(), "id@n2", "id", struct{}{})
		w.wantRouted(client, "n1")
		if got := events(w.Node("n2"), membership.Relayed); len(got) > 0 {
			w.Errorf("the member reported %v", got)
		}
	})
}

func TestClientFollowsAStandaloneNodeIntoItsRing(t *testing.T) {
	withClient(t, 1, nil, func(w *world, client *membership.Cluster) {
		w.wantRouted(client, "n1")
		if !w.Node("n1").Alone() {
			w.Error("the client made the node found a ring")
		}
		w.Add("n2")
		w.meet("n2", "n1")
		w.wantRing("n1 n2", "web")
		w.wantRouted(client, "n1")
	})
}

func TestClientDoesNotFollow(t *testing.T) {
	for name, tt := range map[string]struct {
		members int
		adjust  func(*membership.Config)
		want    string
	}{
		"a node that is still joining": {1, func(c *membership.Config) {
			if !c.Client {
				c.Join = []string{"n9:7022"}
			}
		}, "not in a cluster"},
		"a ring with another name": {2, func(c *membership.Config) { c.Ring = fmt.Sprint(c.Client) }, "another ring"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, clustertest.Config{Node: tt.adjust}, tt.members, func(w *world) {
				ctx, cancel := context.WithTimeout(w.Context(), 30*time.Second)
				defer cancel()
				if err := w.AddClient("web").WaitConverged(ctx); err == nil || !strings.Contains(err.Error(), tt.want) {
					w.Errorf("WaitConverged() = %v, want %q", err, tt.want)
				}
			})
		})
	}
}

func TestClientSurvivesACookieRotation(t *testing.T) {
	old, next := transport.NewCookie(), transport.NewCookie()
	both := func(c *membership.Config) { c.Cookie, c.AcceptCookies = old, []string{next} }
	withClient(t, 3, both, func(w *world, client *membership.Cluster) {
		absent := w.AddClient("absent")
		w.WaitAgree()
		w.Partition("absent")
		oldID, _ := transport.CookieID(old)
		nextID, _ := transport.CookieID(next)
		w.ok("use", w.Node("n1").RotateCookie(w.Context(), nextID, membership.CookieUsed))
		elapse(time.Second)
		w.ok("drop", w.Node("n1").RotateCookie(w.Context(), oldID, membership.CookieDropped))
		elapse(time.Second)
		elapse(time.Minute) // the members close the silent links
		w.Heal()
		late := w.AddClient("late")
		w.WaitAgree()
		elapse(time.Second)
		for _, c := range []*membership.Cluster{client, absent, late} {
			w.wantRouted(c, "n1")
			if accepted, _ := c.Kernel().CookieIDs(); !slices.Equal(accepted, []string{nextID}) {
				w.Errorf("%s has the cookies %v, want only %s", c.ID(), accepted, nextID)
			}
		}
	})
}

func TestClientIgnoresUnsignedChanges(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	other, otherKey, _ := ed25519.GenerateKey(nil)
	adjust := func(c *membership.Config) {
		c.Operators, c.Sign = []ed25519.PublicKey{public, other}, private
		if c.ID == "n2" {
			c.Sign = otherKey
		} else if c.Client {
			c.Operators = c.Operators[:1]
		}
	}
	withClient(t, 3, adjust, func(w *world, client *membership.Cluster) {
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n1", Weight: 7}))
		w.ok("remove", w.Node("n2").Remove(w.Context(), "n3"))
		elapse(15 * time.Second)
		w.ok("routing", client.CheckRouting())
		if ids(client) != "n1 n2 n3" || weight(client, "n1") != 7 || !slices.ContainsFunc(events(client, membership.Unsigned), func(e membership.Event) bool { return e.Node == "n3" }) {
			w.Errorf("the client has %v after the events %v", client.Members(), events(client, membership.Unsigned))
		}
	})
}

func TestClientRefusesTheOperationsOfMembers(t *testing.T) {
	withClient(t, 2, nil, func(w *world, c *membership.Cluster) {
		ctx := w.Context()
		second := func(_ any, err error) error { return err }
		for name, err := range map[string]error{
			"Meet": c.Meet(ctx, "n1:7022"), "Join": c.Join(ctx, "ring"), "Leave": second(c.Leave(ctx)), "Remove": c.Remove(ctx, "n1"),
			"Insert": c.Insert(ctx, membership.Node{ID: "x", Addr: "x:1"}), "Configure": c.Configure(ctx, membership.Settings{}),
			"Broadcast": c.Broadcast(ctx, "", nil), "SetMeta": c.SetMeta(ctx, nil), "Cookies": second(c.Cookies(ctx)),
			"RotateCookie": c.RotateCookie(ctx, "0123456789abcdef", membership.CookieUsed),
			"Operator":     membership.Operator{Kernel: c.Kernel(), Node: c.ID()}.Apply(ctx, membership.Changes{Remove: []string{"n1"}}),
		} {
			if !errors.Is(err, membership.ErrClient) {
				w.Errorf("%s returned %v, want ErrClient", name, err)
			}
		}
	})
}

func TestClientConfig(t *testing.T) {
	for want, adjust := range map[string]func(*membership.Config){
		"Join or Discover": func(c *membership.Config) { c.Join = nil },
		"invalid ID":       func(c *membership.Config) { c.ID = strings.Repeat("x", 250) },
		"Dir":              func(c *membership.Config) { c.Dir = t.TempDir() },
		"Weight":           func(c *membership.Config) { c.Weight = 1 },
		"Meta":             func(c *membership.Config) { c.Meta = map[string]string{"a": "b"} },
		"Eviction":         func(c *membership.Config) { c.Eviction.After = time.Minute },
		"Sign":             func(c *membership.Config) { c.Sign = make([]byte, ed25519.PrivateKeySize) },
	} {
		c := membership.Config{Client: true, Insecure: true, Join: []string{"127.0.0.1:1"}}
		adjust(&c)
		if _, err := membership.Start(t.Context(), c); !errors.Is(err, membership.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("Start returned %v, want ErrConfig with %q", err, want)
		}
	}
}

// cutOff cuts the links between a node and others, and leaves its remaining links intact.
func (w *world) cutOff(id string, others ...string) {
	for _, other := range others {
		w.Network().Cut(id, other)
	}
}

// Neither side of this partition is larger, and the removed member cannot learn of its removal.
func TestClientLeavesARemovedMember(t *testing.T) {
	for stays, removed := range map[string]string{"n1": "n2", "n2": "n1"} {
		withClient(t, 2, nil, func(w *world, client *membership.Cluster) {
			w.cutOff(stays, removed)
			elapse(20 * time.Second)
			w.ok("remove", w.Node(stays).Remove(w.Context(), removed))
			elapse(5 * time.Second)
			w.wantRouted(client, stays)
		})
	}
}

func TestClientDoesNotFallBackToEvictedMember(t *testing.T) {
	for name, forgetAfter := range map[string]time.Duration{"with a tombstone": 0, "forgotten": time.Second} {
		t.Run(name, func(t *testing.T) {
			evicting := func(c *membership.Config) {
				c.NoRelay, c.ForgetAfter, c.Eviction.After = true, forgetAfter, 5*time.Second
			}
			withClient(t, 3, evicting, func(w *world, client *membership.Cluster) {
				w.cutOff("n3", "n1", "n2")
				elapse(45 * time.Second)
				w.cutOff("web", "n1", "n2")
				for range 30 {
					if elapse(time.Second); ids(client) != "n1 n2" {
						w.Fatalf("the client has the ring %q, want n1 n2", ids(client))
					}
				}
				if err := client.CheckRouting(); !errors.Is(err, membership.ErrTooFewMembers) {
					w.Errorf("CheckRouting() = %v, want ErrTooFewMembers", err)
				}

				// The operator abandons the other side of the partition.
				w.ok("remove", w.Node("n3").Remove(w.Context(), "n1", "n2"))
				elapse(30 * time.Second)
				w.wantRouted(client, "n3")
			})
		})
	}
}

func TestClientCallsAMemberRightAfterItsRestart(t *testing.T) {
	port := 7022
	withClient(t, 5, func(c *membership.Config) { c.Addr = fmt.Sprint(c.ID, ":", port) }, func(w *world, client *membership.Cluster) {
		for i, id := range []string{"n2", "n3", "n4", "n5"} {
			port += i / 2 // the last two move to another address
			call := func() error {
				_, err := genserver.Call[string](w.Context(), client.Kernel(), "id@"+id, "id", struct{}{})
				return err
			}
			w.Kill(id)
			elapse(10 * time.Millisecond)
			if call() == nil {
				w.Fatalf("%s replied after it was killed", id)
			}
			w.Restart(id)
			w.meet(id, "n1")
			elapse(200 * time.Millisecond)
			w.ok("call "+id, call())
			elapse(2 * time.Second)
		}
	})
}
