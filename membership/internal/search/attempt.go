package search

import (
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// MaxAttempts limits the number of attempts that are in flight at once.
const MaxAttempts = 32

// stagger is the head start of one attempt over the next. A seed that answers within it usually makes
// the remaining attempts unnecessary.
const stagger = 50 * time.Millisecond

// An Attempt is a dial of an address, and the meeting that follows it.
type Attempt struct {
	Addr    string
	Recheck bool // the meeting is to be skipped if the address leads to a live member

	at     *address // the machine's state for Addr
	number uint64
	sample bool
}

// An Outcome is the result of an attempt.
type Outcome struct {
	Self bool          // the address has led to this node
	Node string        // the ID of the other node that it has led to, if the handshake has succeeded
	Rec  *liveness.Rec // the record of that node, if it is known
	Err  error         // nil if the meeting has succeeded, or was skipped
}

// NeedsFilter reports whether [Machine.Next] cannot proceed without a call of [Machine.SetFilter].
func (m *Machine) NeedsFilter(now time.Time) bool { return m.filter == nil && m.mayDial(now) }

// SetFilter supplies the filter for the node's current state.
func (m *Machine) SetFilter(f replica.SeedFilter) { m.filter = &f }

// Due returns the time for the next call of [Machine.Next], which may have passed. It reports false if
// no attempt can start before the next input.
func (m *Machine) Due(now time.Time) (time.Time, bool) {
	waiting := len(m.queue) > 0 || m.wantsSample(now)
	return m.turn, waiting && m.inFlight < MaxAttempts
}

func (m *Machine) mayDial(now time.Time) bool {
	turn, ok := m.Due(now)
	return ok && !now.Before(turn)
}

// Next returns the attempt that should start now, if there is one. The driver calls it after every
// input, and passes the attempt's outcome to [Machine.Finish].
func (m *Machine) Next(now time.Time) (Attempt, bool) {
	defer m.checkSeeds(now)
	if m.filter == nil || !m.mayDial(now) {
		return Attempt{}, false
	}

	a, ok := m.nextQueued()
	if !ok {
		a, ok = m.nextSample(now)
	}
	if !ok {
		return Attempt{}, false
	}

	m.attempts++
	a.number, a.at.dialed = m.attempts, m.attempts
	m.dialing[a.Addr]++
	m.inFlight++
	m.turn = now.Add(stagger)
	return a, true
}

// nextQueued takes addresses from the queue until one is worth dialing.
func (m *Machine) nextQueued() (Attempt, bool) {
	for len(m.queue) > 0 {
		a := m.queue[0]
		m.queue = m.queue[1:]

		// Skip this node's own address only once it has reached a member. Until then, a wrong
		// Advertise could equal the address of the only seed.
		own := a.addr == m.cfg.Addr && m.reached
		if own || m.dialing[a.addr] > 0 || !m.filter.WorthDialing(a.addr) {
			continue
		}
		if !m.filter.Live(a.contact) {
			return Attempt{Addr: a.addr, at: a}, true
		}

		// A name may list every member by an address that none advertises, so only one is rechecked per lookup.
		if !a.seed.rechecked {
			a.seed.rechecked = true
			return Attempt{Addr: a.addr, Recheck: true, at: a}, true
		}
	}
	return Attempt{}, false
}

// Finish records the outcome of an attempt: where its address has led, and which addresses to dial because of that.
func (m *Machine) Finish(now time.Time, a Attempt, o Outcome) {
	wasOnlyNode := m.isOnlyNode(now) // read first, because this attempt may change the answer
	m.release(a)

	// checkSeeds ends the node's first search once it has reached a member, and has tried every address since then.
	if m.reached && m.InFirstSearch(now) {
		m.tried[a.Addr] = true
	}
	if o.Node != "" { // the meeting may have changed the node's ring, and with it the addresses worth dialing
		m.filter = nil
	}

	// An address that came from a referral belongs to no seed. Record nothing about it, and follow no referral from it,
	// so that referrals cannot form a loop.
	if cameFromReferral := a.at.seed == nil; cameFromReferral {
		return
	}

	// A node that is out of its ring may refer the caller to another address. Dial that one next.
	if referral, ok := errors.AsType[*effect.Referral](o.Err); ok {
		m.queue = slices.Insert(m.queue, 0, &address{addr: referral.Addr})
	}

	a.at.noteSelf(a.number, o, wasOnlyNode)
	m.noteTarget(now, a.at, o)
}

// noteSelf records whether the attempt with the given number has led to this node. wasOnlyNode reports whether the node
// had concluded that all of its seeds lead to itself.
func (addr *address) noteSelf(number uint64, o Outcome, wasOnlyNode bool) {
	// Attempts at one address overlap, and an old one may end last. Only the newest that has ended counts.
	if number <= addr.ended {
		return
	}
	addr.ended = number

	// A dial that reaches no other node must not revoke the conclusion that this node is the only one. The node
	// would become unready.
	keepsSelf := o.Node == "" && addr.self && wasOnlyNode
	addr.self = o.Self || keepsSelf
}

// noteTarget records the member to which an address has led, and whether the address is an alias.
//
// An alias is an address that its node does not advertise. It may belong to a load balancer, so it is sampled: dialed
// repeatedly, to find the other nodes behind it.
func (m *Machine) noteTarget(now time.Time, addr *address, o Outcome) {
	alias := o.Self && addr.addr != m.cfg.Addr
	if ledToMember := o.Err == nil && o.Rec != nil; ledToMember {
		// nextQueued dials the address less often while that member is live.
		addr.contact = replica.Contact{Node: o.Node, Epoch: o.Rec.Epoch}
		alias = o.Rec.Addr != addr.addr
	}
	if alias && addr.listed { // the seed's latest lookup still returns the address
		m.sampling.add(now, addr)
	}
}

// release ends the count of an attempt, and lets the next one start at once.
func (m *Machine) release(a Attempt) {
	m.dialing[a.Addr]--
	if m.dialing[a.Addr] == 0 {
		delete(m.dialing, a.Addr)
	}
	m.inFlight--
	if a.sample {
		m.sampling.inFlight--
	}
	m.turn = time.Time{}
}
