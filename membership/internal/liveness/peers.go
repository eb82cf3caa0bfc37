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
	place   uint64        // of the node in orders that all members agree on
	srtt    time.Duration // of a round trip; 0 if none was measured
	listed  Status        // Alive if it is among turns, Down if among fallen, Left if in neither
	watched bool
	linked  bool
	broke   bool  // the last link of this epoch ended hard, and no next one came up yet
	refused bool  // nor will it: hard evidence
	redials uint8 // since the link broke
	astray  uint8 // probes in a row that the node answered only to others

	failures uint8   // probes in a row that got no answer, up to 100
	failing  instant // when the first of those ended
	strayed  instant // when astray last grew
	since    instant // when monitoring started, or the node last announced that it is alive

	sought    instant // when it was last probed because it could not be dialed; 0 if never
	corrected instant // when the node was last told of a record that it is below; 0 if never
}

// peers are all of them, and those that are watched by whether they are worth a
// probe, ascending by place.
type peers struct {
	byNode map[string]*peer
	turns  []*peer // watched, and not down
	fallen []*peer // watched, and down
}

// get returns the peer of a node, and makes one if there is none.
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

// sort puts a peer into the list where it belongs after its status changed, or
// whether it is watched.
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

// inCircle is the order of the lists.
func inCircle(p, q *peer) int {
	return cmp.Or(cmp.Compare(p.place, q.place), strings.Compare(p.node, q.node))
}

// next returns whom to probe in a round, nil if nobody. Members stand in a circle, and
// each probes the next one in the first round, the one after that in the second, and
// so on. So long as they agree on the round, each node is probed once in every round,
// by another member each time: where members pick by chance, a node that fell silent
// is overlooked for five rounds in one case of a hundred.
//
// With times 2 it is whom that node would probe in turn, with 3 whom the one after it
// would, and so on; nil if that is this member.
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
