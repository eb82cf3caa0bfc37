package preview

import (
	"cmp"

	"github.com/clusterluck/clusterluck/hashring"
)

// A Store is a store of package replicated, as one member reports it.
type Store struct {
	Name       string
	Copies     int  // 0 if it was never created
	NextCopies int  // 0 unless a handoff is in progress
	Settling   bool // its replicas may differ from the ring's
}

// Copies returns the replication factor of a cluster whose layout records the given one. A store ignores the
// layout, so the largest factor of the stores takes precedence.
func Copies(layout int, stores []Store) int {
	most := 0
	for _, s := range stores {
		most = max(most, cmp.Or(s.NextCopies, s.Copies))
	}
	return cmp.Or(most, layout)
}

// MissingNodes returns the number of further members that the stores would need after x, if it removes any. A store
// needs a member for each copy, and cannot finish its handoff with fewer.
func (x Changes) MissingNodes(before *hashring.Snapshot, stores []Store) (int, error) {
	if len(x.Remove) == 0 {
		return 0, nil
	}
	after, err := x.Apply(before)
	if err != nil {
		return 0, err
	}
	return max(Copies(0, stores)-after.Len(), 0), nil
}

// OwnersEvent is the event to which a store's server replies with the [Location] of a key.
const OwnersEvent = "owners"

// A Location holds the replicas of a key in one store.
type Location struct {
	Replicas []string `json:"replicas"`
	Next     []string `json:"next,omitempty"` // the replicas after the handoff in progress, if they differ
}

// Locate returns the replicas of a key by store. It calls ask for each store that is settling.
func Locate(ring *hashring.Snapshot, stores []Store, key string, ask func(store string) (Location, error)) (_ map[string]Location, err error) {
	found := make(map[string]Location)
	for _, s := range stores {
		switch {
		case s.Copies == 0:
		case !s.Settling:
			found[s.Name] = Location{Replicas: ring.AppendZoneOwners(nil, key, s.Copies)}
		default:
			if found[s.Name], err = ask(s.Name); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}
