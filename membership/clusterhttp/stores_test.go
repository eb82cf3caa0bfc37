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

func TestStoresCountsEachKeyOnceWhileAMemberIsDown(t *testing.T) {
	got := clusterhttp.Stores(nil, storeCensus(func(_ string, s *membership.ReplicatedStats) { s.Missing = []string{"d"} }))
	if len(got) != 1 || got[0].Keys != 100 || got[0].Bytes != 1000 || got[0].State != "degraded" {
		t.Errorf("got %+v", got)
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

func TestStoresIgnoresTheSizesOfEmptyNodes(t *testing.T) {
	got := clusterhttp.Stores(nil, storeCensus(func(node string, s *membership.ReplicatedStats) {
		if node != "a" {
			s.Partial, s.Keys = true, 3
		}
	}))
	if got[0].Keys != 100 {
		t.Errorf("got %+v", got)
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
