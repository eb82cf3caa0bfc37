package client

import (
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// A source is a member whose tables a client mirrors. A round of the exchange is Sync, the
// member's Branches, and then Branches and Items for each page.
type source struct {
	id          string
	ring        message.Identity // as of the last complete round
	stated      message.Identity // in its last Items
	entries     mirror[*placement.Entry]
	recs        mirror[*liveness.Rec]
	memberStats memberStats
	tickets     []message.Ticket // of the calls of Rejoin that wait for it
	seed        bool             // it answered at a seed address
	loaded      bool             // the mirrors have been complete at least once
	idle        int              // ticks since it last sent items or confirmed the mirrors
	lead        int              // consecutive ticks at which it outranked the current source
}

func (s *source) usable() bool { return s.loaded && s.idle < lateTicks }

// fetching reports whether a round is waiting for items.
func (s *source) fetching() bool { return len(s.entries.want)+len(s.recs.want) > 0 }

// rank orders sources by their live members. A ring outranks a standalone node.
func (s *source) rank() int {
	return 2*s.memberStats.of(&s.entries.whole, &s.recs.whole).live + min(len(s.ring.RingIDs), 1)
}

// ping asks for the member's digest. Its own is empty, so that the member
// keeps treating the client as a standalone node.
func (s *source) ping(out *effect.Output) {
	out.Send(s.id, &message.Probe{Body: &liveness.Ping{Seq: 1}})
}

// subscribe abandons the round in progress, if any, and asks for the next.
func (s *source) subscribe(out *effect.Output) {
	s.entries.begin(nil)
	s.recs.begin(nil)
	out.Send(s.id, &message.Sync{Placement: s.entries.next.Sums(), Liveness: s.recs.next.Sums()})
}

// poll runs at each tick. A late source may have lost a message, or its link may be dead.
func (s *source) poll(out *effect.Output) {
	s.ping(out)
	if s.idle >= lateTicks {
		s.subscribe(out)
		out.Link(effect.Dial, s.id, "")
	}
}

func (s *source) handleAck(d message.Digest, out *effect.Output) error {
	switch {
	case d.Placement == 0:
		return effect.ErrAlone
	case s.fetching():
	case d.Placement == s.entries.next.Sum() && d.Liveness == s.recs.next.Sum():
		s.complete()
	default:
		s.subscribe(out)
	}
	return nil
}

func (s *source) handleBranches(m *message.Branches, out *effect.Output) {
	if !s.fetching() {
		s.entries.begin(m.Placement)
		s.recs.begin(m.Liveness)
		if !s.request(out) { // m answers an earlier Sync
			s.subscribe(out)
		}
	}
}

func (s *source) handleItems(m *message.Items, out *effect.Output) {
	if !s.fetching() {
		return
	}
	leading := len(m.Placement)+len(m.Liveness) == 0
	s.entries.receive(m.Placement, m.Entries, leading)
	s.recs.receive(m.Liveness, m.Recs, leading)
	s.stated, s.idle = m.Ring, 0
	if s.fetching() || s.request(out) {
		return
	}
	if s.loaded || s.entries.exact {
		s.complete()
	}
	s.subscribe(out)
}

// request asks for the next page, and reports false if there is none.
func (s *source) request(out *effect.Output) bool {
	m := &message.Branches{Placement: s.entries.request(), Liveness: s.recs.request()}
	if s.fetching() {
		out.Send(s.id, m)
	}
	return s.fetching()
}

func (s *source) complete() {
	s.ring, s.entries.whole, s.recs.whole = s.stated, s.entries.next, s.recs.next
	s.loaded, s.idle = true, 0
}

// A memberStats counts the members of a ring by status.
type memberStats struct {
	digest     message.Digest // of the tables that were counted
	live, down int
}

// of returns the statistics of two tables. It counts again only if they have changed.
func (c *memberStats) of(entries *merkle.Map[*placement.Entry], recs *merkle.Map[*liveness.Rec]) *memberStats {
	d := message.Digest{Placement: entries.Sum(), Liveness: recs.Sum()}
	if d == c.digest {
		return c
	}
	*c = memberStats{digest: d}
	config, _ := entries.Get(placement.Config)
	policy := config.Settings().Policy
	for r := range recs.All() {
		if r.Status == liveness.Left {
			continue
		}
		switch e, _ := entries.Get(r.Node); {
		case !e.Member(policy):
		case r.Status == liveness.Down:
			c.down++
		default:
			c.live++
		}
	}
	return c
}

func (c *memberStats) minority() bool { return c.live <= c.down }
