package clusterhttp

import (
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership"
)

// StoreStats describes a store of package replicated, by the reports of all members that have answered.
type StoreStats struct {
	// Name is the name of the store.
	Name string `json:"name"`
	// State is the first of these that applies: "handed off" on a node that has left, "not found", "duplicated",
	// "no quorum", "degraded" if some replicas do not serve, "settling" during a handoff or after a start, and "healthy".
	State string `json:"state"`
	// Copies is the number of replicas of each key, or 0 if the store was not found.
	Copies int `json:"copies"`
	// Nodes lists the nodes that hold the data, sorted.
	Nodes []string `json:"nodes"`
	// NextCopies is the value of Copies after the handoff in progress, or 0 if there is none.
	NextCopies int `json:"next_copies,omitempty"`
	// NextNodes is the value of Nodes after the handoff in progress, or empty if there is none.
	NextNodes []string `json:"next_nodes,omitempty"`
	// Keys estimates the number of keys from the nodes' last scans, counting each key once.
	Keys uint64 `json:"keys"`
	// Bytes estimates the size of one copy of those keys and their values.
	Bytes uint64 `json:"bytes"`
	// MostSiblings is the highest number of values that one of those keys has.
	MostSiblings int `json:"most_siblings"`
}

// Stores returns the replicated stores that the live page would list for a result of
// [membership.Operator.Census], sorted by name. It skips members that have an Error.
func Stores(members []membership.Member, census []membership.MemberEntities) []StoreStats {
	reports := make(map[string][]storeMember)
	for _, m := range census {
		for _, stats := range m.Replicated {
			if m.Error == "" {
				reports[stats.Name] = append(reports[stats.Name], storeMember{m.Node, stats})
			}
		}
	}
	return listStores(reports, members)
}

func listStores(reports map[string][]storeMember, ring []membership.Member) (all []StoreStats) {
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		s := combineReports(name, reports[name])
		stats := StoreStats{
			Name: name, State: s.state(ring), Copies: s.newest.Copies, Nodes: append([]string{}, s.newest.Nodes...),
			NextCopies: s.newest.NextCopies, NextNodes: s.newest.NextNodes,
		}
		stats.addSizes(reports[name], s.missing)
		all = append(all, stats)
	}
	return all
}

// addSizes estimates the store's size from the replicas that have all their keys, as if the others had as much.
func (s *StoreStats) addSizes(reports []storeMember, missing []string) {
	full := slices.DeleteFunc(slices.Clone(reports), func(r storeMember) bool {
		erased := slices.Contains(missing, r.node) && r.Keys == 0 // format 2 does not report Partial
		return !slices.Contains(s.Nodes, r.node) || r.ID == "" || r.Partial || erased || r.Stale || r.StorageFault != ""
	})
	for _, r := range full {
		s.Keys += r.Keys
		s.Bytes += r.Bytes
		s.MostSiblings = max(s.MostSiblings, r.MostSiblings)
	}
	if divisor := uint64(len(full) * s.Copies); divisor > 0 {
		s.Keys = s.Keys * uint64(len(s.Nodes)) / divisor
		s.Bytes = s.Bytes * uint64(len(s.Nodes)) / divisor
	}
}

// state returns the value of StoreStats.State.
func (s storeReport) state(ring []membership.Member) string {
	switch {
	case s.handedOff(ring):
		return "handed off"
	case s.absent():
		return "not found"
	case s.duplicated():
		return "duplicated"
	case s.noQuorum:
		return "no quorum"
	case len(s.missing)+len(s.failed)+len(s.stale)+len(s.repairing) > 0:
		return "degraded"
	case len(s.settling) > 0:
		return "settling"
	}
	return "healthy"
}
