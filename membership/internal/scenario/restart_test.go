package scenario_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A node that had saved only the earlier process of a member would take the later one for a possible
// duplicate. Each of the two would then wait half a probe interval for the other's dial.
func TestRestartAfterThatOfAMemberDelaysNoCall(t *testing.T) {
	bubble(t, clustertest.Config{}, 2, func(w *world) {
		elapse(10 * time.Second)
		w.Restart("n1")
		elapse(10 * time.Second)
		n2 := w.Restart("n2")

		began := time.Now()
		_, err := genserver.Call[string](w.Context(), n2.Kernel(), "id@n1", "id", struct{}{})
		if took := time.Since(began); err != nil || took > 250*time.Millisecond {
			w.Errorf("the call took %v, and ended with %v", took, err)
		}
	}, serveID)
}

// The only seed leaves, and restarts after the other member has stopped.
func TestSeedThatLeftLogsWhyItStaysUnready(t *testing.T) {
	const warning = "no seed or member has admitted it again"
	observed(t, 2, func(c *membership.Config) { c.Join = []string{"n1:7022"} }, func(w *world, a *audience) {
		w.leave("n1")
		elapse(2 * time.Second)
		w.Kill("n2")
		w.Restart("n1")
		warnings := &a.latest["n1"].warnings
		elapse(90 * time.Second)
		if got := warnings.count(warning); got != 0 {
			w.Errorf("got %d warnings while a member could still dial it", got)
		}

		elapse(5 * time.Minute)
		if got := warnings.count(warning); got != 1 {
			w.Errorf("got %d warnings, want 1", got)
		}
	})
}

// The only seed was removed, and learns that from a member after a restart without its disk.
func TestRemovedSeedLeadsANewClientToTheCluster(t *testing.T) {
	config := func(c *membership.Config) {
		seededByN1(c)
		c.Discover = nil // which would give a client the addresses of all nodes
	}
	observed(t, 3, config, func(w *world, a *audience) {
		w.Kill("n1")
		w.ok("remove", w.Node("n2").Remove(w.Context(), "n1"))
		w.Restart("n1")
		elapse(settlesIn)
		if got := a.latest["n1"].warnings.count("staying standalone"); got != 1 {
			w.Errorf("the seed has logged its removal %d times, want once", got)
		}

		client := w.AddClient("web")
		elapse(5 * time.Second)
		if got := ids(client); got != "n2 n3" {
			w.Errorf("the client has the ring [%s], want [n2 n3]", got)
		}
	})
}

// Both seeds leave, and restart together. The second joins the first, which goes away before a member has dialed it.
// The second cannot tell that from a move to another cluster, so it must stay separate, and the members must report that.
func TestSeedThatMayHaveMovedIsReported(t *testing.T) {
	config := func(c *membership.Config) { c.Join = []string{"n1:7022", "n2:7022"} }
	observed(t, 4, config, func(w *world, a *audience) {
		for _, id := range []string{"n1", "n2"} {
			w.leave(id)
			w.ok("close", w.Node(id).Close())
		}

		// The partition only keeps the members from dialing n1 in time.
		w.Partition("n3", "n4")
		w.Restart("n1")
		elapse(time.Second)
		w.Restart("n2")
		elapse(5 * time.Second)
		w.wantRing("n1 n2", "n1", "n2")
		w.leave("n1")
		w.ok("close", w.Node("n1").Close())
		w.Heal()

		elapse(5 * time.Minute)
		w.wantRing("n3 n4", "n3", "n4")
		for _, id := range []string{"n2", "n3", "n4"} {
			if !a.latest[id].reportsSeparation() {
				w.Errorf("%s does not report the separate cluster", id)
			}
		}

		w.meet("n2", "n3")
		elapse(5 * time.Minute)
		w.wantRing("n2 n3 n4", "n2", "n3", "n4")
		for _, id := range []string{"n2", "n3", "n4"} {
			if a.latest[id].reportsSeparation() {
				w.Errorf("%s reports a separate cluster after the merge", id)
			}
		}
	})
}

// n1 learns of the restart from n3, before its own dial has succeeded. Its last refusal is only moments old.
func TestCallToAMemberThatHasJustReturnedDials(t *testing.T) {
	seededByN3 := func(c *membership.Config) { c.Dir, c.Join = "", []string{"n3:7022"} }
	bubble(t, clustertest.Config{Node: seededByN3}, 3, func(w *world) {
		n1 := w.Node("n1")
		slow := transporttest.Faults{DelayMin: 5 * time.Millisecond, DelayMax: 5 * time.Millisecond}
		w.Network().Set("n1", "n2", slow)
		w.Network().Set("n2", "n1", slow)
		call := func() error {
			_, err := genserver.Call[string](w.Context(), n1.Kernel(), "id@n2", "id", struct{}{})
			return err
		}

		w.Node("n2").Close()
		elapse(time.Second)
		if call() == nil {
			w.Fatal("a call to the stopped member succeeded")
		}
		result := make(chan error, 1)
		go func() {
			for {
				updated := n1.Updated()
				if m, _ := n1.Member("n2"); m.Status == membership.StatusAlive {
					result <- call()
					return
				}
				<-updated
			}
		}()
		w.Restart("n2")
		w.ok("call", <-result)
	}, serveID)
}
