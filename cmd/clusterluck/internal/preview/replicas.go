package preview

import (
	"cmp"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
)

// Owners returns the number of a key's owners to show in a ring with the given replication factor, which is 0 if the
// ring records none.
func Owners(copies int) int { return cmp.Or(copies, 3) }

// maxCopies is the largest replication factor for which replicas are counted. A program that keeps every key on every
// node may record any factor, and the cost grows with its square.
const maxCopies = 16

// Replicas is the effect of a change on the replicas of the keys. Its shares are fractions of all keys.
type Replicas struct {
	Copies     int                `json:"copies"`
	Changed    float64            `json:"changed"`     // the keys whose set of replicas changes
	NoSurvivor float64            `json:"no_survivor"` // the keys that keep none of their replicas
	OnlyDown   float64            `json:"only_down"`   // the keys that lose a running replica, and keep only some that are down
	Gains      map[string]float64 `json:"gains"`       // by node
	Loses      map[string]float64 `json:"loses"`       // by node
}

// replicasOf returns the effect of a change on the given number of replicas, or nil unless that is from 2 to 16.
// down lists the members that are not running.
func replicasOf(delta *hashring.Delta, copies int, rule hashring.ReplicaRule, down []string) (*Replicas, error) {
	if copies < 2 || copies > maxCopies {
		return nil, nil
	}
	moves, err := delta.ReplicaMoves(copies, rule)
	if err != nil {
		return nil, err
	}

	r := &Replicas{Copies: copies, Gains: make(map[string]float64), Loses: make(map[string]float64)}
	for m := range moves {
		share := float64(m.Len()) / (1 << hashring.PositionBits)
		r.Changed += share
		addMissing(r.Gains, m.To, m.From, share)
		lost := addMissing(r.Loses, m.From, m.To, share)
		switch {
		case lost > 0 && lost == len(m.From):
			r.NoSurvivor += share
		case losesAllRunning(m, down):
			r.OnlyDown += share
		}
	}
	return r, nil
}

// losesAllRunning reports whether a move takes its keys from all their running replicas, of which there is at least one.
func losesAllRunning(m hashring.ReplicaMove, down []string) bool {
	hasRunning := false
	for _, id := range m.From {
		if slices.Contains(down, id) {
			continue
		}
		if slices.Contains(m.To, id) {
			return false
		}
		hasRunning = true
	}
	return hasRunning
}

// addMissing adds share for each of ids that others lacks, and returns their number.
func addMissing(shares map[string]float64, ids, others []string, share float64) (n int) {
	for _, id := range ids {
		if !slices.Contains(others, id) {
			shares[id] += share
			n++
		}
	}
	return n
}
