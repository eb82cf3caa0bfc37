package sim_test

import (
	"flag"
	"io"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

var from = flag.Uint64("seed", 0, "first seed of the clusters to run; with -long, 0 draws a new range")

// playStrictly executes a plan, and returns its first violation. Unlike [sim.Play], it treats a misjudged
// side as one, because several regression tests guard the way in which a node counts its side.
func playStrictly(p sim.Plan) *sim.Failure {
	r, failure := sim.Play(p, nil)
	if failure == nil && r.Stats.Misjudged > 0 {
		return &sim.Failure{Family: p.Family, Seed: p.Seed, Broke: sim.Survives, Text: "a node misjudged the size of its side"}
	}
	if failure == nil && r.Stats.Exempted > 0 {
		return &sim.Failure{Family: p.Family, Seed: p.Seed, Broke: sim.NothingLost, Text: "a command in a fork needed an exemption"}
	}
	return failure
}

// Each seed generates a cluster, operator commands and faults. Type Invariant lists the
// checked properties. The full size simulates 100,000 node-hours.
func TestInvariantsHold(t *testing.T) {
	seeds := sim.Seeds{From: *from, N: testenv.Size[uint64](25, 1000, 48_000)}
	if *from == 0 && testenv.Size(false, false, true) {
		seeds.From = sim.NewRange()
	}
	t.Logf("repeat this range with -seed %d", seeds.From)
	stats, failures := seeds.Run()
	for i, f := range failures {
		if i == 10 {
			t.Errorf("and %d more", len(failures)-i)
			break
		}
		t.Errorf("%v\n\t%s", f, f.Replay())
	}
	t.Logf("%d clusters:\n%s", stats.Runs, stats.Table())
	if seeds.From == 0 && stats.Misjudged > 0 {
		t.Errorf("in %d runs, a node left the larger side; these fixed seeds had none", stats.Misjudged)
	}
	if len(failures) == 0 {
		checkVariety(t, &stats)
	}
}

// checkVariety checks that every kind of generated step actually runs, since a fault that
// never occurs tests nothing.
func checkVariety(t *testing.T, s *sim.Stats) {
	for verb, n := range s.Steps[:sim.Start] {
		least := s.Runs / 10
		if sim.Verb(verb) >= sim.Replace {
			least /= 4 // the share of deployments
		}
		if n < least {
			t.Errorf("%v happened %d times in %d runs", sim.Verb(verb), n, s.Runs)
		}
	}
	if s.Collections < s.Runs/10 || s.Reloads < s.Runs/100 {
		t.Errorf("%d collections and %d discarded tables in %d runs", s.Collections, s.Reloads, s.Runs)
	}
	least := 2 * float64(s.Runs)
	if s.Runs < 1000 {
		least *= 0.75 // a small sample can fall short of the mean
	}
	if hours := s.Time.Hours(); hours < least {
		t.Errorf("%d runs are %.1f node-hours", s.Runs, hours)
	}
}

// A failure must reproduce when its seed is rerun, with or without logging.
func TestRunsAreDeterministic(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	for seed := range testenv.Size[uint64](3, 30, 30) {
		plan := sim.Draw(seed)
		plan.World.HashOutputs = true
		first, _ := sim.Play(plan, nil)
		var log io.Writer
		if seed < testenv.Size[uint64](1, 5, 5) {
			log = io.Discard
		}
		again, _ := sim.Play(plan, log)
		if first.Hash() != again.Hash() {
			t.Errorf("seed %d gives run %x, then %x", seed, first.Hash(), again.Hash())
		}
	}
}

// Every survivor in a large cluster must learn of every crash, and the cost per node must
// not grow with the cluster.
func TestLargeClusters(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	nodes := testenv.Size(100, 300, 300)
	r := sim.Scale{Seed: 1, Nodes: nodes, Time: 30 * time.Second, Crashes: 10}.Run()
	t.Log(r)
	if r.Join == 0 || r.Join > time.Second || r.JoinMessages > 8 || r.Idle > 2.1 {
		t.Errorf("a join took %v and %.1f messages per member; an idle member sends %.1f per second", r.Join, r.JoinMessages, r.Idle)
	}
	if r.Unaware > 0 || r.Mistaken > 0 || r.Slowest > 2*time.Second {
		t.Errorf("10 of %d nodes crash: %d do not know one of them, %d are falsely declared down, the slowest took %v", nodes, r.Unaware, r.Mistaken, r.Slowest)
	}
}
