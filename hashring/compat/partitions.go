package compat

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/clusterluck/clusterluck/hashring"
)

// partitions is the placement of buraksezer/consistent: a key hashes to a partition, and
// partitions are placed on a circle with bounded loads.
type partitions struct {
	owners []uint32 // by partition
	next   []uint32 // by server: its successor in the order of the names' hashes
}

// AppendPartitionOwners appends to dst the IDs of the first n nodes of a partition, and
// returns the extended slice. The partitions are numbered from 0. The first node is the
// partition's owner, as from GetPartitionOwner of buraksezer/consistent, and the order is that of
// its GetClosestNForPartition. A key's partition is its hash modulo Options.Partitions.
//
// It appends all nodes if t has fewer than n, and none if n < 1. It takes O(n) time, and does
// not allocate if dst has enough capacity.
//
// Only [BuraksezerV0] and [BuraksezerV1] have partitions. For any other scheme, the error
// wraps [errors.ErrUnsupported]. For a number that is not below Options.Partitions, or is
// negative, it wraps [hashring.ErrOptions]. On error, dst is returned unchanged.
func (t *Table) AppendPartitionOwners(dst []string, partition, n int) ([]string, error) {
	if !t.opts.Scheme.partitioned() {
		return dst, fmt.Errorf("compat: scheme %v has no partitions: %w", t.opts.Scheme, errors.ErrUnsupported)
	}
	if partition < 0 || partition >= t.opts.Partitions {
		return dst, fmt.Errorf("compat: got partition %d, want 0 to %d: %w", partition, t.opts.Partitions-1, hashring.ErrOptions)
	}
	if len(t.ids) == 0 {
		return dst, nil
	}

	server := t.parts.owners[partition]
	for range min(n, len(t.ids)) {
		dst = append(dst, t.ids[server])
		server = t.parts.next[server]
	}
	return dst, nil
}

// newPartitions gives each partition in turn to the first server on c that is not full.
func newPartitions(o Options, servers []server, c *circle) (partitions, error) {
	capacity := o.capacity(len(servers))
	loads := make([]int, len(servers))
	owners := make([]uint32, o.Partitions)
	var label [8]byte
	for p := range owners {
		binary.LittleEndian.PutUint64(label[:], uint64(p))
		allFull := c.walk(o.sum64(label[:]), true, func(server uint32) bool {
			owners[p] = server
			return loads[server] >= capacity
		})
		if allFull {
			return partitions{}, fmt.Errorf("%d partitions do not fit on %d nodes with at most %d each; raise Partitions or Load: %w",
				o.Partitions, len(servers), capacity, hashring.ErrOptions)
		}
		loads[owners[p]]++
	}
	return partitions{owners, o.nameSuccessors(servers)}, nil
}

// capacity returns the number of partitions that each of n servers may own.
func (o *Options) capacity(n int) int {
	mean := float64(o.Partitions) / float64(n)
	if o.Scheme == BuraksezerV0 {
		mean = math.Floor(mean)
	}
	return int(min(math.Ceil(mean*o.Load), float64(o.Partitions)))
}

// nameSuccessors returns the server that follows each server, cyclically, in the order of
// the hashes of their names.
func (o *Options) nameSuccessors(servers []server) []uint32 {
	order := make([]point, len(servers))
	for i, s := range servers {
		order[i] = point{o.sum64([]byte(s.name)), uint32(i)}
	}
	slices.SortStableFunc(order, func(a, b point) int { return cmp.Compare(a.pos, b.pos) })
	next := make([]uint32, len(servers))
	for i, p := range order {
		next[p.server] = order[(i+1)%len(order)].server
	}
	return next
}

func (o *Options) buraksezerPositions(name string, n int, add func(uint64)) {
	prefix, suffix := name, ""
	if o.Scheme == BuraksezerV1 {
		prefix, suffix = "", ":"+name
	}
	for label := range labels(prefix, suffix, n) {
		add(o.sum64(label))
	}
}

func (o *Options) sum64(data []byte) uint64 {
	if o.Hasher == nil {
		return xxhash.Sum64(data)
	}
	return o.Hasher.Sum64(data)
}

// owner returns the server of the partition of key.
func (p *partitions) owner(o *Options, key string) uint32 {
	hash := o.sum64(readOnly(key))
	return p.owners[hash%uint64(len(p.owners))]
}

// walk passes each server to visit, starting with first, until visit returns false.
func (p *partitions) walk(first uint32, visit func(server uint32) bool) {
	server := first
	for range p.next {
		if !visit(server) {
			return
		}
		server = p.next[server]
	}
}
