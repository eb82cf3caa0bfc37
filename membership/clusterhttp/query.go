package clusterhttp

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// Limits on query parameters, which bound the cost of a request.
const (
	ownersMax  = 64
	plannedMax = 64
	weightMax  = 4096
)

// An ownership is the answer to /api/v1/owners.
type ownership struct {
	Key      string   `json:"key"`
	Position uint64   `json:"position"` // on the circle of /api/v1/ring
	Owners   []string `json:"owners"`   // the owner, followed by the replicas

	Entities map[string]string `json:"entities,omitempty"` // the key's host, by kind
	Pools    map[string]string `json:"pools,omitempty"`    // the key's owner, by pool
}

func (h *Handler) owners(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	n, err := number(q, "n", 3, ownersMax)
	if err == nil && !q.Has("key") {
		err = errors.New("missing key: use /api/v1/owners?key=user:42")
	}
	lookup := h.cluster.Owners
	if balanced := q.Get("balanced"); balanced == "true" {
		lookup = h.cluster.BalancedOwners
	} else if q.Has("balanced") && balanced != "false" {
		err = fmt.Errorf("got balanced=%.64q, want true or false", balanced)
	}
	if err != nil {
		refuse(w, err)
		return
	}
	if err := h.cluster.CheckRouting(); err != nil {
		replyError(w, http.StatusServiceUnavailable, err)
		return
	}
	key, ring, members := q.Get("key"), h.cluster.Ring(), h.cluster.Members()
	members = slices.DeleteFunc(members, func(m membership.Member) bool {
		return m.Status == membership.StatusDown || m.Status == membership.StatusStopped
	})
	o := ownership{key, ring.Hash(key) >> (64 - hashring.PositionBits), lookup(key, n), make(map[string]string), h.poolOwners(members, key)}
	if q.Has("kind") {
		if o.Owners = []string{h.entityHost(ring, members, q.Get("kind"), key)}; o.Owners[0] == "" {
			replyError(w, http.StatusNotFound, fmt.Errorf("no live member hosts kind %.64q", q.Get("kind")))
			return
		}
	}
	for _, m := range members {
		for _, kind := range m.EntityKinds() {
			if _, ok := o.Entities[kind]; !ok {
				o.Entities[kind] = h.entityHost(ring, members, kind, key)
			}
		}
	}
	reply(w, o)
}

// entityHost returns the owner of a key in the ring of the members that host a kind, or "".
func (h *Handler) entityHost(ring *hashring.Snapshot, members []membership.Member, kind, key string) string {
	var hosts []hashring.Node
	for _, m := range members {
		if n, ok := ring.Get(m.ID); ok && m.Hosts(kind) {
			hosts = append(hosts, n)
		}
	}
	if len(hosts) < ring.Len() {
		h.planning.Lock() // one ring is built at a time
		defer h.planning.Unlock()
		reduced, err := hashring.New(ring.Options(), hosts...)
		if err != nil {
			return ""
		}
		ring = reduced.Snapshot()
	}
	id, _ := ring.Owner(key)
	return id
}

// A move is the reply to /api/v1/plan: the fraction of all keys that would change owner.
type move struct {
	Moved float64 `json:"moved"`
	Flows []flow  `json:"flows"` // largest first

	Pools map[string]float64 `json:"pools,omitempty"` // the same fraction for each pool that has a changed member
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
	delta, err := changes.delta(h.cluster.Ring())
	if err != nil {
		refuse(w, err)
		return
	}
	m := move{Moved: delta.Moved, Flows: []flow{}}
	for _, f := range delta.Flows {
		m.Flows = append(m.Flows, flow{f.From, f.To, f.Fraction})
	}
	m.Pools = h.planPools(changes)
	reply(w, m)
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
	weight                 int // of those that are inserted or updated
}

// planned reads insert=ID, update=ID and remove=ID, each any number of times, and weight=N.
func planned(q url.Values) (x changes, err error) {
	x = changes{insert: q["insert"], update: q["update"], remove: q["remove"]}
	if x.weight, err = number(q, "weight", membership.DefaultWeight, weightMax); err != nil {
		return x, err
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
		if err := tx.Add(hashring.Node{ID: id, Weight: x.weight}); err != nil {
			return err
		}
	}
	for _, id := range x.update {
		if err := tx.SetWeight(id, x.weight); err != nil {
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

// number parses a query parameter from 1 to most. It returns without if the parameter is
// absent.
func number(q url.Values, name string, without, most int) (int, error) {
	text := q.Get(name)
	if text == "" {
		return without, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, fmt.Errorf("%s=%q: want a number from 1 to %d", name, text, most)
	}
	return n, nil
}
