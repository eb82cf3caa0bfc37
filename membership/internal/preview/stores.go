package preview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// storePrefix begins the key of the metadata by which a member announces a replicated store.
const storePrefix = "$clusterluck/store/"

// AnyRunsStore reports whether one of the members announces a replicated store.
func AnyRunsStore(members []membership.Member) bool { return len(Announcers(members)) > 0 }

// Announcers returns the members that have announced each replicated store. A name of more than 8 bytes is abbreviated.
// An announcement outlasts its member's process, so it shows a store whose nodes are all down.
func Announcers(members []membership.Member) map[string][]membership.Member {
	byName := make(map[string][]membership.Member)
	for _, m := range members {
		for key := range m.Meta {
			if name, ok := strings.CutPrefix(key, storePrefix); ok {
				byName[name] = append(byName[name], m)
			}
		}
	}
	return byName
}

// Unavailable returns the sorted names of the announced stores that may have data only on members that are not alive. For
// each, no member that has announced it has reported on a store that exists.
func Unavailable(members []membership.Member, stores []Store) (names []string) {
	reports := func(m membership.Member) bool {
		return slices.ContainsFunc(stores, func(s Store) bool { return s.Copies > 0 && slices.Contains(s.Runners, m.ID) })
	}
	away := func(m membership.Member) bool { return m.Status != membership.StatusAlive }
	for name, announcers := range Announcers(members) {
		if !slices.ContainsFunc(announcers, reports) && slices.ContainsFunc(announcers, away) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// A Store is a store of package replicated, by a report with its newest view. Its Copies is 0 if it was never created.
type Store struct {
	membership.ReplicatedStats
	Runners []string // the members that have reported on it, beginning with the source of that report

	ring *hashring.Snapshot // set by [Settle]
}

// StoresOf returns the stores in a census, sorted by name. Among equal reports it prefers the first.
func StoresOf(census []membership.MemberEntities) (stores []Store) {
	for _, m := range census {
		for _, report := range m.Replicated {
			i := slices.IndexFunc(stores, func(s Store) bool { return s.Name == report.Name })
			switch {
			case i < 0:
				stores = append(stores, Store{ReplicatedStats: report, Runners: []string{m.Node}})
			case report.View > stores[i].View:
				stores[i].ReplicatedStats, stores[i].Runners = report, slices.Insert(stores[i].Runners, 0, m.Node)
			default:
				stores[i].Runners = append(stores[i].Runners, m.Node)
			}
		}
	}
	slices.SortFunc(stores, func(a, b Store) int { return strings.Compare(a.Name, b.Name) })
	return stores
}

// copies returns the replication factor that s has after any handoff in progress.
func (s Store) copies() int { return cmp.Or(s.NextCopies, s.Copies) }

func (s Store) rule() hashring.ReplicaRule {
	if s.Balanced {
		return hashring.RuleBalanced
	}
	return hashring.RuleZone
}

// Copies returns the replication factor of a cluster whose layout records the given one. A store ignores the
// layout, so the largest factor of the stores takes precedence.
func Copies(layout int, stores []Store) int {
	most := 0
	for _, s := range stores {
		most = max(most, s.copies())
	}
	return cmp.Or(most, layout)
}

// subring returns the part of a ring that has only the given nodes.
func subring(ring *hashring.Snapshot, ids []string) (*hashring.Snapshot, error) {
	var others Changes
	for n := range ring.Nodes() {
		if !slices.Contains(ids, n.ID) {
			others.Remove = append(others.Remove, n.ID)
		}
	}
	if len(others.Remove) == 0 {
		return ring, nil
	}
	return others.Apply(ring)
}

// OwnersEvent is the event to which a store's server replies with the [Location] of a key.
const OwnersEvent = "owners"

// A Location holds the replicas of a key in one store.
type Location struct {
	Replicas []string `json:"replicas"`
	Next     []string `json:"next,omitempty"` // the replicas after the handoff in progress, if they differ
}

// Settle lets [Locate] compute the replicas in those of the stores that follow a ring, which is worthwhile for many keys.
func Settle(stores []Store, ring *hashring.Snapshot) (err error) {
	for i, s := range stores {
		if s.Settling {
			continue
		}
		if stores[i].ring, err = subring(ring, s.Nodes); err != nil {
			return err
		}
	}
	return nil
}

// Locate returns the replicas of a key by store. It calls ask for each store that [Settle] has not prepared.
func Locate(stores []Store, key string, ask func(Store) (Location, error)) (_ map[string]Location, err error) {
	found := make(map[string]Location)
	for _, s := range stores {
		switch {
		case s.Copies == 0:
		case s.ring == nil:
			if found[s.Name], err = ask(s); err != nil {
				return nil, err
			}
		case s.Balanced:
			found[s.Name] = Location{Replicas: s.ring.AppendBalancedOwners(nil, key, s.Copies)}
		default:
			found[s.Name] = Location{Replicas: s.ring.AppendZoneOwners(nil, key, s.Copies)}
		}
	}
	return found, nil
}
