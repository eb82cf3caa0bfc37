package membership_test

import (
	"crypto/ed25519"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/codec"
	"github.com/clusterluck/clusterluck/membership/internal/snapshot"
)

// The files in testdata/format1 were written by commit e74b9cd. Never regenerate
// them: a new format gets a new directory.
//
// Each directory is the state of n1 after these steps: n1 to n4 form a ring, n1
// changes the settings, n2 changes the weight of n3, n1 removes n4, switches to
// the second cookie and inserts n5, which never starts. The ring in "signed" has
// an operator key.
func TestFormat1StateOpens(t *testing.T) {
	clocks := map[string]string{
		"plain":  "{2aa080c5-d266-4f53-9f00-6e5b963ff918:4 7b39de44-b912-4e21-b5d9-ba92d5aa9f74:5 8e12f186-a523-47ee-9a00-41749d268d65:3 bcdaafa1-f416-479b-bbfb-9fdb5f2ef716:3}",
		"signed": "{24ef4156-bfa7-440c-a50c-6ac8499b783a:3 71500bbf-cfd0-40e2-8599-941ee527da04:3 824fc6d9-2b9d-4231-8453-2762d15efe90:4 ff9638fd-08a7-47e6-8f9f-fb9bdb9caf05:5}",
	}
	for name, clock := range clocks {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS("testdata/format1/"+name)); err != nil {
				t.Fatal(err)
			}
			config := clustertest.Config{Node: func(c *membership.Config) {
				c.Dir, c.Ring, c.Insecure = dir, "", false
				c.Cookie = "clk1-3md22w3c52lxsvf3pwqfxnjp2viliabadezgl2gbx7gojttwnvha"
				c.AcceptCookies = []string{"clk1-ci4nzfoigg53zp3rf2cjlcvwcwc5zqd2ldwcinudyav6qfjuea7a"}
				c.Meta = map[string]string{"role": "role-n1"} // a node's own metadata comes from its Config
				if name == "signed" {
					key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
					c.Operators = []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}
				}
			}}
			bubble(t, config, 0, func(w *world) {
				elapse(time.Minute) // the fixture's last timestamp must be in the past
				n := w.Add("n1")    // no peer runs, so the directory is the only source
				if got := n.Clock().String(); got != clock {
					w.Errorf("clock %s, want %s", got, clock)
				}
				checkFormat1Ring(w, n)
				checkFormat1Members(w, n)
			})
		})
	}
}

func checkFormat1Ring(w *world, n *membership.Cluster) {
	if got := n.RingName(); got != "orders" {
		w.Errorf("ring name %q, want orders", got)
	}
	settings := membership.Settings{
		Layout:    membership.Layout{Rule: hashring.Clusterluck, Points: 5, Copies: 3, Weight: 6},
		Conflicts: membership.RemoveWins,
	}
	if got := n.Settings(); got != settings {
		w.Errorf("settings %+v, want %+v", got, settings)
	}
	if got, want := fmt.Sprintf("%x", n.Ring().Fingerprint()), "4f3838a7ba5deb26b379077fc79022c0"; got != want {
		w.Errorf("fingerprint %s, want %s", got, want)
	}
}

func checkFormat1Members(w *world, n *membership.Cluster) {
	var got []string
	for _, m := range n.Members() {
		got = append(got, fmt.Sprintln("member", m.ID, m.Addr, m.Weight, m.Status, m.Zone, m.Meta))
	}
	for i := range 5 {
		x := n.Why(name(i))
		for _, op := range x.Operations {
			got = append(got, fmt.Sprintln(x.ID, op.Reason, "by", op.By, op.Time.UTC().Format(time.RFC3339Nano), op.Weight, x.Present))
		}
	}
	cookies, err := n.Cookies(w.Context())
	w.ok("cookies", err)
	for _, c := range cookies {
		got = append(got, fmt.Sprintln("cookie", c.ID, c.Phase))
	}
	const want = `member n1 n1:7022 1 alive zone-n1 map[role:role-n1]
member n2 n2:7022 2 alive zone-n2 map[role:role-n2]
member n3 n3:7022 7 alive zone-n3 map[role:role-n3]
member n5 n5:7022 6 unheard zone-n5 map[]
n1 met by n1 2000-01-01T00:00:00Z 1 true
n2 met by n2 2000-01-01T00:00:00Z 2 true
n3 updated by n2 2000-01-01T00:00:11.001Z 7 true
n4 removed by n1 2000-01-01T00:00:16.001Z 0 false
n5 inserted by n1 2000-01-01T00:00:26.001Z 6 true
cookie d4952c10f03f05b4 accepted
cookie f088850a401fac92 used
`
	if got := strings.Join(got, ""); got != want {
		w.Errorf("got\n%swant\n%s", got, want)
	}
}

// Commit 492949d has written testdata/arrival. Never regenerate it. It has the states of n1, and of n2, which has
// found n1 as its seed. n3 has done the same, and then all have stopped.
func TestStateWithAnArrivalOpens(t *testing.T) {
	for id, want := range map[string]admission.Arrival{"n1": admission.AsSeed, "n2": admission.BySearch} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS("testdata/arrival/"+id)); err != nil {
			t.Fatal(err)
		}
		files, found, err := snapshot.Open(dir, snapshot.OS{})
		if err != nil {
			t.Fatal(err)
		}
		files.Close()
		if state, err := codec.UnmarshalState(found.State); err != nil || state.Past.Arrival != want {
			t.Errorf("%s: got the arrival %d and error %v, want %d", id, state.Past.Arrival, err, want)
		}

		bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Ring = dir, "" }}, 0, func(w *world) {
			elapse(time.Minute) // the fixture's last timestamp must be in the past
			n := w.Add(id)
			got := fmt.Sprintf("%s: %s, digest %x", n.RingName(), ids(n), n.State().Digest)
			if want := "orders: n1 n2 n3, digest 5b5daa061071c9f6"; got != want {
				w.Errorf("%s: got %s, want %s", id, got, want)
			}
		})
	}
}
