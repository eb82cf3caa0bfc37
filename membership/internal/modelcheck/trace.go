package modelcheck

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// trace formats the steps to the last state reached, and its violation.
func (x *search) trace() string {
	fault := x.fault
	var way []Step
	for at := len(x.causes) - 1; at != 0; at = int(x.causes[at].from) {
		way = append(way, x.causes[at].by)
	}
	slices.Reverse(way)
	x.s, x.calm = &x.root, false
	var out strings.Builder
	out.WriteString(x.showState("initial state"))
	for i, step := range way {
		text := fmt.Sprintf("%d. %s", i+1, x.showStep(step))
		x.do(step)
		out.WriteString(x.showState(text))
	}
	x.fault = ""
	x.rest()
	return homes.ReplaceAllString(out.String()+x.showState("quiescent state")+"fault: "+fault+"\n", "")
}

// homes matches the prefixes of authors' names, which a trace omits.
var homes = regexp.MustCompile(`0000000[0-9a-f]`)

func (w *world) showState(what string) string {
	var out strings.Builder
	out.WriteString(what + "\n")
	for i := range uint8(nodes) {
		n := &w.s.node[i]
		out.WriteString("      " + keyName(i) + ":")
		if w.alone(i) {
			out.WriteString(" alone")
		} else {
			fmt.Fprintf(&out, " ring %b:", n.ringIDs)
		}
		for _, e := range n.table {
			if e != 0 {
				out.WriteString(" " + w.showEntry(e))
			}
		}
		if n.epoch != 0 {
			fmt.Fprintf(&out, "; epoch %d after %d", n.epoch, w.epochs[n.epoch].parent)
		}
		if n.past != 0 {
			fmt.Fprintf(&out, "; previously left ring %b: %s", n.left, w.showEntry(n.past))
		}
		if n.asks != 0 {
			out.WriteString("; asked to meet " + nodeNames(n.asks))
		}
		if n.leaving {
			out.WriteString("; is leaving")
		}
		out.WriteString("\n")
	}
	return out.String()
}

func nodeNames(bits uint8) (names string) {
	for i := range uint8(nodes) {
		if bits&(1<<i) != 0 {
			names += keyName(i)
		}
	}
	return names
}

// showEntry formats an entry: its key, its operations with their dots, and its causal context.
func (w *world) showEntry(e eid) string {
	if e == 0 {
		return "nothing"
	}
	var ops []string
	for dot, op := range w.entries[e].Ops() {
		ops = append(ops, fmt.Sprintf("%s %s:%d", op.Reason, dot.Actor, dot.Count))
	}
	return fmt.Sprintf("%s[%s %v]", keyName(w.facts[e].key), strings.Join(ops, ", "), w.entries[e].Context())
}

func (w *world) showRecord(r record) string {
	return fmt.Sprintf("%s %s by %s (%s:%d)", keyName(r.key), r.reason, keyName(r.node), actorName(r.home, r.node, r.life), r.count)
}

// said holds the verb for each kind of message in a trace.
var said = [kindsCount]string{
	gossip: "gossips to", refusal: "rejects", asking: "asks to meet", welcome: "welcomes", rejoining: "asks to rejoin",
	rejoined: "has rejoined", farewell: "announces its departure to", inviting: "sends its epoch to",
}

func (w *world) showStep(x Step) string {
	a, b := keyName(uint8(x.A%keys)), keyName(uint8(x.B%keys))
	switch x.Do {
	case deliver, tell:
		var m envelope
		if x.Do == deliver {
			m = w.messages[x.A]
		} else {
			m = w.told(x)
		}
		return fmt.Sprintf("%s %s %s: own entry %s, ring %b, epoch %d; payload %s", keyName(m.from), said[m.kind], keyName(m.to), w.showEntry(m.self), m.ringIDs, m.epoch, w.showEntry(m.entry))
	case Leave, Depart, Save, Restart, Restore, Forget:
		return a + " " + [...]string{
			Leave: "begins to leave", Depart: "has left", Save: "writes to its disk", Restart: "restarts", Restore: "restarts from an older disk",
			Forget: "restarts without its disk",
		}[x.Do]
	}
	return a + " " + [...]string{Insert: "inserts", Update: "updates", Remove: "removes", Evict: "evicts", Meet: "is told to meet", Collect: "collects", Seek: "dials"}[x.Do] + " " + b
}
