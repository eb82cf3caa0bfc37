package clusterhttp

import (
	"encoding/json"
	"slices"

	"github.com/clusterluck/clusterluck/membership"
)

// StoreStats describes a store of package replicated, by the reports of all members that have answered.
type StoreStats struct {
	// Name is the name of the store. That of an unavailable store is abbreviated if it has more than 8 bytes.
	Name string `json:"name"`
	// State is the first of these that applies: "unavailable" if none of its nodes answers, "handed off" on a node that
	// has left, "not found", "duplicated", "no quorum", "degraded" if some replicas do not serve, "settling" during a handoff or after a start, and "healthy".
	State string `json:"state"`
	// Copies is the number of replicas of each key, or 0 if the store is unavailable or was not found.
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
	// SizeUnknown reports that the nodes' counts allow no estimate, as during most faults and handoffs. Keys and Bytes
	// are then 0, and are left out of the JSON.
	SizeUnknown bool `json:"size_unknown,omitempty"`
	// MostSiblings is the highest number of values that one of those keys has.
	MostSiblings int `json:"most_siblings"`
}

// MarshalJSON implements [json.Marshaler]. It omits a size that is unknown, which a script would take for lost data.
func (s StoreStats) MarshalJSON() ([]byte, error) {
	type fields StoreStats // without this method
	if !s.SizeUnknown {
		return json.Marshal(fields(s))
	}
	return json.Marshal(struct {
		fields
		Keys  uint64 `json:"keys,omitempty"`
		Bytes uint64 `json:"bytes,omitempty"`
	}{fields: fields(s)})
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
	for _, s := range storeReports(reports, ring) {
		stats := StoreStats{
			Name: s.name, State: s.state(ring), Copies: s.newest.Copies, Nodes: append([]string{}, slices.Concat(s.newest.Nodes, s.away)...),
			NextCopies: s.newest.NextCopies, NextNodes: s.newest.NextNodes,
		}
		stats.addSizes(reports[s.name], s.newest.View)
		all = append(all, stats)
	}
	return all
}

// addSizes estimates the store's size from the nodes that have settled in the given view, and so have exactly their keys.
//
// The share of a node depends on the weights and the zones, so one node says nothing about another. An estimate
// therefore needs all of them, unless each has every key.
func (s *StoreStats) addSizes(reports []storeMember, view uint64) {
	var keys, bytes uint64
	counted := 0
	for _, r := range reports {
		if !slices.Contains(s.Nodes, r.node) {
			continue
		}
		s.MostSiblings = max(s.MostSiblings, r.MostSiblings)

		// A node that is a replica of every key keeps a right count while it waits for a quorum.
		steady := !r.Settling || r.NoQuorum && s.Copies == len(s.Nodes) && len(r.NextNodes) == 0
		if r.View == view && steady && !r.Partial && !r.Surplus && !r.Stale && r.DamagedShare == 0 {
			keys, bytes = keys+r.Keys, bytes+r.Bytes
			counted++
		}
	}

	s.SizeUnknown = counted == 0 || counted < len(s.Nodes) && s.Copies < len(s.Nodes)
	if !s.SizeUnknown {
		copies := uint64(max(min(counted, s.Copies), 1))
		s.Keys, s.Bytes = keys/copies, bytes/copies
	}
}

// state returns the value of StoreStats.State.
func (s storeReport) state(ring []membership.Member) string {
	switch {
	case len(s.away) > 0:
		return "unavailable"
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
