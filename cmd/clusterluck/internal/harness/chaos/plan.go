package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// A Kind is what can go wrong.
type Kind string

// Kinds of faults. Those of the network concern all ways to and from a node, if they do
// not say otherwise.
const (
	Kill  Kind = "kill"  // SIGKILL; the node starts again, with its disk
	Stop  Kind = "stop"  // SIGSTOP, and SIGCONT
	Disk  Kind = "disk"  // its disk is full
	Files Kind = "files" // it can open no more files, nor connections
	Off   Kind = "off"   // nothing arrives there, and nothing from there
	Deaf  Kind = "deaf"  // nothing arrives there
	Mute  Kind = "mute"  // nothing arrives from there
	Way   Kind = "way"   // nothing arrives from there at one other node
	Split Kind = "split" // two sides do not reach each other
	Loss  Kind = "loss"  // some packets are lost
	Delay Kind = "delay" // packets are late, and overtake each other
	Twice Kind = "twice" // some packets arrive twice
	Flip  Kind = "flip"  // bits are changed, with the checksum put right
)

// oneAtATime are the faults of a process, which has one of them at a time.
var oneAtATime = []Kind{Kill, Stop, Disk, Files}

// A Step is one fault.
type Step struct {
	At, For time.Duration // since the storm began
	Kind    Kind
	Node    string
	Others  []string // Way: who does not hear it; Split: who is on its side
	Share   float64  // of packets
}

// String describes the step as progress and histories have it.
func (s Step) String() string {
	text := fmt.Sprintf("%s %s", s.Kind, s.Node)
	if len(s.Others) > 0 {
		text += "/" + strings.Join(s.Others, ",")
	}
	if s.Share > 0 {
		text += fmt.Sprintf(" %.0f%%", 100*s.Share)
	}
	return fmt.Sprintf("%s %.1fs", text, s.For.Seconds())
}

// An Order is what the operator does meanwhile: it gives a node a weight, removes it if
// that is 0, or has it meet the others again.
type Order struct {
	At     time.Duration
	Node   string
	Weight int
	Meet   bool
	Via    int // which node is asked first
}

// A Storm is some seconds in which things go wrong.
type Storm struct {
	Steps  []Step
	Orders []Order
}

// String lists the steps, in their order.
func (s Storm) String() string {
	steps := make([]string, len(s.Steps))
	for i, step := range s.Steps {
		steps[i] = step.String()
	}
	return strings.Join(steps, "; ")
}

// A planner draws storms. The same seed gives the same ones.
type planner struct {
	rand  *rand.Rand
	nodes []string
	kinds []Kind
	out   string // the node that is not in the ring
}

// newPlanner returns the planner of a run in which some kinds of faults are possible.
func newPlanner(seed uint64, nodes []string, kinds []Kind) *planner {
	return &planner{rand: rand.New(rand.NewPCG(seed, 0)), nodes: nodes, kinds: kinds}
}

// storm draws what happens within a time. Some storms are worse than others.
func (p *planner) storm(length time.Duration) Storm {
	var s Storm
	every := []time.Duration{300, 600, 1500}[p.rand.IntN(3)] * time.Millisecond
	busy := make(map[string]time.Duration) // until when the process of a node has a fault
	for at := p.upTo(every); at < length; at += p.upTo(2 * every) {
		step := Step{At: at, For: 200*time.Millisecond + p.upTo(length/5), Kind: p.kinds[p.rand.IntN(len(p.kinds))]}
		if p.rand.IntN(8) == 0 {
			step.For += length / 2
		}
		p.aim(&step)
		if slices.Contains(oneAtATime, step.Kind) {
			if at < busy[step.Node] {
				continue
			}
			busy[step.Node] = at + step.For + time.Second // which a start may take
		}
		s.Steps = append(s.Steps, step)
	}
	for at := p.upTo(length / 4); at < length; at += length/30 + p.upTo(length/4) {
		s.Orders = append(s.Orders, p.order(at, s.Steps))
	}
	return s
}

func (p *planner) upTo(d time.Duration) time.Duration { return time.Duration(p.rand.Int64N(int64(d))) }

// aim says whom a fault hits, and how hard.
func (p *planner) aim(s *Step) {
	at := p.rand.IntN(len(p.nodes))
	s.Node = p.nodes[at]
	others := slices.Concat(p.nodes[at+1:], p.nodes[:at])
	switch s.Kind {
	case Way:
		s.Others = others[:1]
	case Split:
		s.Others = others[:1+p.rand.IntN(len(others)-1)]
	case Loss, Twice:
		s.Share = 0.02 + 0.3*p.rand.Float64()
	case Flip:
		s.Share = 0.002 + 0.05*p.rand.Float64()
	}
}

// order draws what the operator does. One node at most is out. Whom to remove is often one
// that others cannot reach at the moment, and that learns of it later.
func (p *planner) order(at time.Duration, steps []Step) Order {
	o := Order{At: at, Node: p.nodes[p.rand.IntN(len(p.nodes))], Weight: 4 + p.rand.IntN(36), Via: p.rand.IntN(len(p.nodes))}
	switch dice := p.rand.IntN(4); {
	case p.out != "" && (dice == 0 || o.Node == p.out):
		o.Node, o.Meet = p.out, true
		p.out = ""
	case p.out == "" && dice < 2:
		if i := slices.IndexFunc(steps, func(s Step) bool { return s.away(at) }); i >= 0 {
			o.Node = steps[i].Node
		}
		o.Weight = 0
		p.out = o.Node
	}
	return o
}

// away reports whether the fault keeps its node from hearing of others, now and for a while.
func (s Step) away(at time.Duration) bool {
	return slices.Contains([]Kind{Kill, Stop, Off, Deaf, Split}, s.Kind) && s.At < at && at < s.At+s.For*3/4
}
