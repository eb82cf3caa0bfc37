package compat

import (
	"cmp"
	"crypto/fips140"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/hashring"
)

// maxRingSize is the largest ring size that gRPC and Envoy accept.
const maxRingSize = 1 << 23

// maxPartitions limits Options.Partitions.
const maxPartitions = 1 << 20

// Options selects a scheme and repeats the other system's settings. Setting a field
// that the scheme does not use is an error.
type Options struct {
	// Scheme is the system to agree with. It is required.
	Scheme Scheme

	// Hash is the key hash of [Twemproxy]. The default is [FNV1a64].
	Hash KeyHash

	// Tag is the hash_tag of [Twemproxy]: two bytes, such as "{}", that delimit the
	// hashed part of a key as in [HashTag]. The default is to hash the whole key.
	Tag string

	// Points is the number of points (virtual nodes) per server, at most 65,536. It is the
	// ReplicationFactor of buraksezer/consistent. The default is 50 for [Groupcache], and 20
	// for [Stathat], [BuraksezerV0] and [BuraksezerV1].
	Points int

	// MinSize and MaxSize are the minRingSize and maxRingSize of [RingHash], at most
	// 8,388,608. Pass the effective values: grpc-go lowers both to GRPC_RING_HASH_CAP,
	// which is 4096 unless set. The defaults are 1024 and 4096.
	MinSize, MaxSize int

	// Weighted reports that the [Spymemcached] locator was given a map of weights,
	// which can change the placement even if they are equal. The default is false.
	Weighted bool

	// Partitions is the PartitionCount of buraksezer/consistent, at most 1,048,576. The
	// default is 271.
	Partitions int

	// Load is the Load of buraksezer/consistent: the limit on a node's partitions, as a
	// multiple of the mean. The default is 1.25.
	Load float64

	// Hasher is the Hasher of buraksezer/consistent. It must be safe for concurrent use, and
	// must not modify or keep its argument. The default is XXH64, as in cespare/xxhash.
	Hasher interface{ Sum64([]byte) uint64 }
}

func (o Options) withDefaults() Options {
	switch o.Scheme {
	case Groupcache:
		o.Points = cmp.Or(o.Points, 50)
	case Stathat:
		o.Points = cmp.Or(o.Points, 20)
	case BuraksezerV0, BuraksezerV1:
		o.Points = cmp.Or(o.Points, 20)
		o.Partitions = cmp.Or(o.Partitions, 271)
		o.Load = cmp.Or(o.Load, 1.25)
	case RingHash:
		o.MinSize, o.MaxSize = cmp.Or(o.MinSize, 1024), cmp.Or(o.MaxSize, 4096)
	}
	return o
}

// validate returns an error for the first option that is unsupported or out of range.
func (o Options) validate() error {
	if !o.Scheme.valid() {
		return errScheme(uint8(o.Scheme))
	}
	if err := o.checkSupported(); err != nil {
		return err
	}
	if o.Scheme.usesMD5() && fips140.Enforced() {
		return fmt.Errorf("scheme %v needs MD5, which GODEBUG=fips140=only forbids: %w", o.Scheme, hashring.ErrOptions)
	}
	return o.checkRanges()
}

// checkSupported rejects an option that the scheme would ignore.
func (o Options) checkSupported() error {
	unused := func(field string) error {
		return fmt.Errorf("scheme %v does not support the option %s: %w", o.Scheme, field, hashring.ErrOptions)
	}
	switch s := o.Scheme; {
	case o.Hash != FNV1a64 && s != Twemproxy:
		return unused("Hash")
	case o.Tag != "" && s != Twemproxy:
		return unused("Tag")
	case o.Points != 0 && !s.fixedPoints():
		return unused("Points")
	case o.MinSize != 0 && s != RingHash:
		return unused("MinSize")
	case o.MaxSize != 0 && s != RingHash:
		return unused("MaxSize")
	case o.Weighted && s != Spymemcached:
		return unused("Weighted")
	case o.Partitions != 0 && !s.partitioned():
		return unused("Partitions")
	case o.Load != 0 && !s.partitioned():
		return unused("Load")
	case o.Hasher != nil && !s.partitioned():
		return unused("Hasher")
	}
	return nil
}

// checkRanges rejects a value that no scheme accepts.
func (o Options) checkRanges() error {
	switch {
	case o.Partitions < 0 || o.Partitions > maxPartitions:
		return fmt.Errorf("option Partitions %d: want 1 to %d: %w", o.Partitions, maxPartitions, hashring.ErrOptions)
	case o.Load < 0 || math.IsNaN(o.Load) || math.IsInf(o.Load, 0):
		return fmt.Errorf("option Load %v: want a positive, finite number: %w", o.Load, hashring.ErrOptions)
	case o.Hash > MD5:
		return fmt.Errorf("option Hash %d: want FNV1a64 or MD5: %w", o.Hash, hashring.ErrOptions)
	case o.Tag != "" && len(o.Tag) != 2:
		return fmt.Errorf("option Tag %q: want two bytes: %w", o.Tag, hashring.ErrOptions)
	case o.Points < 0 || o.Points > hashring.MaxWeight:
		return fmt.Errorf("option Points %d: want 1 to %d: %w", o.Points, hashring.MaxWeight, hashring.ErrOptions)
	case o.MinSize < 0 || o.MinSize > o.MaxSize || o.MaxSize > maxRingSize:
		return fmt.Errorf("options MinSize %d and MaxSize %d: want 1 <= MinSize <= MaxSize <= %d: %w",
			o.MinSize, o.MaxSize, maxRingSize, hashring.ErrOptions)
	}
	return nil
}

// A server is a validated node.
type server struct {
	id     string
	name   string // the part of the ID that is hashed
	weight int
}

// servers validates nodes against the limits of hashring and the scheme.
func (o Options) servers(nodes []hashring.Node) ([]server, error) {
	if len(nodes) > hashring.MaxNodes {
		return nil, fmt.Errorf("%d nodes exceed the limit of %d: %w", len(nodes), hashring.MaxNodes, hashring.ErrTooManyNodes)
	}
	servers := make([]server, len(nodes))
	ids := make(map[string]string, len(nodes)) // by name
	for i, n := range nodes {
		s := server{id: n.ID, name: n.ID, weight: cmp.Or(n.Weight, 1)}
		if o.Scheme == Libmemcached || o.Scheme == LibmemcachedPlain || o.Scheme == Twemproxy {
			s.name = strings.TrimSuffix(s.name, ":11211")
		}
		switch other, listed := ids[s.name]; {
		case s.name == "" || len(n.ID) > hashring.MaxIDLen || !utf8.ValidString(n.ID):
			return nil, fmt.Errorf("node id %.64q: want a server name of 1 to %d bytes of UTF-8: %w", n.ID, hashring.MaxIDLen, hashring.ErrID)
		case listed:
			return nil, fmt.Errorf("nodes %q and %q name the same server: %w", other, n.ID, hashring.ErrDuplicate)
		case s.weight < 1 || s.weight > hashring.MaxWeight:
			return nil, fmt.Errorf("node %q: weight %d: want 1 to %d: %w", n.ID, n.Weight, hashring.MaxWeight, hashring.ErrWeight)
		case s.weight > 1 && o.Scheme == Spymemcached && !o.Weighted:
			return nil, fmt.Errorf("node %q: weight %d: scheme %v needs the option Weighted: %w", n.ID, n.Weight, o.Scheme, hashring.ErrOptions)
		case s.weight > 1 && (o.Scheme.fixedPoints() || o.Scheme == GoRedis):
			return nil, fmt.Errorf("node %q: weight %d: scheme %v has no weights: %w", n.ID, n.Weight, o.Scheme, hashring.ErrOptions)
		}
		servers[i], ids[s.name] = s, n.ID
	}
	return servers, nil
}
