package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A Plan is what happens in a run: how the hosts are made, what operators do, and
// what goes wrong. Together with its Seed, from which the network draws, it decides
// all else.
type Plan struct {
	Seed  uint64
	Hosts []Host
	Core  core.Config
	World world.Config
	Steps []Step // by At
	End   time.Duration
	Rest  time.Duration // how long nothing happens once all works again

	// Slots is the size of a deployment, or 0 in a plan of timed steps. The first Slots hosts
	// form a cluster through their seeds, and each step starts when the last has ended.
	Slots int

	Client bool // a client follows the ring
}

// A Host is how a machine begins.
type Host struct {
	Node      string
	Skew      world.Skew
	NoDisk    bool
	Ghost     bool  // nothing ever runs there, though members may be told that it does
	Duplicate bool  // runs only where a step says so
	Join      []int // the slots whose addresses are its seeds; at first, slot i holds host i
	Spare     bool  // runs only once a step of a deployment needs it
	Foreign   bool  // a spare that belongs to a ring with another name
	Abstains  bool  // it does not collect tombstones, though the others do
}

// A Step is one thing that somebody does, or that goes wrong for some time.
type Step struct {
	At    time.Duration
	Do    Verb
	Host  int           // who does it, or whom it happens to
	Other int           // to whom, if there is one
	For   time.Duration // how long it lasts
	N     int           // how much of it, by verb

	Number int // in its plan
}

// A Verb says what a [Step] is.
type Verb uint8

// What operators do: Host is where they say it.
const (
	Meet      Verb = iota // Other
	Insert                // Other, with weight N
	InsertAll             // everybody
	Update                // Other, to weight N
	Remove                // Other
	Leave
	Join // the ring number N
	SetMeta
	Broadcast
	Configure // conflict policy N

	// What goes wrong.
	Crash // process of Host; comes back after For, as N says: see [Comeback]
	Stall
	Cut   // the path from Host to Other
	Split // all paths between hosts whose bit is set in N and the others
	Flap  // the paths between Host and Other, again and again for For
	Slow  // the paths to and from Host, by N ms
	Lag   // of N of 1000 events on all paths
	Harsh // N of 1000 messages each lost, repeated and overtaken, on all paths
	FullDisk
	Duplicate // a process with the id of Host runs on Other
	Replay    // N old messages

	// The steps of a deployment. Host is a slot, N is a [Manner], and discovery lags by For.
	Replace   // the node of Host is replaced by one with a new ID
	Relocate  // all nodes restart with other addresses
	Reuse     // the foreign host Other takes the address of Host for For
	ScaleDown // the nodes from Host on stop gracefully, and are later replaced
	Isolate   // the link between Host and Other breaks for For; then all but Host die
	Churn     // nodes other than Host are replaced, and their IDs collected; then old disks return
	verbs
)

var verbNames = [verbs]string{
	"meet", "insert", "insert all", "update", "remove", "leave", "join", "set meta", "broadcast", "configure",
	"crash", "stall", "cut", "split", "flap", "slow", "lag", "harsh", "full disk", "duplicate", "replay",
	"replace", "relocate", "reuse", "scale down", "isolate", "churn",
}

// String returns the verb in lower case.
func (v Verb) String() string { return verbNames[v] }

// Fault reports whether the verb is something that goes wrong.
func (v Verb) Fault() bool { return v >= Crash }

// A Comeback says how a host that crashed starts again: the sum of what it says.
type Comeback int

// What can be different when a host comes back.
const (
	NoPower   Comeback = 1 << iota // it was its machine that stopped
	OldDisk                        // its disk was restored from a backup
	EmptyDisk                      // it lost its disk
	Elsewhere                      // it has another address
	OtherTime                      // its clock was set anew
)

// A Manner is a set of flags that vary a step of a deployment.
type Manner int

// The variations.
const (
	PowerLoss   Manner = 1 << iota // machines stop without closing their connections
	Graceful                       // processes announce that they stop; overrides PowerLoss in Replace and Relocate
	SameAddress                    // a replacement inherits the address; relocated nodes take each other's
	Forget                         // the operator removes a replaced node from the ring
)

// String describes the step.
func (s Step) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v at h%d", s.Do, s.Host)
	if s.Other != s.Host {
		fmt.Fprintf(&b, " h%d", s.Other)
	}
	if s.N != 0 {
		fmt.Fprintf(&b, " %d", s.N)
	}
	if s.Do == Crash {
		for i, what := range [...]string{"no power", "old disk", "empty disk", "elsewhere", "other time"} {
			if s.N&(1<<i) != 0 {
				fmt.Fprintf(&b, ", %s", what)
			}
		}
	}
	if s.For != 0 {
		fmt.Fprintf(&b, " for %v", s.For)
	}
	return b.String()
}
