package sim_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

// The seeds in this file are examples of the protocol's limits. The simulator does not exempt them.

// A node counts its side from evidence that can be outdated or ambiguous. The run is then counted, and must keep every invariant.
func TestMisjudgedSidesAreCounted(t *testing.T) {
	tests := []struct {
		name, family string
		seed         uint64
	}{
		{"a Fork arrives after its receiver has joined the sender's side", "deployment", 1798762067},
		{"an opponent has just joined the node's side", "deployment", 1798764837},
		// A node has one link per ID, so it cannot count the process on its own side. It cannot count the
		// process of its liveness record instead: if that one is dead, neither side would ever yield.
		{"one ID runs on both sides", "forks", 662145307084},
		{"two processes with one ID take turns on the link", "forks", 932079387895},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			seeds := sim.Seeds{Family: *family(t, tt.family), From: tt.seed, N: 1}
			stats, failures := seeds.Run()
			if stats.Misjudged != 1 || len(failures) > 0 {
				t.Errorf("got %d misjudged runs and %v, want one and no violation", stats.Misjudged, failures)
			}
		})
	}
}

// An operator's command during the merge of a fork can be lost or undone. Only a further rule could
// prevent that. The cluster must still converge, and a rule that lets only one side evict must avoid it.
func TestCommandsDuringAMergeCanViolate(t *testing.T) {
	tests := []struct {
		name  string
		seed  uint64
		broke sim.Invariant
	}{
		// A third ring contests a merge with the losing side, but accepts one member's entry without that
		// side's ring ID. Its later merge with the winning side restores a collected operation.
		{"a collected join returns through a third ring", 662145306122, sim.NoReturn},
		// The member has merged the winner's entry for it, and then reloads as a lagging node does. It cannot
		// ignore that entry instead: the model checker then finds nodes that never converge.
		{"a member loses an insertion by the losing side", 662145306804, sim.NothingLost},
		// The ring cannot keep those removals, because one could put out a member of the winning side.
		{"a third ring loses a removal by the losing side", 402376301709, sim.NothingLost},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			seeds := sim.Seeds{Family: *family(t, "forks"), From: tt.seed, N: 1}
			stats, failures := seeds.Run()
			if len(failures) != 1 || failures[0].Broke != tt.broke || stats.Violations != 1 || stats.Unconverged != 0 {
				t.Errorf("got %v, and %d clusters that did not converge; want a violation of %v, and none", failures, stats.Unconverged, tt.broke)
			}

			plan := seeds.Family.Draw(tt.seed)
			plan.Core.Quorum = len(plan.Hosts)/2 + 1
			for _, rule := range []core.SplitBrain{core.MajorityStays, core.QuorumStays, core.OldestStays} {
				plan.Core.SplitBrain = rule
				if failure := playStrictly(plan); failure != nil {
					t.Errorf("with rule %v instead of AnyStays: %v", rule, failure)
				}
			}
		})
	}
}

// Without eviction, a dead pod stays in the ring permanently.
func TestConvergesDetectsADeadMember(t *testing.T) {
	plan := sim.Plan{Platform: sim.Deployment, End: 20 * time.Second}
	for i, id := range []string{"a", "b", "c"} {
		plan.Hosts = append(plan.Hosts, sim.Host{Node: id, NoDisk: true, Spare: true})
		plan.Steps = append(plan.Steps, sim.Step{At: time.Duration(i) * time.Second, Do: sim.Start, Host: i, Other: i})
	}
	if !sim.Converges(plan) {
		t.Error("three healthy pods do not converge")
	}
	plan.Steps = append(plan.Steps, sim.Step{At: 15 * time.Second, Do: sim.Stop, Host: 2, Other: 2})
	if sim.Converges(plan) {
		t.Error("a ring that lists a dead pod counts as converged")
	}
}
