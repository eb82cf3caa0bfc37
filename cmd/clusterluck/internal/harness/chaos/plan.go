package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// A Kind is a kind of fault.
type Kind string

// The kinds of fault. A network fault affects all traffic to and from a node, unless noted
// otherwise.
const (
	Kill  Kind = "kill"  // SIGKILL; the node starts again, with its disk
	Stop  Kind = "stop"  // SIGSTOP, and SIGCONT
	Disk  Kind = "disk"  // its disk is full
	Files Kind = "files" // it cannot open files or connections
	Off   Kind = "off"   // all its traffic is dropped
	Deaf  Kind = "deaf"  // its inbound traffic is dropped
	Mute  Kind = "mute"  // its outbound traffic is dropped
	Way   Kind = "way"   // its traffic to one other node is dropped
	Split Kind = "split" // the network is partitioned in two
	Loss  Kind = "loss"  // some packets are lost
	Delay Kind = "delay" // packets are delayed and reordered
	Twice Kind = "twice" // some packets arrive twice
	Flip  Kind = "flip"  // bits are flipped, and the checksum is corrected
)

// oneAtATime lists the process faults, of which a node has at most one at a time.
var oneAtATime = []Kind{Kill, Stop, Disk, Files}

// A Step is one fault.
type Step struct {
	At, For time.Duration // the start within the storm, and the duration
	Kind    Kind
	Node    string
	Others  []string // for Way, the receiver; for Split, the nodes on its side
	Share   float64  // the fraction of packets affected
}

// String describes the step, for progress messages and the history.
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

// An Order is an operator's change during a storm. It sets a node's weight, removes the
// node if Weight is 0, or makes it rejoin if Meet is set.
type Order struct {
	At     time.Duration
	Node   string
	Weight int
	Meet   bool
	Via    int // the index of the first member to try
}

// A Storm is one round of faults and orders, which lasts several seconds.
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

// A planner generates random storms. The same seed gives the same storms.
type planner struct {
	rand  *rand.Rand
	nodes []string
	kinds []Kind
	out   string // the node that is currently removed, if any
}

// newPlanner returns a planner that uses the given kinds of fault.
func newPlanner(seed uint64, nodes []string, kinds []Kind) *planner {
	return &planner{rand: rand.New(rand.NewPCG(seed, 0)), nodes: nodes, kinds: kinds}
}

// storm generates a storm of the given length. The fault rate varies from storm to storm.
func (p *planner) storm(length time.Duration) Storm {
	var s Storm
	every := []time.Duration{300, 600, 1500}[p.rand.IntN(3)] * time.Millisecond
	busy := make(map[string]time.Duration) // the end of each node's current process fault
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
			busy[step.Node] = at + step.For + time.Second // allow a second for a restart
		}
		s.Steps = append(s.Steps, step)
	}
	for at := p.upTo(length / 4); at < length; at += length/30 + p.upTo(length/4) {
		s.Orders = append(s.Orders, p.order(at, s.Steps))
	}
	return s
}

func (p *planner) upTo(d time.Duration) time.Duration { return time.Duration(p.rand.Int64N(int64(d))) }

// aim picks the targets and the intensity of a fault.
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

// order generates an operator's order. At most one node is removed at a time. A removal
// often targets a node that is currently unreachable, and so learns of it only later.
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

// away reports whether the fault cuts its node off from gossip at the given time, and for a
// while afterward.
func (s Step) away(at time.Duration) bool {
	return slices.Contains([]Kind{Kill, Stop, Off, Deaf, Split}, s.Kind) && s.At < at && at < s.At+s.For*3/4
}
