package membership_test

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// Printing a Config or a Cluster by mistake must not reveal a cookie or a signing key.
func TestSecretsAreNotPrinted(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		public, private, _ := ed25519.GenerateKey(nil)
		c := membership.Config{
			ID: "ada", Addr: "ada:1", Cookie: cookie, AcceptCookies: []string{transport.NewCookie()}, Network: network.Host("ada"),
			Operators: []ed25519.PublicKey{public}, Sign: private,
		}
		n, err := membership.Start(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		n.Close()
		synctest.Wait() // let the node's goroutines finish, so that printing it does not race
		for _, value := range []any{n, c, &c} {
			text := fmt.Sprintf("%v %+v %#v", value, value, value)
			if strings.Contains(text, "clk1-") || strings.Contains(text, strings.Trim(fmt.Sprint(private[:8]), "[]")) || !strings.Contains(text, "ada") {
				t.Errorf("a %T: %s", value, text)
			}
		}
	})
}

func TestInvalidConfigIsRejected(t *testing.T) {
	ring(t, 0, func(w *world) {
		taken, err := w.Network().Host("h").Listen("h:1")
		w.ok("listen", err)
		defer taken.Close()
		good := membership.Config{ID: "x", Addr: "h:2", Insecure: true, Network: w.Network().Host("h")}
		for want, change := range map[string]func(*membership.Config){
			"missing ID":             func(c *membership.Config) { c.ID = "" },
			"ID \"$cfg\"":            func(c *membership.Config) { c.ID = "$cfg" },
			"(256 bytes)":            func(c *membership.Config) { c.ID = strings.Repeat("x", 256) },
			"Layout.Points -1":       func(c *membership.Config) { c.Layout.Points = -1 },
			"points 1048576":         func(c *membership.Config) { c.Layout.Points = 1 << 20 },
			"Layout.Rule 9":          func(c *membership.Config) { c.Layout.Rule = 9 },
			"limit of 268435456":     func(c *membership.Config) { c.Layout.Points, c.Weight = 1<<16, 5000 },
			"Layout.Copies -1":       func(c *membership.Config) { c.Layout.Copies = -1 },
			"Eviction.Side 77":       func(c *membership.Config) { c.Eviction.Side = 77 },
			"Eviction.Quorum 0":      func(c *membership.Config) { c.Eviction.Side = membership.QuorumStays },
			"Eviction.After -1s":     func(c *membership.Config) { c.Eviction.After = -time.Second },
			"weak cookie":            func(c *membership.Config) { c.Cookie, c.Insecure = "abc", false },
			"missing Addr":           func(c *membership.Config) { c.Addr = "" },
			"missing Cookie":         func(c *membership.Config) { c.Insecure = false },
			"Weight -1":              func(c *membership.Config) { c.Weight = -1 },
			"Weight 70000":           func(c *membership.Config) { c.Weight = 70000 },
			"MeshLimit -1":           func(c *membership.Config) { c.MeshLimit = -1 },
			"zone":                   func(c *membership.Config) { c.Zone = strings.Repeat("z", 300) },
			"set Eviction.Lease":     func(c *membership.Config) { c.Eviction.Side = membership.LeaseStays },
			"0 bytes, want 32":       func(c *membership.Config) { c.Operators = make([]ed25519.PublicKey, 1) },
			"matches no public key":  func(c *membership.Config) { c.Sign = make(ed25519.PrivateKey, 64) },
			"requires Sign":          func(c *membership.Config) { c.Operators, c.Eviction.After = []ed25519.PublicKey{make([]byte, 32)}, 1 },
			"Profile 9":              func(c *membership.Config) { c.Profile = 9 },
			"metadata of":            func(c *membership.Config) { c.Meta = map[string]string{"a": strings.Repeat("b", 2000)} },
			"address already in use": func(c *membership.Config) { c.Addr = "h:1" },
			syscall.ENOTDIR.Error():  func(c *membership.Config) { c.Dir = belowFile(t) },
		} {
			c := good
			change(&c)
			ofOthers := strings.Contains(want, "already in use") || want == syscall.ENOTDIR.Error() // errors of the environment are not ErrConfig
			n, err := membership.Start(w.Context(), c)
			if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, membership.ErrConfig) == ofOthers {
				t.Errorf("got %v, want an error that contains %q and wraps ErrConfig only for an invalid Config", err, want)
				if err == nil {
					w.ok("close", n.Close())
				}
			} else if strings.Count(err.Error(), "invalid configuration") > 1 {
				t.Errorf("%q repeats itself", err)
			}
		}
		n, err := membership.Start(w.Context(), good)
		w.ok("start", err)
		m := n.Members()
		if len(m) != 1 || m[0].Weight != 3 || m[0].Addr != "h:2" || m[0].Status != membership.StatusAlive || !n.Alone() || n.RingName() != "" {
			t.Errorf("a standalone node has the members %+v", m)
		}
		w.ok("close", n.Close())
	})
}

// Every layer of a node must accept the same maximum ID length.
func TestNodeWithLongestIDJoins(t *testing.T) {
	long := strings.Repeat("x", 255)
	longest := clustertest.Config{Node: func(c *membership.Config) {
		if c.Dir = ""; c.ID == "x" {
			c.ID = long
		}
	}}
	bubble(t, longest, 2, func(w *world) {
		x := w.Add("x")
		w.ok("meet", x.Meet(w.Context(), "n1:7022"))
		elapse(5 * time.Second)
		if m, ok := w.Node("n2").Member(long); !ok || m.Status != membership.StatusAlive {
			t.Errorf("n2 has it as %q", m.Status)
		}
	})
}

// An invalid batch of changes is rejected before any of it is applied, even if it comes
// from a remote operator. Removing the settings entry would change every member's ring.
func TestInvalidChangesAreRejectedAtomically(t *testing.T) {
	type nodes = []membership.Node
	tests := map[string]membership.Changes{
		"no id":               {Insert: nodes{{Addr: "x:1"}}},
		"an id of no node":    {Insert: nodes{{ID: "$x", Addr: "x:1"}}},
		"the settings":        {Remove: []string{"$cfg"}},
		"a long id":           {Update: nodes{{ID: strings.Repeat("x", 256), Addr: "x:1"}}},
		"no address":          {Insert: nodes{{ID: "x"}}},
		"no address to weigh": {Update: nodes{{ID: "x", Weight: 2}}},
		"no port":             {Insert: nodes{{ID: "x", Addr: "x"}}},
		"no host":             {Insert: nodes{{ID: "x", Addr: ":1"}}},
		"a long zone":         {Insert: nodes{{ID: "x", Addr: "x:1", Zone: strings.Repeat("z", 256)}}},
		"one id twice":        {Insert: nodes{{ID: "x", Addr: "x:1"}, {ID: "x", Addr: "y:1"}}},
		"in and out":          {Insert: nodes{{ID: "x", Addr: "x:1"}}, Remove: []string{"x"}},
	}
	layout := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir, c.Layout.Rule = "", hashring.Clusterluck
	}}
	bubble(t, layout, 2, func(w *world) {
		n1 := w.Node("n1")
		before := n1.Clock()
		o := membership.Operator{Kernel: w.Node("n2").Kernel(), Node: "n1"}
		for name, x := range tests {
			x.Insert = append(nodes{{ID: "good", Addr: "good:1"}}, x.Insert...)
			if err := o.Apply(w.Context(), x); !errors.Is(err, membership.ErrConfig) {
				t.Errorf("%s: %v, want ErrConfig", name, err)
			}
		}
		if after := n1.Clock(); !after.Equal(before) || n1.State().Layout != fmt.Sprint(hashring.Clusterluck) {
			t.Errorf("the ring has %s now, and the layout %s", ids(n1), n1.State().Layout)
		}
	})
}

// The weight of a node must not depend on which member inserts it.
func TestInsertedNodesHaveTheDefaultWeight(t *testing.T) {
	heavy := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Weight = "", 10 }}
	bubble(t, heavy, 2, func(w *world) {
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("x", 0)))
		if got := weight(w.Node("n1"), "x"); got != membership.DefaultWeight {
			t.Errorf("x weighs %d, want %d", got, membership.DefaultWeight)
		}
	})
}

// The default weight is a setting of the ring. A node that joins with a different default
// does not change it, and gets the ring's.
func TestDefaultWeightIsRingSetting(t *testing.T) {
	layout := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir, c.Layout.Weight = "", map[string]int{"n1": 4, "n2": 7}[c.ID]
	}}
	bubble(t, layout, 0, func(w *world) {
		w.Add("n1")
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("x", 0)))
		w.Add("n2")
		w.meet("n2", "n1")
		w.ok("insert", w.Node("n2").Insert(w.Context(), node("y", 0)))
		w.WaitAgree()
		for id, want := range map[string]int{"n1": 4, "n2": 4, "x": 4, "y": 4} {
			if got := weight(w.Node("n1"), id); got != want {
				t.Errorf("%s weighs %d, want %d", id, got, want)
			}
		}
	})
}

// No member could build a ring that exceeds the point limit. All would keep using the
// previous ring, in which new members own no keys.
func TestChangesBeyondPointLimitAreRejected(t *testing.T) {
	dense := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Weight, c.Layout.Points = "", 1, 1<<16 }}
	bubble(t, dense, 2, func(w *world) {
		n1, most := w.Node("n1"), hashring.MaxPoints>>16
		if err := n1.Insert(w.Context(), node("x", most-1)); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("insert beyond the limit: %v", err)
		}
		if err := n1.Update(w.Context(), membership.Node{ID: "n2", Weight: most}); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("update beyond the limit: %v", err)
		}
		w.ok("insert up to the limit", n1.Insert(w.Context(), node("x", most-2)))
		w.ok("make the ring sparse", n1.Configure(w.Context(), membership.Settings{Layout: membership.Layout{Points: 1}}))
		w.ok("update", n1.Update(w.Context(), membership.Node{ID: "n2", Weight: most}))
		if err := n1.Configure(w.Context(), membership.Settings{Layout: membership.Layout{Points: 1 << 16}}); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("more points than the limit: %v", err)
		}
	})
}

// The point limit also applies to a standalone node.
func TestStandaloneNodeEnforcesPointLimit(t *testing.T) {
	const most = hashring.MaxPoints >> 16
	heavy := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir, c.Weight, c.Layout.Points = "", 5, 1<<16
		if c.ID == "n2" {
			c.Weight, c.Layout.Points = most+1, 1
		}
	}}
	bubble(t, heavy, 0, func(w *world) {
		n1, n2 := w.Add("n1"), w.Add("n2")
		if err := n1.Insert(w.Context(), node("x", most-4)); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("insert beyond the limit: %v", err)
		}
		if err := n2.Configure(w.Context(), membership.Settings{Layout: membership.Layout{Points: 1 << 16}}); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("more points than the limit: %v", err)
		}
		w.ok("insert up to the limit", n1.Insert(w.Context(), node("x", most-5)))
	})
}
