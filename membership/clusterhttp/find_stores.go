package clusterhttp

// This file finds the stores of package replicated that a request concerns.

import (
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/membership/internal/preview"
)

// askedMax is the number of a store's members that get the same request. The first answer counts, so that a member that
// hangs delays nothing.
const askedMax = 3

// stores returns the replicated stores of the cluster. It needs a survey only if some member runs one.
func (h *Handler) stores(ctx context.Context) []preview.Store {
	if !preview.AnyRunsStore(h.cluster.Members()) {
		return h.storesIn(survey{})
	}
	return h.storesIn(h.surveyor.latest(ctx))
}

// promptStores is like stores, but waits for no survey, which a member that hangs would delay. It takes the first report on
// each store, from this node if it has one.
func (h *Handler) promptStores(ctx context.Context) []preview.Store {
	census := []membership.MemberEntities{{Node: h.cluster.ID(), Replicated: h.cluster.Replicated()}}
	ctx, cancel := context.WithTimeout(ctx, replyTime)
	defer cancel()
	for name, announcers := range preview.Announcers(h.cluster.Members()) {
		if !slices.ContainsFunc(census, func(m membership.MemberEntities) bool { return hasStore(m, name) }) {
			census = append(census, h.firstReport(ctx, name, announcers))
		}
	}
	return preview.StoresOf(census)
}

// firstReport returns the first reply that has the store with an announced name, from a few of its members. It returns
// the zero value if there is none.
func (h *Handler) firstReport(ctx context.Context, name string, announcers []membership.Member) membership.MemberEntities {
	asked := slices.DeleteFunc(announcers, func(m membership.Member) bool { return !running(m) || m.ID == h.cluster.ID() })
	asked = asked[:min(len(asked), askedMax)]
	replies := make(chan membership.MemberEntities, len(asked))
	for _, m := range asked {
		go func() {
			stats, _ := membership.Operator{Kernel: h.cluster.Kernel(), Node: m.ID}.Replicated(ctx) // another member may answer
			replies <- membership.MemberEntities{Node: m.ID, Replicated: stats}
		}()
	}
	for range asked {
		if reply := <-replies; hasStore(reply, name) {
			return reply
		}
	}
	return membership.MemberEntities{}
}

// hasStore reports whether a member has found the store with an announced name.
func hasStore(m membership.MemberEntities, name string) bool {
	return slices.ContainsFunc(m.Replicated, func(s membership.ReplicatedStats) bool { return s.ID != "" && hostmeta.Label(s.Name) == name })
}

// storesIn returns the replicated stores by the node's own reports, and by those of the others in a survey.
func (h *Handler) storesIn(s survey) []preview.Store {
	census := []membership.MemberEntities{{Node: h.cluster.ID(), Replicated: h.cluster.Replicated()}}
	for _, m := range h.cluster.Members() {
		if report, surveyed := s.members[m.ID]; surveyed && m.ID != h.cluster.ID() && running(m) {
			census = append(census, report.MemberEntities)
		}
	}
	return preview.StoresOf(census)
}
