package membership_test

import (
	"crypto/ed25519"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
)

// withOperator runs a test on three nodes that trust one operator key, with which only n1
// can sign. A node added as "evil" has the cookie but checks no signatures.
func withOperator(t *testing.T, test func(w *world)) {
	seed := make([]byte, ed25519.SeedSize)
	key := ed25519.NewKeyFromSeed(seed)
	node := func(c *membership.Config) {
		c.Cookie = cookie
		if c.ID != "evil" {
			c.Operators = []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}
		}
		if c.ID == "n1" {
			c.Sign = key
		}
	}
	bubble(t, clustertest.Config{Node: node}, 3, test)
}

// Settings need an operator's signature, including the initial settings of a ring.
func TestFoundingRingRequiresOperatorKey(t *testing.T) {
	withOperator(t, func(w *world) {
		w.Add("n4")
		w.Add("n5")
		if err := w.Node("n4").Meet(w.Context(), "n5:7022"); err == nil {
			t.Error("two nodes without a key are in a ring")
		}
		w.meet("n4", "n1")
		w.meet("n5", "n4")
		w.wantRing("n1 n2 n3 n4 n5", "n1", "n4", "n5")
		for _, c := range w.Nodes() {
			if told := events(c, membership.Unsigned); len(told) > 0 {
				t.Errorf("%s emitted %v", c.ID(), told)
			}
		}
	})
}

func TestChangingOtherMembersRequiresOperatorKey(t *testing.T) {
	withOperator(t, func(w *world) {
		n1, n2, n3 := w.Node("n1"), w.Node("n2"), w.Node("n3")
		ctx := w.Context()
		for what, err := range map[string]error{
			"remove": n2.Remove(ctx, "n3"), "insert": n2.Insert(ctx, node("x", 0)), "update": n2.Update(ctx, node("n3", 9)),
		} {
			if !errors.Is(err, membership.ErrUnsigned) {
				t.Errorf("%s of another member without a key returned %v, want ErrUnsigned", what, err)
			}
		}
		w.ok("update oneself", n2.Update(ctx, node("n2", 5)))
		w.ok("insert", n1.Insert(ctx, node("x", 0)))
		w.wantRing("n1 n2 n3 x", "n1", "n2", "n3")
		w.ok("remove", n1.Remove(ctx, "x", "n3"))
		w.wantRing("n1 n2", "n1", "n2")
		if !n3.Alone() {
			t.Error("n3 does not believe the operator that it is out")
		}
		w.meet("n3", "n2")
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		_, err := n3.Leave(ctx)
		w.ok("leave", err)
		w.wantRing("n1 n2", "n1", "n2")
	})
}

// Anyone who has the cookie can connect as a node or as an admin. A node that holds the key
// must not sign such remote requests.
func TestNodeDoesNotSignRemoteRequests(t *testing.T) {
	withOperator(t, func(w *world) {
		n1, n2, ctx := w.Node("n1"), w.Node("n2"), w.Context()
		insert := membership.Changes{Insert: []membership.Node{node("x", 0)}}
		for _, o := range []membership.Operator{
			{Kernel: n2.Kernel(), Node: "n1"}, operator(w.T, w.Network(), transport.RoleAdmin, n1),
		} {
			for what, err := range map[string]error{
				"apply": o.Apply(ctx, insert), "commit": o.Commit(ctx, insert, n1.State()),
				"configure": o.Configure(ctx, membership.Settings{Layout: membership.Layout{Copies: 2}}),
				"rotate":    o.RotateCookie(ctx, "0123456789abcdef", membership.CookieAccepted),
			} {
				if !errors.Is(err, membership.ErrUnsigned) {
					t.Errorf("a remote %s returned %v, want ErrUnsigned", what, err)
				}
			}
			if _, err := o.State(ctx); err != nil {
				t.Errorf("the state of the node: %v", err)
			}
		}
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		w.ok("apply from the same process", membership.Operator{Kernel: n1.Kernel(), Node: "n1"}.Apply(ctx, insert))
		w.wantRing("n1 n2 n3 x", "n1", "n2", "n3")
	})
}

// The cookie lets a node join the ring, but not change other members.
func TestUnsignedChangesAreIgnored(t *testing.T) {
	withOperator(t, func(w *world) {
		evil := w.Add("evil")
		w.meet("evil", "n2")
		w.wantRing("evil n1 n2 n3", "n1", "n2", "n3", "evil")
		w.ok("insert", evil.Insert(w.Context(), node("x", 0)))
		w.ok("update", evil.Update(w.Context(), node("n2", 9)))
		w.ok("remove", evil.Remove(w.Context(), "n3"))
		elapse(time.Minute)
		for _, id := range []string{"n1", "n2", "n3"} {
			c := w.Node(id)
			if got := ids(c); got != "evil n1 n2 n3" || weight(c, "n2") != 3 {
				t.Errorf("the ring of %s is %q, with a weight of %d", id, got, weight(c, "n2"))
			}
			var told []string
			for _, e := range events(c, membership.Unsigned) {
				told = append(told, e.Node+" "+e.Reason+" by "+e.By)
			}
			if got := strings.Join(told, ", "); len(told) != 3 || !strings.Contains(got, "n3 removed by evil") {
				t.Errorf("%s emitted: %s", id, got)
			}
		}
	})
}

// A saved state may predate the operator keys, or may have been edited. Its unsigned
// changes are ignored.
func TestSignaturesAreVerifiedOnLoad(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	var operators []ed25519.PublicKey
	config := clustertest.Config{Node: func(c *membership.Config) { c.Operators = operators }}
	bubble(t, config, 1, func(w *world) {
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("x", 0)))
		elapse(time.Minute)
		w.Restart("n1")
		w.wantRing("n1 x", "n1")
		operators = []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}
		w.Restart("n1")
		w.wantRing("n1", "n1")
		if told := events(w.Node("n1"), membership.Unsigned); len(told) != 2 || told[0].Node+told[1].Node != "$cfgx" {
			t.Errorf("got the Unsigned events %v", told)
		}
	})
}
