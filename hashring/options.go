package hashring

import (
	"fmt"
	"unicode/utf8"
)

// Defaults and limits of a ring. The limits bound memory use. They are the same on
// every platform, so a ring that is valid in one process is valid in all.
const (
	// DefaultPoints is the default number of points (virtual nodes) per unit of weight
	// with the [V1] layout.
	DefaultPoints = 160

	// MaxNodes is the maximum number of nodes in a ring.
	MaxNodes = 1<<slotBits - 1

	// MaxWeight is the maximum weight of a node.
	MaxWeight = 1 << 16

	// MaxPoints is the maximum total number of points in a ring.
	MaxPoints = 1 << 28

	// MaxProbes is the maximum value of Options.Probes.
	MaxProbes = 16

	// MaxIDLen is the maximum length of a node's ID or zone, in bytes.
	MaxIDLen = 1024

	// MaxMetaLen is the maximum length of a node's metadata, in bytes.
	MaxMetaLen = 1 << 16

	// PositionBits is the number of bits in a position on the circle: 44.
	PositionBits = 64 - slotBits
)

// Options configures how a ring places nodes and keys. The zero value selects the
// defaults. Rings must have equal options to agree on the owners of keys.
type Options struct {
	// Points is the number of points (virtual nodes) per unit of node weight, at most
	// 65,536. More points spread keys more evenly: the standard deviation of a node's
	// load is about 1/sqrt(points) of its mean. Each point uses about 15 bytes. The
	// default is [DefaultPoints] with the [V1] layout, and 1 with [Clusterluck].
	Points int

	// Probes is the number of positions that each key is hashed to, at most
	// [MaxProbes]. The key belongs to the point that is closest to any of them. Two
	// probes balance keys about as well as three times as many points, and make lookups
	// about three times slower. The [Clusterluck] layout supports only one probe. The
	// default is 1.
	//
	// Replicated data needs one probe. A key's replicas follow its closest probe, so with
	// several probes, adding or removing one node can replace all of them at once.
	Probes int

	// Layout is the algorithm that positions points and keys. The default is [V1].
	Layout Layout

	// truncate is the number of low bits that are cleared in every position. Tests set it
	// to make collisions between points and keys frequent.
	truncate uint8
}

// String returns a human-readable description of the options, with defaults filled in.
func (o Options) String() string {
	o = o.withDefaults()
	return fmt.Sprintf("layout %v, points %d, probes %d", o.Layout, o.Points, o.Probes)
}

// withDefaults replaces zero fields with their defaults.
func (o Options) withDefaults() Options {
	if o.Points == 0 {
		o.Points = DefaultPoints
		if o.Layout == Clusterluck {
			o.Points = 1
		}
	}
	if o.Probes == 0 {
		o.Probes = 1
	}
	return o
}

func (o Options) validate() error {
	switch {
	case o.Layout > Clusterluck:
		return fmt.Errorf("layout %d: want v1 or clusterluck: %w", o.Layout, ErrOptions)
	case o.Points < 1 || o.Points > MaxWeight:
		return fmt.Errorf("points %d: want 1 to %d: %w", o.Points, MaxWeight, ErrOptions)
	case o.Probes < 1 || o.Probes > MaxProbes:
		return fmt.Errorf("probes %d: want 1 to %d: %w", o.Probes, MaxProbes, ErrOptions)
	case o.Probes > 1 && o.Layout == Clusterluck:
		return fmt.Errorf("probes %d: layout clusterluck supports only one probe: %w", o.Probes, ErrOptions)
	}
	return nil
}

// A Node is a member of a ring.
type Node struct {
	// ID identifies the node and determines the positions of its points. It must be 1
	// to [MaxIDLen] bytes of valid UTF-8.
	ID string `json:"id"`

	// Weight is the node's relative share of the keys, from 1 to [MaxWeight]. A node of
	// weight 2 owns about twice as many keys as a node of weight 1. The default is 1.
	Weight int `json:"weight"`

	// Zone is the node's failure domain, such as a rack; see
	// [Snapshot.AppendZoneOwners]. It must be at most [MaxIDLen] bytes of valid UTF-8.
	// The default is the empty string, which counts as one zone.
	Zone string `json:"zone,omitempty"`

	// Meta is opaque application data of at most [MaxMetaLen] bytes, such as the node's
	// address. It does not affect placement, but it is encoded with the ring and
	// compared by [Ring.Equal]. The encodings of a ring preserve any bytes, whereas JSON
	// or XML of a bare Node preserves only valid text. The default is empty.
	Meta string `json:"meta,omitempty"`
}

func (n Node) withDefaults() Node {
	if n.Weight == 0 {
		n.Weight = 1
	}
	return n
}

func (n Node) validate() error {
	switch {
	case n.ID == "":
		return fmt.Errorf("empty node id: %w", ErrID)
	case len(n.ID) > MaxIDLen:
		return fmt.Errorf("node id of %d bytes (%.32q...) exceeds the limit of %d: %w", len(n.ID), n.ID, MaxIDLen, ErrID)
	case !utf8.ValidString(n.ID):
		return fmt.Errorf("node id %q: not UTF-8: %w", n.ID, ErrID)
	case n.Weight < 1 || n.Weight > MaxWeight:
		return fmt.Errorf("node %q: weight %d: want 1 to %d: %w", n.ID, n.Weight, MaxWeight, ErrWeight)
	case len(n.Zone) > MaxIDLen || !utf8.ValidString(n.Zone):
		return fmt.Errorf("node %q: zone of %d bytes: want valid UTF-8 of at most %d bytes: %w", n.ID, len(n.Zone), MaxIDLen, ErrID)
	case len(n.Meta) > MaxMetaLen:
		return fmt.Errorf("node %q: metadata of %d bytes exceeds the limit of %d: %w", n.ID, len(n.Meta), MaxMetaLen, ErrMeta)
	}
	return nil
}

// larger reports whether n is greater than o, comparing Weight, then Zone, then Meta.
func (n Node) larger(o Node) bool {
	if n.Weight != o.Weight {
		return n.Weight > o.Weight
	}
	if n.Zone != o.Zone {
		return n.Zone > o.Zone
	}
	return n.Meta > o.Meta
}
