package compat

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/clusterluck/clusterluck/hashring"
)

// A Picker maps a key to the ID of its owner. [*Table], [*hashring.Ring],
// [*hashring.Snapshot] and every [hashring.Placement] with named nodes implement it.
type Picker interface {
	// Owner returns the ID of the node that owns key; ok is false if no node does.
	Owner(key string) (id string, ok bool)
}

// A Table maps keys to nodes as another system does. It is immutable and safe for
// concurrent use. Build a new Table when the nodes change, and use [Table.Successors] to
// skip a failed one. The zero Table has no nodes.
//
// Encoders return an error for a Table. Encode the arguments of its constructor instead.
type Table struct {
	noEncoding
	opts    Options
	ids     []string
	weights []int
	circle  circle     // every scheme except GoRedis
	shards  rendezvous // GoRedis
	parts   partitions // BuraksezerV0 and BuraksezerV1
	ties    int
}

// New returns the Table of the given nodes, which must be in the order of the other
// system's configuration. Each [Scheme] describes how to spell a node's ID. Zone and
// Meta do not affect placement and are not kept. New takes O(p log p) time for p
// points, and the Table uses at most 24 bytes per point and 4 per partition.
//
// The error wraps [hashring.ErrOptions] for an option or a weight that the scheme does
// not support, if the partitions do not fit within Options.Load, and for a scheme that
// needs MD5 under GODEBUG=fips140=only. Otherwise it wraps [hashring.ErrID],
// [hashring.ErrDuplicate], [hashring.ErrWeight], [hashring.ErrTooManyNodes] or
// [hashring.ErrTooManyPoints].
func New(o Options, nodes ...hashring.Node) (*Table, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("compat: %w", err)
	}
	servers, err := o.servers(nodes)
	if err != nil {
		return nil, fmt.Errorf("compat: %w", err)
	}
	if o.Scheme == Twemproxy {
		// Twemproxy sorts its servers this way, which decides ties.
		slices.SortFunc(servers, func(a, b server) int {
			return cmp.Or(cmp.Compare(len(a.name), len(b.name)), cmp.Compare(a.name, b.name))
		})
	}
	t := &Table{opts: o, ids: make([]string, len(servers)), weights: make([]int, len(servers))}
	for i, s := range servers {
		t.ids[i], t.weights[i] = s.id, s.weight
	}
	switch {
	case len(nodes) == 0:
	case o.Scheme == GoRedis:
		t.shards, t.ties = newRendezvous(servers)
	default:
		points, err := o.points(servers)
		if err != nil {
			return nil, fmt.Errorf("compat: %w", err)
		}
		laterWins := o.Scheme == Spymemcached || o.Scheme == Groupcache || o.Scheme == Stathat || o.Scheme.partitioned()
		t.circle, t.ties = newCircle(points, laterWins)
		if o.Scheme.partitioned() {
			if t.parts, err = newPartitions(o, servers, &t.circle); err != nil {
				return nil, fmt.Errorf("compat: %w", err)
			}
		}
	}
	return t, nil
}

// Owner returns the ID of the node that owns key, as it was passed to [New]. ok is
// false if there are no nodes, and for the empty key under [Nginx].
//
// Owner does not allocate. It takes O(1) expected time after hashing the key, or
// O(nodes) under [GoRedis].
func (t *Table) Owner(key string) (id string, ok bool) {
	switch {
	case !t.places(key):
		return "", false
	case t.opts.Scheme == GoRedis:
		return t.ids[t.shards.owner(HashTag(key))], true
	case t.opts.Scheme.partitioned():
		return t.ids[t.parts.owner(&t.opts, key)], true
	}
	return t.ids[t.circle.owner(t.position(key))], true
}

// places reports whether key has an owner.
func (t *Table) places(key string) bool {
	return len(t.ids) > 0 && (key != "" || t.opts.Scheme != Nginx)
}

// position returns the position of key on the circle.
func (t *Table) position(key string) uint64 {
	switch t.opts.Scheme {
	case Libmemcached, Spymemcached:
		return widen(md5Word(key))
	case LibmemcachedPlain:
		return widen(oneAtATime(key))
	case Twemproxy:
		return widen(twemproxyHash(key, t.opts.Hash, t.opts.Tag))
	case RingHash:
		return xxhash.Sum64String(key)
	case Stathat:
		return widen(crc(key)) + 1 // the first point strictly after the key
	case Serialx:
		return serialxHash(readOnly(key)) + 1 // likewise
	default: // Nginx and Groupcache
		return widen(crc(key))
	}
}

// Len returns the number of nodes.
func (t *Table) Len() int { return len(t.ids) }

// Ties returns the number of positions that two or more nodes share. If it is zero,
// the order of the nodes does not matter.
//
// The node listed later wins a tie under [Spymemcached], [Groupcache], [Stathat],
// [BuraksezerV0] and [BuraksezerV1].
// Under [Twemproxy] the shorter name wins, and then the bytewise smaller one. Under the
// other schemes the node listed earlier wins. Twemproxy, nginx, gRPC and go-redis do not
// guarantee a winner, so some builds may disagree with the Table about the keys of a
// shared position.
func (t *Table) Ties() int { return t.ties }

// noEncoding makes the standard encoders fail for the type that embeds it.
type noEncoding struct{}

// MarshalText always returns an error that wraps [errors.ErrUnsupported], so that
// encoding/json and encoding/xml do not silently write an empty value.
func (noEncoding) MarshalText() ([]byte, error) {
	return nil, fmt.Errorf("compat: type has no encoding: encode the arguments of its constructor instead: %w", errors.ErrUnsupported)
}

// MarshalBinary always returns the same error as MarshalText.
func (n noEncoding) MarshalBinary() ([]byte, error) { return n.MarshalText() }
