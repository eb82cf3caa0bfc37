package scenario_test

import (
	"log"
	"log/slog"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

// observed runs a test on a ring of n observed nodes.
func observed(t *testing.T, n int, adjust func(*membership.Config), test func(*world, *audience)) {
	a := newAudience(t)
	config := clustertest.Config{Node: func(c *membership.Config) {
		adjust(c)
		a.configure(c)
	}}
	bubble(t, config, n, func(w *world) { test(w, a) }, a.serve)
}

func TestHealthyRolloutLogsNoWarning(t *testing.T) {
	observed(t, 3, func(c *membership.Config) { c.Join = []string{"n1:7022"} }, func(w *world, a *audience) {
		a.observe(w.AddClient("web"))
		for step, id := range []string{"n1", "n2", "n3", "n1", "n2", "n3"} {
			if step >= 3 {
				w.leave(id)
			}
			w.ok("close", w.Node(id).Close())
			elapse(2 * time.Second)
			w.Restart(id)
			elapse(settlesIn)
			for _, o := range a.running() {
				w.ok("cast", o.cast(id, 0, time.Second))
			}
			elapse(time.Second)
		}
		for _, o := range a.runs {
			if o.warnings.count("\n") > 0 || o.missing() > 0 {
				o.errorf("it lost %d casts, and logged %q", o.missing(), o.warnings.text.String())
			}
		}
	})
}

// The events include a conflict, a relay and a change of metadata.
func TestEachEventIsLoggedOnce(t *testing.T) {
	var own, separate lockedText
	debug := &slog.HandlerOptions{Level: slog.LevelDebug}
	ownHandler := slog.NewTextHandler(&own, debug)
	config := clustertest.Config{Node: func(c *membership.Config) {
		if c.ID == "n1" {
			c.Logger = slog.New(ownHandler)
		}
	}}
	bubble(t, config, 3, func(w *world) {
		n1 := w.Node("n1")
		go service.LogEvents(w.Context(), n1, slog.New(slog.NewTextHandler(&separate, debug)))
		go service.LogEvents(w.Context(), n1, n1.Logger())
		go service.LogEvents(w.Context(), n1, slog.New(ownHandler))
		w.Partition("n1")
		elapse(time.Minute)
		for i, id := range []string{"n1", "n2"} {
			w.ok("update", w.Node(id).Update(w.Context(), membership.Node{ID: "n3", Weight: 5 + i}))
		}
		w.Heal()
		w.WaitAgree()
		w.ok("register", w.Node("n2").Pool(worker).Register(w.Context()))
		w.Network().Cut("n1", "n2")
		elapse(time.Minute)
		sibling.Of(n1).ReportDiscarded("cart", 2, "a test")

		for _, kind := range []membership.EventKind{
			membership.Entered, membership.Down, membership.Conflict, membership.Reweighted, membership.Changed, membership.Relayed, membership.Discarded,
		} {
			want, line := len(events(n1, kind)), "event="+string(kind)
			if want == 0 || own.count(line) != want || separate.count(line) != want {
				w.Errorf("%d events of the kind %s have %d lines in the node's log, and %d in the other", want, kind, own.count(line), separate.count(line))
			}
		}
	})
}

func TestSeedOfAnotherRingIsAWarning(t *testing.T) {
	ownRing := func(c *membership.Config) {
		seededByN1(c)
		c.Ring = "ring of " + c.ID
	}
	observed(t, 1, ownRing, func(w *world, a *audience) {
		w.Add("n2")
		elapse(10 * time.Minute)
		if n := a.latest["n2"].warnings.count("another ring"); n < 1 || n > 10 {
			w.Errorf("got %d warnings in ten minutes, want 1 to 10", n)
		}
	})
}

func TestAddressAsRingNameIsAWarning(t *testing.T) {
	for name, want := range map[string]int{"10.0.0.1:7022": 1, "db:7022": 1, "orders": 0, "orders:eu": 0} {
		observed(t, 1, noDisk, func(w *world, a *audience) {
			w.ok("join", w.Node("n1").Join(w.Context(), name))
			if got := a.latest["n1"].warnings.count("looks like an address"); got != want {
				w.Errorf("Join(%q) logged %d warnings, want %d", name, got, want)
			}
		})
	}
}

func TestPanicInOnEventReachesTheDefaultLog(t *testing.T) {
	var text lockedText
	defer log.SetFlags(log.Flags()) // SetDefault redirects package log too
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&text, nil)))

	config := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir, c.OnEvent = "", func(transport.Event) { panic("faulty hook") }
	}}
	bubble(t, config, 3, func(w *world) {
		if panics, lines := text.count("faulty hook"), text.count("\n"); panics != 3 || lines != 3 {
			w.Errorf("the log has %d panics in %d lines, want only one from each node", panics, lines)
		}
	})
}

// separateWarning is part of the warning of a node whose ring only an explicit meeting can join with its seed's.
const separateWarning = "remain separate"

// A removed node loses its disk, and a command makes it found a ring before it reaches its seed.
func TestSeedThatRemovedTheNodeOfAnotherClusterIsAWarning(t *testing.T) {
	observed(t, 3, seededByN1, func(w *world, a *audience) {
		w.Kill("n2")
		w.ok("remove", w.Node("n1").Remove(w.Context(), "n2"))
		w.Wipe("n2")
		w.Partition("n2")
		w.Restart("n2")
		n2 := a.latest["n2"]
		w.ok("update", n2.Update(w.Context(), membership.Node{ID: "n4", Addr: "n4:7022"}))
		w.Heal()

		elapse(50 * time.Second)
		if n := n2.warnings.count(separateWarning); n != 0 {
			w.Errorf("got %d warnings within the first minute, want 0", n)
		}
		elapse(settlesIn - 50*time.Second)
		if n := n2.warnings.count(separateWarning); n < 1 || n > 2 {
			w.Errorf("got %d warnings after %v, want 1 or 2", n, settlesIn)
		}
	})
}

func TestNodeThatReachesNoSeedWarnsOnce(t *testing.T) {
	for seed, want := range map[string]int{"n1:7022": 0, "gone:7022": 1} {
		seeded := func(c *membership.Config) {
			if c.ID == "n2" {
				c.Join = []string{seed}
			}
		}
		observed(t, 1, seeded, func(w *world, a *audience) {
			w.Add("n2")
			warnings := &a.latest["n2"].warnings
			elapse(90 * time.Second)
			if got := warnings.count("has not joined"); got != 0 {
				w.Errorf("seed %s: got %d warnings while it could still be starting", seed, got)
			}

			elapse(5 * time.Minute)
			if got := warnings.count("has not joined"); got != want {
				w.Errorf("seed %s: got %d warnings, want %d", seed, got, want)
			}
		})
	}
}
