package admission_test

import (
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A scene is the input of a decision at the node "me" about a message from the node "you". Both
// start as members of one ring, in its first epoch, and each test row changes what it needs.
type scene struct {
	admission.Facts
	in     admission.Invitation // also holds the ring, epoch and entries of any other message
	fork   message.Fork
	why    message.RejectReason
	flag   bool // the boolean argument of the decision, if it has one
	table  map[string]*placement.Entry
	peers  map[string]admission.Peer
	census admission.Census
	forged *placement.Entry // is not authorized

	rng *rand.Rand
	now time.Time
}

func newScene() *scene {
	s := &scene{table: map[string]*placement.Entry{}, rng: rand.New(rand.NewPCG(1, 2)), now: time.Unix(1e9, 0)}
	s.Facts = admission.Facts{View: s, ID: "me", Ring: message.Identity{Name: "ring", RingIDs: []uint64{1}}}
	s.peers = map[string]admission.Peer{"you": {Seen: true}, "third": {Seen: true, Alive: true}}
	for _, id := range []string{"me", "you", "third"} {
		s.table[id] = s.op(nil, id, placement.Met, id)
	}
	s.in = admission.Invitation{From: "you", Self: s.table["you"], Peer: s.table["me"], Meeting: true}
	s.senderIn(1)
	s.census = admission.Census{Most: message.Side{Live: 1, First: "me"}, Voters: 3}
	s.fork = message.Fork{Side: message.Side{Live: 2, First: "third"}}
	return s
}

func (s *scene) Entry(id string) *placement.Entry   { return s.table[id] }
func (s *scene) Known(id string) *placement.Entry   { return s.table[id] }
func (s *scene) Authorized(e *placement.Entry) bool { return e != s.forged }
func (s *scene) Peer(id string) admission.Peer      { return s.peers[id] }

// Census reports a minority if it has to disregard members.
func (s *scene) Census(_ string, disregard admission.Homes) admission.Census {
	if len(disregard) > 0 {
		return admission.Census{Voters: 3}
	}
	return s.census
}

// op returns the entry of id after an operation by a new author, which supersedes e.
func (s *scene) op(e *placement.Entry, id string, reason placement.Reason, by string) *placement.Entry {
	return s.write(e, id, placement.Op{Reason: reason, By: by})
}

func (s *scene) write(e *placement.Entry, id string, op placement.Op) *placement.Entry {
	s.now = s.now.Add(time.Second)
	author := placement.NewAuthor(s.rng)
	return author.Write(s.now, e, id, op)
}

// decide applies an operation of this node to its table.
func (s *scene) decide(id string, reason placement.Reason) {
	s.table[id] = s.op(s.table[id], id, reason, "me")
}

// claim applies an operation of the sender to its entry for this node.
func (s *scene) claim(reason placement.Reason) { s.in.Peer = s.op(s.in.Peer, "me", reason, "you") }

// senderIn puts the sender into the ring with the given ID.
func (s *scene) senderIn(ring uint64) {
	s.in.Ring = message.Identity{Name: "ring", RingIDs: []uint64{ring}}
	s.in.Reserved = []*placement.Entry{s.op(nil, message.RingIDKey(ring), placement.Founded, "you")}
}

// epoch returns the epoch after the given number of collections.
func epoch(collections uint64, tombs ...*placement.Entry) *message.Epoch {
	return &message.Epoch{ID: collections << 32, Parent: (collections - 1) << 32, Tombs: tombs}
}

func (s *scene) ownEpoch(e *message.Epoch)    { s.Epoch, s.Ring.Epoch = e, e.ID }
func (s *scene) senderEpoch(e *message.Epoch) { s.in.Epoch, s.in.Ring.Epoch = e, e.ID }

func (s *scene) alone() {
	s.Alone, s.Ring.RingIDs = true, nil
	clear(s.table)
}

// exit makes the node remember that it has left the sender's ring.
func (s *scene) exit() {
	s.Past = s.Past.With(s.op(s.in.Peer, "me", placement.Left, "me"), s.in.Reserved, 0)
}

// leftAndMoved makes the node remember that it has left the sender's ring, by an exit that its own entry supersedes.
func (s *scene) leftAndMoved() {
	s.decide("me", placement.Left)
	s.Past = s.Past.With(s.table["me"], s.in.Reserved, 0)
	s.decide("me", placement.Met)
}

// leftBehind puts the sender into a ring that this node, which may rejoin, has given up by itself.
func (s *scene) leftBehind() {
	s.senderIn(2)
	s.Past = s.Past.With(s.op(s.in.Peer, "me", placement.Evicted, "me"), s.in.Reserved, 0)
	s.Readmit = true
}

// evictThird makes the sender's entries evict another member.
func (s *scene) evictThird() {
	s.in.Entries = []*placement.Entry{s.op(s.table["third"], "third", placement.Evicted, "you")}
}

// mutualEviction makes the sender's entries evict another member, by an author that this node has evicted.
func (s *scene) mutualEviction() {
	s.table["fourth"] = s.op(nil, "fourth", placement.Met, "fourth")
	s.decide("fourth", placement.Evicted)
	s.in.Entries = []*placement.Entry{s.op(s.table["third"], "third", placement.Evicted, "fourth")}
}

// overruledEviction gives this node an eviction of the sender, which has lost against a later insertion.
func (s *scene) overruledEviction() {
	s.decide("you", placement.Evicted)
	s.table["you"] = placement.Merge(s.table["you"], s.op(nil, "you", placement.Inserted, "third"))
}

// majority gives this node's side two of the three members.
func (s *scene) majority() {
	s.census.Most.Live, s.census.Least.Live, s.census.Settles = 2, 2, true
}

// stray puts the sender into an unrelated ring, which has evicted this node.
func (s *scene) stray() {
	s.senderIn(2)
	s.claim(placement.Evicted)
	s.peers["you"] = admission.Peer{Ring: s.in.Ring, Unrelated: true}
	delete(s.table, "you")
}

// strayListingSender is like stray, but this node has returned to a ring that lists an earlier run of the sender.
func (s *scene) strayListingSender() {
	s.stray()
	s.table["you"] = s.in.Self
	s.Past = s.Past.With(s.in.Peer, s.in.Reserved, 0)
	s.Past.Arrival = admission.ByReturn
}

// expelledStray makes the sender, in an unrelated ring, reject this node because an operator has removed it.
func (s *scene) expelledStray() {
	s.stray()
	s.claim(placement.Removed)
	s.why, s.flag = message.Removed, true
}

// resigned makes this node's removal from the sender's ring its own, as an older release writes it for a stray.
func (s *scene) resigned() { s.in.Peer = s.op(s.in.Peer, "me", placement.Removed, "me") }

// senderWasAddedAgain makes the sender a stray that has given up this ring, and is back in its own.
func (s *scene) senderWasAddedAgain() {
	removal := s.op(nil, "you", placement.Removed, "other")
	s.table["you"] = placement.Merge(s.in.Self, removal)
	s.in.Self = s.op(removal, "you", placement.Met, "you")
}

// wasAddedAgain is the same with the roles reversed.
func (s *scene) wasAddedAgain() {
	removal := s.op(nil, "me", placement.Removed, "third")
	s.in.Peer = placement.Merge(s.in.Peer, removal)
	s.Past = s.Past.With(s.in.Peer, s.in.Reserved, 0)
	s.table["me"] = s.op(removal, "me", placement.Met, "me")
}

// incomplete gives the sender a later epoch, and this node's ring ID without its entry.
func (s *scene) incomplete() {
	s.table[message.RingIDKey(1)] = s.in.Reserved[0]
	s.senderIn(2)
	s.in.Ring.RingIDs = []uint64{1, 2}
	s.senderEpoch(epoch(2))
}

// mergedWithOutdated makes the node a member of another ring, which has merged with a copy of the
// sender's from before two collections.
func (s *scene) mergedWithOutdated() {
	author := placement.NewAuthor(s.rng)
	author.Settle(placement.HomeOf(2))
	s.table["me"] = author.Write(s.now, nil, "me", placement.Op{Reason: placement.Founded, By: "me"})
	s.Ring.RingIDs, s.in.Peer = []uint64{1, 2}, nil
	s.senderEpoch(epoch(2))
}
