package world

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
)

// A peer is a process's state for another node: its address, and the link to it.
type peer struct {
	name    int32
	kept    bool // to be dialed until there is a link
	dialing bool // an attempt is in flight
	again   bool // the next attempt skips the backoff
	addr    string
	asked   string // the address given to Connect; the next attempt goes there instead of addr
	link    *link
	try     uint32 // number of the last attempt; events of earlier ones are ignored
	failed  int    // failed attempts since the last link
	began   int64  // when the last attempt started

	takeovers int // times that a duplicate of the node has displaced a working link
}

// takeoversMax limits peer.takeovers. A real node rejects a process while another with the same
// ID answers a ping. That check can time out, so the world lets it fail this many times. It then rejects
// the process, but does not report that to it; tests with real nodes cover the effects of such a report.
const takeoversMax = 30

// redialMin is the least time between two attempts to reach a node.
const redialMin = 100 * time.Millisecond

// peer returns the host's state for a node, or nil.
func (h *Host) peer(name int32) *peer {
	if i, ok := h.search(name); ok {
		return h.peers[i]
	}
	return nil
}

func (h *Host) search(name int32) (int, bool) {
	return slices.BinarySearchFunc(h.peers, name, func(p *peer, name int32) int { return int(p.name - name) })
}

func (h *Host) find(names map[string]int32, node string) *peer {
	if name, ok := names[node]; ok {
		return h.peer(name)
	}
	return nil
}

// know returns the host's state for a node, and creates it if necessary.
func (h *Host) know(name int32) *peer {
	i, ok := h.search(name)
	if !ok {
		h.peers = slices.Insert(h.peers, i, &peer{name: name, try: uint32(h.boots) << 16})
	}
	return h.peers[i]
}

// steer executes a link operation.
func (w *World) steer(h *Host, op effect.LinkOp) {
	name, ok := w.names[op.Node]
	if !ok || name == h.name {
		w.Counts[NoSuchNode]++
		return
	}
	p := h.know(name)
	switch op.Op {
	case effect.Keep, effect.Dial:
		if op.Addr != "" && op.Addr != p.addr {
			p.addr, p.failed = op.Addr, 0
		}
		if p.addr == "" {
			w.Counts[NoAddress]++
			return
		}
		p.kept = p.kept || op.Op == effect.Keep
		w.connect(h, p, true)
	case effect.Drop:
		p.kept, p.dialing, p.addr, p.asked, p.failed = false, false, "", "", 0
		p.try++
		if p.link != nil {
			w.hangUp(p.link, p.link.side(h), false)
		}
	}
}

// Connect makes a process dial another host at once, like a command that names an address. It
// overrides a half-open link, the backoff after an attempt in flight, and any other address
// that the process has for the node.
func (w *World) Connect(h, to *Host) {
	p := h.know(to.name)
	if l := p.link; l != nil && !l.ends[1-l.side(h)].open {
		w.hangUp(l, l.side(h), true)
	}
	if p.link == nil {
		p.asked = to.Addr
	}
	p.again = p.dialing
	w.steer(h, effect.LinkOp{Op: effect.Dial, Node: to.Node, Addr: to.Addr})
}

// Displace closes the link that h has to another process with the ID of to, and reports
// whether there was one.
func (w *World) Displace(h, to *Host) bool {
	p := h.peer(to.name)
	if p == nil || p.link == nil || p.link.ends[1-p.link.side(h)].host == to {
		return false
	}
	w.hangUp(p.link, p.link.side(h), false)
	return true
}

// Seeks returns a node to which the host's process keeps a link but has none, although the
// node is running at the known address. It returns "" if there is none.
func (h *Host) Seeks() string {
	for _, p := range h.peers {
		if to := h.world.addrs[p.addr]; p.kept && p.link == nil && to != nil && to.process != nil && to.Addr == p.addr && to.name == p.name {
			return h.world.ids[p.name]
		}
	}
	return ""
}

// connect schedules a dial if one is needed: immediately if now is set, and otherwise after an
// exponential backoff.
func (w *World) connect(h *Host, p *peer, now bool) {
	if p.link != nil || p.dialing || p.addr == "" || !p.kept && !now {
		return
	}
	at := w.now
	if !now && p.failed > 0 {
		pause := w.Redial.Max
		if p.failed < 20 {
			pause = min(pause, w.Redial.Min<<(p.failed-1))
		}
		at += w.between(Range{pause / 2, pause})
	}
	if p.began > 0 {
		at = max(at, p.began+int64(redialMin))
	}
	p.try++
	w.queue.push(event{at: at, kind: dialStart, host: h, arg: p.attempt()})
}

// attempt returns the identifier of the last dial to the peer.
func (p *peer) attempt() uint64 { return uint64(p.name)<<32 | uint64(p.try) }

// current returns the peer of an attempt, or nil if the attempt is obsolete.
func (h *Host) current(attempt uint64) *peer {
	if p := h.peer(int32(attempt >> 32)); p != nil && p.try == uint32(attempt) {
		return p
	}
	return nil
}

// dial begins an attempt to reach a node.
func (w *World) dial(h *Host, attempt uint64) {
	p := h.current(attempt)
	if p == nil || p.link != nil {
		return
	}
	w.Counts[Dials]++
	p.dialing, p.again, p.began = true, false, w.now
	at := w.now + 3*w.between(w.Latency) // a three-way handshake
	if w.paths != nil {
		if to := w.addrs[p.addr]; to != nil {
			at += w.delay(w.path(h, to)) + w.delay(w.path(to, h))
		}
	}
	w.queue.push(event{at: at, kind: dialArrives, host: h, arg: attempt})
}

// answer decides the outcome of a dial that has reached its address.
func (w *World) answer(h *Host, attempt uint64) {
	p := h.current(attempt)
	if p == nil {
		return
	}
	fail := event{at: w.now + w.between(w.Latency), kind: dialEnds, host: h, arg: attempt}
	addr := cmp.Or(p.asked, p.addr)
	p.asked = ""
	switch to, silent := w.At(h, addr); {
	case silent:
		fail.at = p.began + int64(w.DialTimeout)
	case to == nil:
		fail.hard = true
	case to.name != p.name || to == h: // another node has the address now
	case w.rejectsDuplicate(to, h):
	case !w.accept(to, h, p):
		// The dial lost to a link that exists or is about to. Try again later, in case that link
		// fails.
		p.dialing = false
		p.try++
		w.queue.push(event{at: w.now + int64(redialMin), kind: dialStart, host: h, arg: p.attempt()})
		return
	default:
		return
	}
	w.queue.push(fail)
}

// rejectsDuplicate reports whether a host rejects a dialer, because it has a working link to
// another process with the dialer's ID. If it lets the dialer take over, it counts that.
func (w *World) rejectsDuplicate(to, from *Host) bool {
	p := to.peer(from.name)
	if p == nil || p.link == nil {
		return false
	}
	far := &p.link.ends[1-p.link.side(to)]
	if far.host == from || !far.open || far.host.Stalled() || w.isCut(to, far.host) || w.isCut(far.host, to) {
		return false
	}
	p.takeovers++
	return p.takeovers > takeoversMax
}

// accept creates a link between a host and its dialer. It reports false if an equivalent link
// exists, or is about to.
func (w *World) accept(to, from *Host, dialer *peer) bool {
	p := to.know(from.name)
	if l := p.link; l != nil {
		far := &l.ends[1-l.side(to)]
		if far.host == from && far.open {
			return false
		}
	} else if p.dialing && to.name < from.name && w.addrs[p.addr] == from && from.Addr == p.addr {
		return false // its own attempt is about to arrive
	}
	// An existing link leads to an earlier run of the dialer, or to a duplicate of it. Close it.
	if l := p.link; l != nil {
		w.part(l, l.side(to), true)
		w.fall(l, uint8(l.side(to)), false)
	}
	if p.dialing && p.addr != from.Addr { // cancel a dial to the node's former address
		p.dialing = false
		p.try++
	}
	l := &link{try: dialer.try}
	l.ends[0] = end{host: from, open: true}
	l.ends[1] = end{host: to, open: true, up: true}
	p.link, p.failed, p.addr, p.asked = l, 0, from.Addr, ""
	w.transmit(l, 0, event{kind: linkUp})
	if w.paths != nil { // a fault may keep the linkUp from arriving
		w.queue.push(event{at: dialer.began + int64(w.DialTimeout), kind: dialEnds, host: from, arg: dialer.attempt()})
	}
	w.tellUp(to, from)
	return true
}

// agree completes a link at the dialer's end, unless the attempt is obsolete.
func (w *World) agree(l *link) {
	end, far := &l.ends[0], l.ends[1].host
	p := end.host.peer(far.name)
	if p == nil || p.try != l.try {
		w.part(l, 0, false)
		return
	}
	p.dialing = false
	if p.link != nil || !end.open {
		w.part(l, 0, false)
		w.connect(end.host, p, false) // the link may have broken during the handshake
		return
	}
	end.up = true
	p.link, p.failed, p.asked = l, 0, ""
	if !p.kept {
		w.queue.push(event{at: w.now + int64(w.Idle), kind: idle, link: l})
	}
	w.tellUp(end.host, far)
}

// rest closes a link that is not kept, once it has been idle for Config.Idle.
func (w *World) rest(l *link) {
	end := &l.ends[0]
	switch p := end.host.peer(l.ends[1].host.name); {
	case !end.open || p == nil || p.link != l || p.kept:
	case w.now-l.used >= int64(w.Idle):
		w.hangUp(l, 0, false)
	default:
		w.queue.push(event{at: l.used + int64(w.Idle), kind: idle, link: l})
	}
}

func (w *World) tellUp(h, far *Host) {
	w.Counts[LinksUp]++
	w.call(h, Cause{What: LinkUp, Node: far.Node}, func(now time.Time, out *effect.Output) {
		h.process.LinkUp(now, far.Node, out)
	})
}

// dialEnded reports a failed dial to the process, and schedules the next.
func (w *World) dialEnded(h *Host, attempt uint64, refused bool) {
	p := h.current(attempt)
	if p == nil || !p.dialing {
		return
	}
	p.dialing = false
	p.failed++
	w.Counts[DialsFailed]++
	w.connect(h, p, p.again)
	node := w.ids[p.name]
	w.call(h, Cause{What: DialFailed, Node: node, Hard: refused}, func(now time.Time, out *effect.Output) {
		h.process.DialFailed(now, node, refused, out)
	})
}
