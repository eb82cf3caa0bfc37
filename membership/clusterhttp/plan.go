package clusterhttp

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// Limits on query parameters, which bound the cost of a plan.
const (
	plannedMax = 64
	weightMax  = 4096
)

// zoneMax is the length of the longest zone that a cluster accepts, in bytes.
const zoneMax = 255

// copiesMax is the largest replication factor for which a plan counts replicas. A program that keeps
// every key on every node may record any factor, and the cost grows with its square.
const copiesMax = 16

// A move is the reply to /api/v1/plan: the fraction of all keys that would change owner.
type move struct {
	Moved float64 `json:"moved"`
	Flows []flow  `json:"flows"` // largest first

	Pools map[string]float64 `json:"pools,omitempty"` // the same fraction for each pool that has a changed member

	Replicas    *replicaChange `json:"replicas,omitempty"`     // nil unless the replication factor is 2 to copiesMax
	WithoutZone []string       `json:"without_zone,omitempty"` // the inserted nodes, if only other members have zones
}

// A replicaChange is the effect of a plan on the replicas of [membership.Cluster.Owners]. Its shares are
// fractions of all keys. The command plan prints the same object.
type replicaChange struct {
	Copies     int                `json:"copies"`
	Changed    float64            `json:"changed"`     // the keys whose set of replicas changes
	NoSurvivor float64            `json:"no_survivor"` // the keys that keep none of their replicas
	Gains      map[string]float64 `json:"gains"`       // by node
	Loses      map[string]float64 `json:"loses"`       // by node
}

type flow struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	Share float64 `json:"share"`
}

// plan reports the keys that a change would move. It changes nothing.
func (h *Handler) plan(w http.ResponseWriter, r *http.Request) {
	changes, err := planned(r.URL.Query())
	if err != nil {
		refuse(w, err)
		return
	}
	h.planning.Lock()
	defer h.planning.Unlock()
	if r.Context().Err() != nil {
		return // the client left while waiting for the lock
	}

	ring := h.cluster.Ring()
	delta, err := changes.delta(ring)
	if err != nil {
		refuse(w, err)
		return
	}
	m := move{Moved: delta.Moved, Flows: []flow{}}
	for _, f := range delta.Flows {
		m.Flows = append(m.Flows, flow{f.From, f.To, f.Fraction})
	}
	m.Pools = h.planPools(changes)
	if changes.zone == "" && hasZones(ring) {
		m.WithoutZone = changes.insert
	}
	if copies := h.cluster.Settings().Layout.Copies; copies > 1 && copies <= copiesMax {
		if m.Replicas, err = planReplicas(delta, copies); err != nil {
			refuse(w, err)
			return
		}
	}
	reply(w, m)
}

func hasZones(ring *hashring.Snapshot) bool {
	for n := range ring.Nodes() {
		if n.Zone != "" {
			return true
		}
	}
	return false
}

func planReplicas(delta *hashring.Delta, copies int) (*replicaChange, error) {
	moves, err := delta.ReplicaMoves(copies, hashring.RuleZone)
	if err != nil {
		return nil, err
	}

	c := &replicaChange{Copies: copies, Gains: make(map[string]float64), Loses: make(map[string]float64)}
	for m := range moves {
		share := float64(m.Len()) / (1 << hashring.PositionBits)
		c.Changed += share
		addMissing(c.Gains, m.To, m.From, share)
		lost := addMissing(c.Loses, m.From, m.To, share)
		if lost > 0 && lost == len(m.From) {
			c.NoSurvivor += share
		}
	}
	return c, nil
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

// planPools returns the value of move.Pools. A node that is inserted has registered in no pool yet.
func (h *Handler) planPools(x changes) map[string]float64 {
	moved := make(map[string]float64)
	for _, p := range listPools(h.cluster.Members(), nil) {
		ring := h.cluster.Pool(p.Name).Ring()
		within := func(ids []string) []string {
			return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !ring.Has(id) })
		}
		own := changes{update: within(x.update), remove: within(x.remove), weight: x.weight}
		if len(own.update)+len(own.remove) == 0 {
			continue
		}
		if delta, err := own.delta(ring); err == nil { // the cluster's ring has accepted the same changes
			moved[p.Name] = delta.Moved
		}
	}
	return moved
}

// changes holds the changes of a plan. They are applied to a copy of the ring rather than with
// [membership.Cluster.Plan], which refuses to remove the local node.
type changes struct {
	insert, update, remove []string

	// These apply to the nodes that are inserted or updated. A zero value keeps the current one.
	weight int
	zone   string
}

// planned reads insert=ID, update=ID and remove=ID, each any number of times, weight=N and zone=NAME.
func planned(q url.Values) (x changes, err error) {
	x = changes{insert: q["insert"], update: q["update"], remove: q["remove"], zone: q.Get("zone")}
	if x.weight, err = number(q, "weight", 0, weightMax); err != nil {
		return x, err
	}
	if len(x.zone) > zoneMax || !utf8.ValidString(x.zone) {
		return x, fmt.Errorf("invalid zone %.32q, want at most %d bytes of UTF-8", x.zone, zoneMax)
	}
	if x.weight == 0 && x.zone == "" {
		x.weight = membership.DefaultWeight
	}

	switch n := len(x.insert) + len(x.update) + len(x.remove); {
	case n == 0:
		return x, errors.New("nothing to plan: use /api/v1/plan?insert=ID&weight=3, ?update=ID&weight=3 or ?remove=ID")
	case n > plannedMax:
		return x, fmt.Errorf("%d changes exceed the limit of %d per plan", n, plannedMax)
	}
	return x, nil
}

// delta returns the effect of x on a ring.
func (x changes) delta(before *hashring.Snapshot) (*hashring.Delta, error) {
	after := before.Ring()
	if err := after.Update(x.play); err != nil {
		return nil, err
	}
	return hashring.Diff(before, after.Snapshot())
}

func (x changes) play(tx *hashring.Tx) error {
	for _, id := range x.insert {
		if err := tx.Add(hashring.Node{ID: id, Weight: cmp.Or(x.weight, membership.DefaultWeight), Zone: x.zone}); err != nil {
			return err
		}
	}
	for _, id := range x.update {
		n, ok := tx.Get(id)
		if !ok {
			return fmt.Errorf("cannot update node %q: %w", id, hashring.ErrUnknown)
		}
		n.Weight, n.Zone = cmp.Or(x.weight, n.Weight), cmp.Or(x.zone, n.Zone)
		if err := tx.Set(n); err != nil {
			return err
		}
	}
	for _, id := range x.remove {
		if !tx.Remove(id) {
			return fmt.Errorf("%q is not in the ring", id)
		}
	}
	return nil
}
