package clusterhttp_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// storeCensus returns the reports of the members a, b and c on a settled store of four nodes, after a change.
func storeCensus(change func(node string, s *membership.ReplicatedStats)) (census []membership.MemberEntities) {
	for _, node := range []string{"a", "b", "c"} {
		s := membership.ReplicatedStats{Name: "kv", ID: "x", View: 2, Copies: 3, Nodes: []string{"a", "b", "c", "d"}, Progress: 1, Keys: 75, Bytes: 750}
		change(node, &s)
		census = append(census, membership.MemberEntities{Node: node, Replicated: []membership.ReplicatedStats{s}})
	}
	return census
}

func TestSizeOfAStoreIsRightOrUnknown(t *testing.T) {
	type stats = membership.ReplicatedStats
	three := []string{"a", "b", "c"}
	for name, tt := range map[string]struct {
		change func(node string, s *stats)
		keys   uint64 // 0 if it is unknown
	}{
		"all have answered":               {func(_ string, s *stats) { s.Nodes, s.Copies = three, 1 }, 225},
		"one of an unknown share is down": {func(_ string, s *stats) { s.Missing = []string{"d"} }, 0},
		"one with every key is down":      {func(_ string, s *stats) { s.Copies = 4 }, 75},
		"a handoff":                       {func(_ string, s *stats) { s.Nodes, s.Settling = three, true }, 0},
		"just after a handoff":            {func(_ string, s *stats) { s.Nodes, s.Surplus = three, true }, 0},
		"none has counted":                {func(_ string, s *stats) { s.Nodes, s.Partial = three, true }, 0},
		"two are empty": {func(node string, s *stats) {
			if s.Nodes = three; node != "a" {
				s.Partial, s.Keys = true, 3
			}
		}, 75},
		"one has an older view": {func(node string, s *stats) {
			if s.Nodes, s.Copies = three, 1; node == "a" {
				s.View--
			}
		}, 0},
	} {
		got := clusterhttp.Stores(nil, storeCensus(tt.change))[0]
		if got.Keys != tt.keys || got.Bytes != 10*tt.keys || got.SizeUnknown != (tt.keys == 0) {
			t.Errorf("%s: got %+v, want %d keys", name, got, tt.keys)
		}
	}
}

// The members' reports lag behind the failure detector.
func TestStoreIsDegradedAsSoonAsANodeIsDown(t *testing.T) {
	ring := []membership.Member{{ID: "d", Status: membership.StatusDown}}
	census := storeCensus(func(_ string, s *membership.ReplicatedStats) { s.Balanced, s.VitalZones = true, []string{"east"} })
	if got := clusterhttp.Stores(ring, census)[0].State; got != "degraded" {
		t.Errorf("got the state %q, want degraded", got)
	}
	if got := clusterhttp.Diagnose(ring, census); len(got) != 1 || got[0].Type != "replicated-missing" {
		t.Errorf("got %+v, want only the missing replica", got)
	}
}

func TestHandoffQuotesNoErrorsAndNoOutdatedAdvice(t *testing.T) {
	for want, change := range map[string]func(string, *membership.ReplicatedStats){
		"these nodes do not answer: d": func(_ string, s *membership.ReplicatedStats) {
			s.Settling, s.Missing, s.Problem = true, []string{"d"}, "these nodes do not answer: (d: dial tcp: no route to host)"
		},
		"a is at 50%, b is at 50%, c is at 50%": func(_ string, s *membership.ReplicatedStats) {
			s.Settling, s.Progress, s.Problem = true, 0.5, "no quorum: accept the loss"
		},
		// The report of c is from before the creation.
		"it follows the ring shortly": func(node string, s *membership.ReplicatedStats) {
			if node == "c" {
				*s = membership.ReplicatedStats{Name: "kv", Settling: true, Progress: 1, Problem: "the store was never created"}
			}
		},
	} {
		problems := clusterhttp.Diagnose(nil, storeCensus(change))
		if !slices.ContainsFunc(problems, func(p clusterhttp.Problem) bool { return strings.HasSuffix(p.Text, "unfinished handoff: "+want) }) {
			t.Errorf("got %+v, want %q", problems, want)
		}
	}
}

func TestZonesOfAnOlderViewAreNoProblem(t *testing.T) {
	census := storeCensus(func(node string, s *membership.ReplicatedStats) {
		if s.Balanced = true; node == "a" {
			s.VitalZones = []string{"east"}
		} else {
			s.View++
		}
	})
	for _, p := range clusterhttp.Diagnose(nil, census) {
		if p.Type == "replicated-zones" {
			t.Errorf("got %q", p.Text)
		}
	}
}

func TestProblemsOfAStore(t *testing.T) {
	for want, change := range map[string]func(string, *membership.ReplicatedStats){
		// The leader's last poll is older than the reports of b and c.
		"fail until b and c can serve: wait, and keep the data of all nodes": func(_ string, s *membership.ReplicatedStats) {
			s.NoQuorum, s.Missing, s.Recoverable = true, []string{"b", "c"}, []string{"b", "c"}
		},
		"fail without d: start it on its data; if that is gone for good": func(_ string, s *membership.ReplicatedStats) {
			s.NoQuorum, s.Missing = true, []string{"b", "d"}
		},
		"handoff: c is at 50%": func(node string, s *membership.ReplicatedStats) {
			s.Settling, s.Progress, s.Partial = true, 0.5, node == "c"
		},
		"no majority without east: add nodes to the other zones": func(_ string, s *membership.ReplicatedStats) {
			s.Balanced, s.VitalZones = true, []string{"east"}
		},
	} {
		problems := clusterhttp.Diagnose(nil, storeCensus(change))
		if !slices.ContainsFunc(problems, func(p clusterhttp.Problem) bool { return strings.Contains(p.Text, want) }) {
			t.Errorf("got %+v, want %q", problems, want)
		}
	}
}
