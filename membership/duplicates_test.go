package membership_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/longwork"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// In the JavaScript library, the ring points of one ID would map to two addresses.
func TestDuplicateNodeIDIsRejected(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a, b := start(t, network, "a"), start(t, network, "b", "a:7022")
		defer a.Close()
		defer b.Close()
		time.Sleep(5 * time.Second)

		dup, err := membership.Start(t.Context(), membership.Config{
			ID: "b", Addr: "elsewhere:7022", Cookie: cookie, Network: network.Host("elsewhere"),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer dup.Close()
		if err := dup.Meet(t.Context(), "a:7022"); err == nil || !strings.Contains(err.Error(), `another process is node "b"`) {
			t.Errorf("a second b meets a: %v", err)
		}
		if err := dup.Meet(t.Context(), "b:7022"); err == nil {
			t.Error("b meets itself")
		}
		time.Sleep(5 * time.Second)
		if told := events(dup, membership.Clash); len(told) != 1 || !dup.Alone() {
			t.Errorf("the duplicate emitted %d Clash events; standalone: %t", len(told), dup.Alone())
		}
		if m, _ := a.Member("b"); m.Addr != "b:7022" || m.Status != membership.StatusAlive {
			t.Errorf("a lists b as %+v", m)
		}
	})
}

// The seed of a duplicate may be the very node whose ID it has, for example if both were
// started with the same configuration.
func TestDuplicateThatDialsOriginalReportsClash(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := start(t, network, "a")
		defer a.Close()
		dup, err := membership.Start(t.Context(), membership.Config{
			ID: "a", Addr: "elsewhere:7022", Cookie: cookie, Network: network.Host("elsewhere"), Join: []string{"a:7022"},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer dup.Close()
		time.Sleep(5 * time.Second)
		if told := events(dup, membership.Clash); len(told) != 1 {
			t.Errorf("the duplicate emitted %d Clash events, want 1", len(told))
		}
	})
}

// twinOf starts a second process with the ID of a member, on the host "twin".
func (w *world) twinOf(config membership.Config, adjust func(*membership.Config)) *membership.Cluster {
	w.Helper()
	config.Addr, config.Network, config.Dir, config.Join = "twin:7022", w.Network().Host("twin"), "", nil
	adjust(&config)
	twin, err := membership.Start(w.Context(), config)
	w.ok("start the twin", err)
	w.Cleanup(func() { twin.Close() })
	return twin
}

// withOriginal runs a test on a cluster of n, and passes it the configuration of n2.
func withOriginal(t *testing.T, n int, adjust func(*membership.Config), test func(w *world, original membership.Config)) {
	var original membership.Config
	config := clustertest.Config{Node: func(c *membership.Config) {
		adjust(c)
		if c.ID == "n2" {
			original = *c
		}
	}}
	bubble(t, config, n, func(w *world) {
		elapse(time.Minute) // the links that were opened on demand close
		test(w, original)
	})
}

// unlinked returns a member that has no link to n2, or n1 in a full mesh.
func (w *world) unlinked() *membership.Cluster {
	for _, c := range w.Nodes() {
		if p, _ := c.Kernel().Peer("n2"); !p.Connected && c.ID() != "n2" {
			return c
		}
	}
	return w.Node("n1")
}

func (w *world) wantLost(twin *membership.Cluster) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), time.Second)
	defer cancel()
	for name, err := range map[string]error{"CheckRouting": twin.CheckRouting(), "WaitConverged": twin.WaitConverged(ctx)} {
		if !errors.Is(err, membership.ErrDuplicateID) {
			w.Errorf("%s of the twin returns %v, want ErrDuplicateID", name, err)
		}
	}
	if links := twin.Kernel().Stats().Links; links > 0 || len(events(twin, membership.Clash)) == 0 {
		w.Errorf("the twin has %d links, and the events %v", links, events(twin, membership.Clash))
	}
}

// wantOriginal checks that the original n2 is ready, and that it and every member reach each other.
func (w *world) wantOriginal() {
	w.Helper()
	original := w.Node("n2")
	w.ok("routing of the original", original.CheckRouting())
	for _, c := range w.Nodes() {
		if m, _ := c.Member("n2"); m.Addr != original.Addr() || m.Status != membership.StatusAlive {
			w.Errorf("%s lists n2 as %+v", c.ID(), m)
		}
		if c != original {
			w.ok("call of n2", longwork.Call(c.Kernel(), "n2", 0)) // only the original has that service
			w.ok("call from n2", w.callState("n2", c.ID()))
		}
	}
}

func TestDuplicateDisturbsNoMember(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	ways := map[string]func(w *world, original membership.Config) *membership.Cluster{
		"it dials a member": func(w *world, original membership.Config) *membership.Cluster {
			return w.twinOf(original, func(c *membership.Config) { c.Join = []string{w.unlinked().Addr()} })
		},
		"it advertises the original's address": func(w *world, original membership.Config) *membership.Cluster {
			return w.twinOf(original, func(c *membership.Config) { c.Join, c.Advertise = []string{w.unlinked().Addr()}, "n2:7022" })
		},
		"it has a copy of the original's disk": func(w *world, original membership.Config) *membership.Cluster {
			dir := filepath.Join(w.TempDir(), "copy")
			w.ok("copy", os.CopyFS(dir, os.DirFS(original.Dir)))
			return w.twinOf(original, func(c *membership.Config) { c.Dir = dir })
		},
		"members dial it too": func(w *world, original membership.Config) *membership.Cluster {
			twin := w.twinOf(original, func(c *membership.Config) { c.Join = []string{"n2:7022"} })
			for _, c := range []*membership.Cluster{w.unlinked(), w.Node("n2")} {
				if err := c.Meet(w.Context(), twin.Addr()); err == nil {
					w.Errorf("%s has met the twin", c.ID())
				}
			}
			return twin
		},
	}
	onlyN2HasDisk := func(c *membership.Config) {
		if c.ID != "n2" {
			noDisk(c)
		}
	}
	for _, n := range []int{3, 18} {
		for name, start := range ways {
			t.Run(fmt.Sprint(n, " members/", name), func(t *testing.T) {
				withOriginal(t, n, onlyN2HasDisk, func(w *world, original membership.Config) {
					load := w.openWork(time.Minute, w.Nodes()[:2])
					elapse(time.Second) // its link opens before the twin chooses a member without one
					twin := start(w, original)
					for range 4 {
						elapse(25 * time.Second)
						w.wantLost(twin)
					}
					load.Stop()
					w.wantOriginal()
					for _, c := range w.Nodes() {
						for _, e := range events(c, membership.Clash, membership.Changed, membership.Suspected) {
							w.Errorf("%s reported %+v", c.ID(), e)
						}
					}
				})
			})
		}
	}
}

// The members cannot reach the original, so they admit the twin, and are linked to it when the
// original returns.
func TestOriginalRegainsItsIDFromAnAdmittedDuplicate(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, n := range []int{3, 18} {
		for _, outage := range []time.Duration{2 * time.Second, time.Minute} {
			t.Run(fmt.Sprint(n, " members/", outage), func(t *testing.T) {
				withOriginal(t, n, noDisk, func(w *world, original membership.Config) {
					w.ok("serve", longwork.Serve(w.Node("n2").Kernel()))
					w.Network().Freeze("n2")
					twin := w.twinOf(original, func(c *membership.Config) { c.Join = []string{"n1:7022"} })
					w.ok("join of the twin", twin.WaitConverged(w.Context()))
					elapse(outage)
					w.Network().Thaw("n2")
					elapse(40 * time.Second)
					w.wantLost(twin)
					w.wantOriginal()

					// Its shutdown must not take the ID out of the ring, or report it as stopped.
					ctx, cancel := context.WithTimeout(w.Context(), 10*time.Second)
					defer cancel()
					_, _ = twin.Leave(ctx) // no member acknowledges it
					w.ok("close", twin.Close())
					elapse(10 * time.Second)
					w.wantOriginal()
				})
			})
		}
	}
}

// A replacement may start before the process that it replaces has exited.
func TestRejectedProcessTakesOverAfterTheOriginal(t *testing.T) {
	for name, seed := range map[string]string{"through a member": "n1:7022", "alone": "n2:7022"} {
		t.Run(name, func(t *testing.T) {
			withOriginal(t, 3, noDisk, func(w *world, original membership.Config) {
				twin := w.twinOf(original, func(c *membership.Config) { c.Join = []string{seed} })
				elapse(time.Minute)
				w.wantLost(twin)
				w.ok("close", w.Node("n2").Close())
				elapse(20 * time.Second)
				alone := seed == "n2:7022"
				if twin.Alone() != alone {
					w.Errorf("the replacement is standalone: %t, want %t", twin.Alone(), alone)
				}

				// Without a live seed, it has the ID but no ring.
				if err := twin.CheckRouting(); (err != nil) != alone || errors.Is(err, membership.ErrDuplicateID) {
					w.Errorf("CheckRouting returns %v", err)
				}
			})
		})
	}
}

// Both processes have the same seeds, so each dials the other.
func TestStandaloneOriginalIsNotRejectedByItsDuplicate(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		var processes []*membership.Cluster
		for _, host := range []string{"first", "second"} {
			c, err := membership.Start(t.Context(), membership.Config{
				ID: "a", Addr: host + ":7022", Cookie: cookie, Network: network.Host(host), Join: []string{"first:7022", "second:7022"},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			processes = append(processes, c)
			network.Host("second")
			elapse(time.Minute)
		}
		first, second := processes[0].CheckRouting(), processes[1].CheckRouting()
		if errors.Is(first, membership.ErrDuplicateID) || !errors.Is(second, membership.ErrDuplicateID) || len(events(processes[0], membership.Clash)) > 0 {
			t.Errorf("CheckRouting returns %v and %v, want only the second process to have lost", first, second)
		}
	})
}
