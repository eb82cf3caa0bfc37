package liveness

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

// A peer is a node that this member probes, or has a link to.
type peer struct {
	node    string
	place   uint64        // the hash of the node's ID, for orders that all members share
	srtt    time.Duration // smoothed round-trip time; 0 if none was measured
	listed  Status        // Alive if it is among turns, Down if among fallen, Left if in neither
	watched bool
	linked  bool
	broke   bool  // the last link of this epoch ended hard, and has not been replaced
	refused bool  // the redial was then refused, which is hard evidence
	redials uint8 // since the link broke
	astray  uint8 // consecutive probes that were answered only indirectly

	failures uint8   // consecutive unanswered probes, up to 100
	failing  instant // when the first of those ended
	strayed  instant // when astray last grew
	since    instant // when monitoring started, or the node last announced that it is alive

	unlinked  instant // when its last link ended; 0 if never
	sought    instant // when a failed dial last triggered a probe; 0 if never
	corrected instant // when [Detector.correct] last sent it a record; 0 if never
}

// peers holds all peers by ID, and the watched ones in two lists that ascend by place.
type peers struct {
	byNode map[string]*peer
	turns  []*peer // watched, and not down
	fallen []*peer // watched, and down
}

// get returns the peer of a node, and creates it if necessary.
func (s *peers) get(node string) *peer {
	p := s.byNode[node]
	if p == nil {
		p = &peer{node: node, place: merkle.Place(node), listed: Left}
		s.byNode[node] = p
	}
	return p
}

// forget drops a peer that is neither watched nor linked.
func (s *peers) forget(p *peer) {
	if !p.watched && !p.linked {
		delete(s.byNode, p.node)
	}
}

// sort moves a peer to the right list after its status or its watched flag has changed.
func (s *peers) sort(p *peer, status Status) {
	switch {
	case !p.watched:
		status = Left
	case status == Suspect:
		status = Alive
	}
	if p.listed == status {
		return
	}
	if list := s.list(p.listed); list != nil {
		i, _ := slices.BinarySearchFunc(*list, p, inCircle)
		*list = slices.Delete(*list, i, i+1)
	}
	if list := s.list(status); list != nil {
		i, _ := slices.BinarySearchFunc(*list, p, inCircle)
		*list = slices.Insert(*list, i, p)
	}
	p.listed = status
}

func (s *peers) list(status Status) *[]*peer {
	switch status {
	case Alive:
		return &s.turns
	case Down:
		return &s.fallen
	}
	return nil
}

// inCircle orders peers by place, and then by ID.
func inCircle(p, q *peer) int {
	return cmp.Or(cmp.Compare(p.place, q.place), strings.Compare(p.node, q.node))
}

// next returns the peer to probe in a round, or nil if there is none. Members form a circle,
// and each probes its successor in the first round, the next one in the second, and so on.
// While they agree on the round, every node is probed once in every round, by a different
// member each time. With random choice, a silent node would go unprobed for five rounds in
// about one case in a hundred.
//
// If times is 2, next returns the target of that peer, if 3 the target of that target, and so
// on. It returns nil if that is this member.
func (s *peers) next(self uint64, round uint32, times int) *peer {
	n := len(s.turns)
	if n == 0 {
		return nil
	}
	i, _ := slices.BinarySearchFunc(s.turns, self, func(p *peer, self uint64) int { return cmp.Compare(p.place, self) })
	step := times * (1 + int(round%uint32(n))) % (n + 1)
	if step == 0 {
		return nil
	}
	return s.turns[(i+step-1)%n]
}
