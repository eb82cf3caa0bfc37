package views

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"github.com/clusterluck/clusterluck/hashring"
)

// A Placement assigns keys to replicas.
type Placement struct {
	Ring   *hashring.Snapshot
	Copies int
	Disks  map[string]string // by node; it omits the disks that an operator has declared lost

	// Balanced selects a key's balanced owners as its replicas. Formats 1 and 2 know only its zone owners.
	Balanced bool

	// Addrs lets the nodes reach one that was removed from the ring before it had handed off its data.
	Addrs map[string]string
}

// An encodedPlacement has the number of copies in the field of its rule. A version that does not know the rule
// thus finds no copies, and refuses the placement. It would ignore a flag, and use other replicas than its peers.
type encodedPlacement struct {
	Ring           *hashring.Snapshot
	Copies         int `cbor:",omitempty"`
	BalancedCopies int `cbor:",omitempty"`
	Disks, Addrs   map[string]string
}

// MarshalCBOR implements [cbor.Marshaler].
func (p Placement) MarshalCBOR() ([]byte, error) {
	e := encodedPlacement{Ring: p.Ring, Copies: p.Copies, Disks: p.Disks, Addrs: p.Addrs}
	if p.Balanced {
		e.Copies, e.BalancedCopies = 0, p.Copies
	}
	return cbor.Marshal(e)
}

// UnmarshalCBOR implements [cbor.Unmarshaler].
func (p *Placement) UnmarshalCBOR(data []byte) error {
	var e encodedPlacement
	err := cbor.Unmarshal(data, &e)
	*p = Placement{Ring: e.Ring, Copies: cmp.Or(e.BalancedCopies, e.Copies), Balanced: e.BalancedCopies != 0, Disks: e.Disks, Addrs: e.Addrs}
	return err
}

// Equal reports whether p and o have the same rule, ring, copies and disks. It ignores the addresses.
func (p Placement) Equal(o Placement) bool {
	return p.Copies == o.Copies && p.Balanced == o.Balanced && p.Ring.Equal(o.Ring) && maps.Equal(p.Disks, o.Disks)
}

// Has reports whether r is one of the disks of p.
func (p Placement) Has(r Replica) bool { return r.Disk != "" && p.Disks[r.Node] == r.Disk }

// Owners returns the nodes that hold key.
func (p Placement) Owners(key string) []string {
	if p.Balanced {
		return p.Ring.AppendBalancedOwners(nil, key, p.Copies)
	}
	return p.Ring.AppendZoneOwners(nil, key, p.Copies)
}

func (p Placement) rule() hashring.ReplicaRule {
	if p.Balanced {
		return hashring.RuleBalanced
	}
	return hashring.RuleZone
}

// majority returns a majority of the given nodes, or all of those whose disks are not lost.
func (p Placement) majority(nodes []string) (q Quorum) {
	for _, node := range slices.Sorted(slices.Values(nodes)) {
		if disk, ok := p.Disks[node]; ok {
			q.Replicas = append(q.Replicas, Replica{node, disk})
		}
	}
	q.Need = min(len(nodes)/2+1, len(q.Replicas))
	return q
}

// VitalZones returns the zones without which some key of p has no majority, sorted. With one copy or fewer than
// three zones no placement could avoid that, and it returns none.
func (p Placement) VitalZones() []string {
	zoneOf, zones := make(map[string]string), make(map[string]bool)
	for node := range p.Ring.Nodes() {
		zoneOf[node.ID], zones[node.Zone] = node.Zone, true
	}
	if len(zones) < 3 || p.Copies == 1 {
		return nil
	}

	vital := make(map[string]bool)
	ranges, _ := RangesOf(p) // the placements of a view are valid
	for _, keys := range ranges {
		for _, r := range keys.Majority.Replicas {
			zone := zoneOf[r.Node]
			if !keys.Majority.MetBy(func(o Replica) bool { return zoneOf[o.Node] != zone }) {
				vital[zone] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(vital))
}
