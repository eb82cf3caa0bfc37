package membership_test

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

func forgetting(c *membership.Config) {
	c.ForgetAfter, c.Eviction = 5*time.Second, membership.Eviction{After: 5 * time.Second, Readmit: true}
}

// Every node of a Deployment is replaced several times, by leaving or by crashing.
func TestDeploymentForgetsItsPods(t *testing.T) {
	config := clustertest.Config{Node: func(c *membership.Config) {
		if noDisk(c); !c.Client {
			forgetting(c)
		}
	}}
	bubble(t, config, 3, func(w *world) {
		client := w.AddClient("web")
		before := w.Node("n1").State().IDs
		pods := []string{"n1", "n2", "n3"}
		for i := range 9 {
			pod := fmt.Sprint("pod", i)
			w.Add(pod)
			w.meet(pod, pods[2])
			if i%2 == 0 {
				w.depart(pods[0])
			}
			w.Kill(pods[0])
			pods = append(pods[1:], pod)
			elapse(20 * time.Second)
		}
		elapse(time.Minute)
		w.wantRing("pod6 pod7 pod8", pods...)
		for _, n := range []*membership.Cluster{w.Node("pod6"), w.Node("pod8"), client} {
			s := n.State()
			if why := n.Why("n1"); s.IDs != before || len(why.Operations) > 0 || why.Status != membership.StatusUnheard {
				w.Errorf("%s has %d IDs, want %d, and explains n1 as %+v", s.ID, s.IDs, before, why)
			}
			for _, p := range n.Kernel().Peers() {
				if !slices.Contains(pods, p.ID) && p.ID != client.ID() {
					w.Errorf("the kernel of %s still knows %s", s.ID, p.ID)
				}
			}
		}
	})
}

func TestStateReportsCollectionBlockers(t *testing.T) {
	config := clustertest.Config{Node: func(c *membership.Config) { c.ForgetAfter = time.Second }}
	bubble(t, config, 3, func(w *world) {
		w.Kill("n2")
		w.depart("n3")
		elapse(30 * time.Second)
		if s := w.Node("n1").State(); s.CollectionBlockers != 1 || s.Collections != 0 {
			w.Errorf("with a member down: %+v", s)
		}
		w.Restart("n2")
		elapse(30 * time.Second)
		if s := w.Node("n1").State(); s.CollectionBlockers != 0 || s.Collections != 1 {
			w.Errorf("after its return: %+v", s)
		}
	})
}

func TestInvalidForgetAfter(t *testing.T) {
	for _, c := range []membership.Config{
		{ForgetAfter: -time.Second},
		{ForgetAfter: time.Hour, Operators: []ed25519.PublicKey{make([]byte, ed25519.PublicKeySize)}},
	} {
		c.ID, c.Addr, c.Insecure = "a", "127.0.0.1:0", true
		if _, err := membership.Start(t.Context(), c); !errors.Is(err, membership.ErrConfig) {
			t.Errorf("ForgetAfter %v with %d operators: got %v, want ErrConfig", c.ForgetAfter, len(c.Operators), err)
		}
	}
}

// Never regenerate testdata/format2. It is the state of n1 after these steps: n1 to n5 form a
// ring, n1 removes n3, and n4 and n5 leave and are forgotten one after the other.
func TestFormat2StateOpens(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/format2")); err != nil {
		t.Fatal(err)
	}
	bubble(t, clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Ring = dir, "" }}, 0, func(w *world) {
		elapse(2 * time.Minute) // the fixture's last timestamp must be in the past
		n := w.Add("n1")
		s := n.State()
		got := fmt.Sprintf("%s; %d IDs, %d collections, digest %x; n3 %s", ids(n), s.IDs, s.Collections, s.Digest, n.Why("n3").Operations[0].Reason)
		if want := "n1 n2; 5 IDs, 2 collections, digest 683df31a1c1bb866; n3 removed"; got != want {
			w.Errorf("got %s, want %s", got, want)
		}
	})
	if file, err := os.ReadFile(dir + "/state.a"); err != nil || file[11] != 2 {
		t.Errorf("the state was not saved as version 2, which older releases refuse: %v", err)
	}
}

func (w *world) depart(id string) {
	w.Helper()
	_, err := w.Node(id).Leave(w.Context())
	w.ok(id+" leaves", err)
}
