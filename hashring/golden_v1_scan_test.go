package hashring_test

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/zeebo/xxh3"
)

// A v1Scan is a brute-force implementation of layout v1 and its encodings, written
// from docs/internals/ring-format.md. It shares no code with the package.
type v1Scan struct {
	v1Ring
	w *referenceRing
}

func newV1Scan(r v1Ring) *v1Scan {
	w := newReferenceRing(hashring.Options{Points: r.Points, Probes: r.Probes}, 0)
	for _, n := range r.nodes {
		w.nodes[n.ID] = n
	}
	w.lay()
	return &v1Scan{r, w}
}

func (s *v1Scan) zoneOwners(from, n int) (ids []string) {
	zone := make(map[string]string)
	for _, n := range s.nodes {
		zone[n.ID] = n.Zone
	}
	var passed, zones []string
	for _, id := range s.w.distinct(from, 1, len(s.nodes), "") {
		if slices.Contains(zones, zone[id]) {
			passed = append(passed, id)
			continue
		}
		ids, zones = append(ids, id), append(zones, zone[id])
	}
	ids = append(ids, passed...)
	return ids[:min(n, len(ids))]
}

// answer computes the golden record of the ring.
func (s *v1Scan) answer() v1Ring {
	r := s.v1Ring
	r.Fingerprint = hex.EncodeToString(s.fingerprint())
	r.Binary, r.JSON = hex.EncodeToString(s.binary()), s.json()
	r.Nodes, r.Size = v1Nodes(r.nodes), len(s.w.points)
	var lines []string
	arcs := make(map[string]uint64)
	for i, p := range s.w.points {
		lines = append(lines, fmt.Sprintf("%011x %s", p.at, p.id))
		arcs[p.id] += (p.at-s.w.points[(i+r.Size-1)%r.Size].at-1)%(1<<44) + 1
	}
	r.points(lines)
	for _, n := range s.sorted() {
		if r.Probes == 1 {
			r.Arcs = append(r.Arcs, fmt.Sprint(n.ID, " ", arcs[n.ID]))
		}
		first := s.w.firstOf(n.ID)
		r.Neighbors = append(r.Neighbors, v1Neighbors{n.ID, s.w.distinct(first, 1, 3, n.ID), s.w.distinct(first, -1, 3, n.ID)})
	}
	for _, key := range v1Keys() {
		h := xxh3.HashString(key)
		k := v1Key{Key: strconv.QuoteToASCII(key), Hash: fmt.Sprintf("%016x", h)}
		if r.Size > 0 {
			from := s.w.startHash(h)
			k.Owners, k.ZoneOwners, k.Preceding = s.w.distinct(from, 1, 4, ""), s.zoneOwners(from, 4), s.w.distinct(s.w.before(key), -1, 3, "")
		}
		r.Keys = append(r.Keys, k)
	}
	for _, h := range s.edges() {
		owner := ""
		if r.Size > 0 {
			owner = s.w.points[s.w.startHash(h)].id
		}
		r.Hashes = append(r.Hashes, v1Hash{fmt.Sprintf("%016x", h), owner})
	}
	return r
}

// edges returns boundary hashes: at points, one position before and after them, and
// at the ends of the circle.
func (s *v1Scan) edges() []uint64 {
	hashes := []uint64{0, 1<<64 - 1}
	for i := 0; i < len(s.w.points); i += 1 + len(s.w.points)/8 {
		at := s.w.points[i].at
		hashes = append(hashes, (at-1)<<20|0xfffff, at<<20, at<<20|0xfffff, (at+1)<<20)
	}
	return hashes
}

func (s *v1Scan) sorted() []hashring.Node {
	return slices.SortedFunc(slices.Values(s.nodes), func(a, b hashring.Node) int { return cmp.Compare(a.ID, b.ID) })
}

// v1Node returns the encoding of a node.
func v1Node(n hashring.Node) (b []byte) {
	text := func(s string) { b = append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	text(n.ID)
	b = binary.AppendUvarint(b, uint64(n.Weight))
	text(n.Zone)
	text(n.Meta)
	return b
}

func (s *v1Scan) fingerprint() []byte { return rawFingerprint(0, s.Points, s.Probes, s.nodes) }

// rawFingerprint computes a fingerprint for any layout.
func rawFingerprint(layout byte, points, probes int, nodes []hashring.Node) []byte {
	var high, low uint64
	for _, n := range nodes {
		h := xxh3.Hash128(v1Node(n))
		high, low = high+h.Hi, low+h.Lo
	}
	var b []byte
	for _, v := range []uint64{uint64(layout), uint64(points), uint64(probes), uint64(len(nodes)), high, low} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	h := xxh3.Hash128(b)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, h.Hi), h.Lo)
}

func (s *v1Scan) binary() []byte {
	b := append([]byte("CLHR"), 1, 0)
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.Points)), uint64(s.Probes))
	b = append(b, s.fingerprint()...)
	b = binary.AppendUvarint(b, uint64(len(s.nodes)))
	for _, n := range s.sorted() {
		b = append(b, v1Node(n)...)
	}
	return b
}

func (s *v1Scan) json() json.RawMessage {
	var nodes []string
	for _, n := range s.sorted() {
		fields := fmt.Sprintf(`{"id":%s,"weight":%d`, v1Quote(n.ID), n.Weight)
		if n.Zone != "" {
			fields += `,"zone":` + v1Quote(n.Zone)
		}
		switch {
		case n.Meta != strings.ToValidUTF8(n.Meta, "?"):
			fields += `,"meta_base64":` + v1Quote([]byte(n.Meta))
		case n.Meta != "":
			fields += `,"meta":` + v1Quote(n.Meta)
		}
		nodes = append(nodes, fields+"}")
	}
	return json.RawMessage(fmt.Sprintf(`{"version":1,"layout":"v1","points":%d,"probes":%d,"fingerprint":"%x","nodes":[%s]}`,
		s.Points, s.Probes, s.fingerprint(), strings.Join(nodes, ",")))
}

// v1Quote returns the JSON encoding of a string, or of a byte slice as base64.
func v1Quote(v any) string {
	quoted, _ := json.Marshal(v) // neither can fail
	return string(quoted)
}
