package hashring

import (
	"fmt"
	"math/bits"

	"github.com/zeebo/xxh3"
)

const (
	multiProbeDefault = 21
	multiProbeMax     = 64
	// multiProbeReach is the number of consecutive buckets that one bit of the filter
	// covers.
	multiProbeReach = 5
)

// A MultiProbe is a [Placement] that implements multi-probe consistent hashing
// (Appleton and O'Reilly, 2015). Each node has one point on a circle per unit of
// weight. A key is hashed to several positions, called probes, and belongs to the point
// at the shortest clockwise distance from any of them. With the default of 21 probes
// and 10 to 1000 nodes, the peak-to-mean load ratio is about 1.07, averaged over sets
// of IDs.
//
// The minimum load is less well controlled: a node whose point closely follows another
// gets few keys, and in a large cluster it may get almost none. The standard deviation
// of the load is 0.16 of the mean. Multiplying all weights by 10 reduces it to 0.05,
// and the least loaded of 1000 nodes then gets 0.77 of the mean.
//
// A MultiProbe is immutable and safe for concurrent use; create a new one to change the
// nodes. The zero MultiProbe has no nodes.
//
// A node's points are outputs 0, 1, 2, ... of a SplitMix64 generator seeded with
// xxh3(id), as in [V1], but using all 64 bits. Probe i of a key with hash h, counting
// from 1, is mix64(h) * f mod 2^64. Here mix64 is the SplitMix64 finalizer, and f is
// output i-1 of SplitMix64 seeded with 0, with its lowest bit set. Ties in distance are
// broken by probe number and then by node ID.
//
// If another placement has already divided the keys, use a different hash; see [Placement].
//
// Encoders return an error for a MultiProbe. Encode the arguments of its constructor instead.
type MultiProbe struct {
	noEncoding
	points  []uint64 // sorted by position, then by id
	owners  []int32  // by point: the index of its node
	starts  []uint32 // by bucket: the index of the first point in or after it
	factors []uint64 // by probe: the multiplier of the hash
	// filter divides the circle into finer buckets than starts does. A bucket's bit is
	// set if there is a point within multiProbeReach buckets, counting itself.
	filter      []uint64
	startShift  uint8
	filterShift uint8
	ids         placedIDs
}

// NewMultiProbe returns a MultiProbe over nodes that uses the given number of probes,
// from 1 to 64; 0 selects the default of 21. It takes O(points) time, and the result
// uses 23 to 34 bytes per point, and 16 per node.
//
// The error wraps [ErrOptions] if probes is out of range, and [ErrTooManyPoints] if the
// total weight exceeds [MaxPoints]. For invalid nodes it wraps [ErrID], [ErrDuplicate],
// [ErrWeight], [ErrMeta] or [ErrTooManyNodes], as with [New].
func NewMultiProbe(nodes []Node, probes int) (*MultiProbe, error) {
	if probes == 0 {
		probes = multiProbeDefault
	}
	if probes < 1 || probes > multiProbeMax {
		return nil, fmt.Errorf("hashring: multiprobe: probes %d: want 1 to %d: %w", probes, multiProbeMax, ErrOptions)
	}
	sorted, err := placedNodes(nodes)
	if err != nil {
		return nil, fmt.Errorf("hashring: multiprobe: %w", err)
	}
	total := int64(0)
	for _, n := range sorted {
		total += int64(n.weight)
	}
	if err := checkPoints(total); err != nil {
		return nil, fmt.Errorf("hashring: multiprobe: %w", err)
	}
	m := &MultiProbe{factors: make([]uint64, probes), ids: placedIDsOf(nodes)}
	for i := range m.factors {
		m.factors[i] = mix64(uint64(i+1)*golden) | 1
	}
	if total > 0 {
		m.place(sorted, int(total))
		m.sift()
	}
	return m, nil
}

// place generates and sorts the points of nodes that are sorted by ID. It uses a counting
// sort by bucket, and then an insertion sort within the buckets.
func (m *MultiProbe) place(sorted []placedNode, total int) {
	at, owners := make([]uint64, 0, total), make([]int32, 0, total)
	for _, n := range sorted {
		seed := n.seed
		for range n.weight {
			seed += golden
			at, owners = append(at, mix64(seed)), append(owners, n.index)
		}
	}
	buckets := bits.Len64(2*uint64(total) - 1)
	m.startShift = uint8(64 - buckets)
	m.starts = make([]uint32, 1<<buckets)
	for _, p := range at {
		m.starts[p>>m.startShift]++
	}
	sum := uint32(0)
	for i, count := range m.starts {
		sum += count
		m.starts[i] = sum
	}
	// Each element of starts is now the end of its bucket. Filling the buckets backward
	// turns it into the start, and keeps a bucket's points in order of ID.
	m.points, m.owners = make([]uint64, total), make([]int32, total)
	for i := total - 1; i >= 0; i-- {
		b := at[i] >> m.startShift
		m.starts[b]--
		m.points[m.starts[b]], m.owners[m.starts[b]] = at[i], owners[i]
	}
	// Points in separate buckets are in order already, so one insertion sort
	// over all moves points within buckets only, and leaves ties by id.
	for i := 1; i < total; i++ {
		p, owner, j := m.points[i], m.owners[i], i
		for ; j > 0 && m.points[j-1] > p; j-- {
			m.points[j], m.owners[j] = m.points[j-1], m.owners[j-1]
		}
		m.points[j], m.owners[j] = p, owner
	}
}

// sift builds the filter, with one to two buckets for each pair of a point and a probe,
// and at least 64. On average, 2.5 to 5 of a key's probes then hit. In all but a few
// percent of lookups, one of the hits is nearer to a point than any miss can be.
func (m *MultiProbe) sift() {
	pairs := uint64(len(m.points)) * uint64(len(m.factors))
	buckets := max(bits.Len64(pairs), 6)
	m.filterShift = uint8(64 - buckets)
	m.filter = make([]uint64, 1<<(buckets-6))
	for _, p := range m.points {
		for i := range uint64(multiProbeReach) {
			b := (p>>m.filterShift - i) & (1<<buckets - 1)
			m.filter[b>>6] |= 1 << (b & 63)
		}
	}
}

// Owner returns the ID of the node that owns key, which it hashes with xxh3. ok is false
// if there are no nodes. It does not allocate.
func (m *MultiProbe) Owner(key string) (id string, ok bool) {
	return m.ids.at(m.Locate(xxh3.HashString(key)))
}

// Locate returns the owner of the key with the given hash, as an index into the slice
// passed to [NewMultiProbe], or -1 if there are no nodes.
func (m *MultiProbe) Locate(hash uint64) int {
	if len(m.ids) == 0 {
		return -1
	}
	// Test all probes against the filter without branching, and search the points
	// only for the few that hit. A probe that misses has no point within reach-1
	// buckets, so all probes must be searched only if no hit is closer than that.
	hash = mix64(hash)
	hits, shift := uint64(0), m.filterShift&63
	for i, factor := range m.factors {
		b := hash * factor >> shift
		hits |= m.filter[b>>6] >> (b & 63) & 1 << (i & 63)
	}
	distance, at := m.nearest(hash, hits)
	if distance>>shift >= multiProbeReach-1 {
		_, at = m.nearest(hash, 1<<len(m.factors)-1)
	}
	return int(m.owners[at])
}

// nearest returns the least distance from the given probes to the next point,
// and that point.
func (m *MultiProbe) nearest(hash, probes uint64) (distance uint64, at int) {
	distance = 1<<64 - 1
	for ; probes != 0; probes &= probes - 1 {
		p := hash * m.factors[bits.TrailingZeros64(probes)]
		i := int(m.starts[p>>(m.startShift&63)])
		for i < len(m.points) && m.points[i] < p {
			i++
		}
		if i == len(m.points) {
			i = 0
		}
		if d := m.points[i] - p; d < distance {
			distance, at = d, i
		}
	}
	return distance, at
}

// Len returns the number of nodes.
func (m *MultiProbe) Len() int { return len(m.ids) }
