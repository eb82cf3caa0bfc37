package inspect

import (
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

func TestCheckFailsWithTheReasonOfAMember(t *testing.T) {
	for want, w := range map[string]*report.Witness{
		"x, which is in a separate cluster": {Separate: "x"},
		"eviction is blocked: 2 overdue":    {State: membership.State{EvictionBlocked: "2 overdue"}},
		"replica c@c:1 uses this database":  {State: membership.State{Alone: true, Registered: true, UnreachableReplicas: "b@b:1, c@c:1"}},
	} {
		w.ID, w.Digest = "a", "0123456789abcdef"
		e := new(app.Env)
		r := checkReply{Nodes: []*report.Witness{w}}
		r.compareRings(t.Context(), e, w)
		r.gatherReports()
		r.degradeFor(degrading)
		var out strings.Builder
		if err := writeCheck(e, &out, r); err != nil || r.exitError() == nil || !strings.Contains(out.String(), want) {
			t.Errorf("want a failure and %q, got %v, %v:\n%s", want, r.exitError(), err, &out)
		}
	}
}

func TestEachProblemHasItsPhraseAndEffect(t *testing.T) {
	diagnosis := func(typ string, nodes ...string) report.Diagnosis {
		return report.Diagnosis{Problems: []clusterhttp.Problem{{Type: typ, Nodes: nodes}}}
	}
	node := func(w report.Witness) []*report.Witness {
		w.ID = "a"
		return []*report.Witness{&w}
	}
	tests := []struct {
		reply         checkReply
		phrase        string
		fails, blocks bool // check exits 6; check --restart does
	}{
		{checkReply{Nodes: node(report.Witness{Differs: []string{"x"}, MissBy: []string{"b"}})}, "different ring: a", true, true},
		{checkReply{Nodes: node(report.Witness{Error: "x", MissBy: []string{"b"}})}, "no response: a", true, true},
		{checkReply{Nodes: node(report.Witness{State: membership.State{NotJoined: true}})}, "not joined yet: a", true, true},
		{checkReply{Nodes: node(report.Witness{MissBy: []string{"b"}})}, "some members cannot reach each other", true, true},
		{checkReply{Nodes: node(report.Witness{Separate: "x"})}, "a separate cluster has the same seeds", true, true},
		{checkReply{UnreachableReplicas: []string{"x"}}, "some replicas cannot be reached", true, true},
		{checkReply{DeadReplicas: []string{"x"}}, "some replicas have died", true, true},
		{checkReply{EvictionBlocked: "x"}, "eviction is blocked", true, true},
		{checkReply{StoreError: "x"}, "", true, true},
		{checkReply{Diagnosis: diagnosis("no-host")}, "", true, true},
		{checkReply{Unhosted: []string{"x"}}, "kinds without a host: x", false, false},
		{checkReply{Problems: []clusterhttp.Problem{{Type: "unsaved", Nodes: []string{"a"}}}}, "cannot save their state: a", true, false},
		{checkReply{Diagnosis: diagnosis("empty-pool")}, "some pools are empty", true, false},
		{checkReply{Diagnosis: diagnosis("dead-server")}, "some servers are not running", true, false},
		{checkReply{Diagnosis: diagnosis("store-fault")}, "some hosts cannot use their store", true, true},
		{checkReply{Diagnosis: diagnosis("replicated-absent")}, "a store was not found", true, false},
		{checkReply{Diagnosis: diagnosis("replicated-unavailable")}, "a store is unavailable", true, false},
		{checkReply{Diagnosis: diagnosis("replicated-twice")}, "two stores have one name", true, false},
		{checkReply{Diagnosis: diagnosis("replicated-no-quorum")}, "some keys have no quorum", true, false},
		{checkReply{Diagnosis: diagnosis("replicated-storage", "a")}, "cannot use their storage: a", true, false},
		{checkReply{Diagnosis: diagnosis("replicated-stale", "a")}, "stale data: a", true, false},
		{checkReply{Diagnosis: diagnosis("replicated-repair", "a")}, "repairing damage: a", true, false},
		{checkReply{Diagnosis: diagnosis("replicated-zones")}, "a store would not survive the loss of a zone", false, false},
		{checkReply{Diagnosis: diagnosis("export-hold")}, "an export suspends delivery", false, false},
		{checkReply{Diagnosis: diagnosis("replicated-damage", "a")}, "recent damage: a", false, false},
		{checkReply{Diagnosis: diagnosis("replicated-slow", "a")}, "slow storage: a", false, false},
		{checkReply{Diagnosis: diagnosis("replicated-missing", "a")}, "missing replicas: a", false, false},
		{checkReply{Diagnosis: diagnosis("replicated-handoff")}, "a store has an unfinished handoff", false, false},
		{checkReply{Diagnosis: diagnosis("replicated-one-copy")}, "a store has only one copy", false, false},
		{checkReply{Diagnosis: diagnosis("parked")}, "some messages or alarms are parked", true, false},
		{checkReply{Diagnosis: diagnosis("undeliverable")}, "some messages are undeliverable", true, false},
		{checkReply{Diagnosis: diagnosis("unserved")}, "", true, false},
		{checkReply{Problems: []clusterhttp.Problem{{Type: "overload", Nodes: []string{"b", "a"}}}}, "overloaded: a, b", false, false},
		{checkReply{Paused: []string{"x"}}, "paused kinds: x", false, false},
		{checkReply{WithoutZone: []string{"x"}}, "without a zone: x", false, false},
		{checkReply{Diagnosis: diagnosis("similar-zones")}, "some zones look alike", false, false},
	}
	if len(tests) != len(problems) {
		t.Fatalf("got %d cases for %d problems", len(tests), len(problems))
	}

	for i, tt := range tests {
		r := tt.reply
		if got := strings.Join(r.phrases(), "; "); got != tt.phrase {
			t.Errorf("problem %d: got the phrase %q, want %q", i, got, tt.phrase)
		}
		r.degradeFor(degrading)
		if r.Degraded != tt.blocks {
			t.Errorf("problem %d blocks a restart: %t, want %t", i, r.Degraded, tt.blocks)
		}
		r.degradeFor(repairable)
		if err := r.exitError(); (err != nil) != tt.fails {
			t.Errorf("problem %d: got the error %v, want a failure: %t", i, err, tt.fails)
		}
	}
}
