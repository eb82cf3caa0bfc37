package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A Plan defines a run: the hosts, the operators' commands and the faults. With Seed, which
// also seeds the network, it determines the whole run.
type Plan struct {
	Family string // the name of the [Family] that has drawn it, if any
	Seed   uint64
	Hosts  []Host
	Core   core.Config
	World  world.Config
	Steps  []Step // by At
	End    time.Duration
	Rest   time.Duration // the idle time after all faults are healed

	// Slots is the size of a deployment, or 0 in a plan of timed steps. The first Slots hosts
	// form a cluster through their seeds, and each step starts when the last has ended.
	Slots int

	// Platform runs the hosts of a shipped configuration, which timed steps start and stop. It is 0
	// in other plans.
	Platform Platform

	// Seeding is the history of the seeds that a deployment without steps goes through, or 0.
	Seeding Seeding

	Client  bool // a client follows the ring
	OneRing bool // all hosts must end in one ring, because each may rejoin and has a seed that leads there

	onlyConvergence bool // other violations do not end the run; see [Converges]
}

// A Host is the initial configuration of a machine.
type Host struct {
	Node      string
	Zone      string
	Copies    int // in the settings of a ring that it founds; 0 if it has none
	Skew      world.Skew
	NoDisk    bool
	Ghost     bool  // never runs, although it may be inserted into the ring
	Duplicate bool  // runs only during a Duplicate step
	Join      []int // the slots whose addresses are its seeds; at first, slot i holds host i
	Spare     bool  // runs only once a step of a deployment needs it
	Foreign   bool  // a spare that belongs to a ring with another name
	Abstains  bool  // it does not collect tombstones, though the others do
}

// A Step is one command, or one fault with a duration.
type Step struct {
	At    time.Duration
	Do    Verb
	Host  int           // the host that runs the command, or has the fault
	Other int           // the target, if there is one
	For   time.Duration // how long it lasts
	N     int           // a parameter that depends on the verb

	Number int // in its plan
}

// A Verb is the kind of a [Step].
type Verb uint8

// Operators' commands, which run on Host.
const (
	Meet      Verb = iota // Other
	Insert                // Other, with weight N
	InsertAll             // all nodes
	Update                // Other, to weight N
	Remove                // Other
	Leave
	Join // the ring number N
	SetMeta
	Broadcast
	Configure // conflict policy N

	// Faults.
	Crash // the process of Host, which restarts after For; N is a [Comeback]
	Stall
	Cut   // the path from Host to Other
	Split // all paths between hosts whose bit is set in N and the others
	Flap  // the paths between Host and Other, repeatedly for For
	Slow  // the paths to and from Host, by N ms
	Lag   // of N of 1000 events on all paths
	Harsh // N of 1000 messages each are lost, duplicated and reordered, on all paths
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

	// The timed steps of a [Platform].
	Start  // the process of Host; N is a [Comeback]
	Stop   // the process of Host; N is a [Manner]
	Outage // the hosts whose bit is set in N cannot use the database
	verbs
)

var verbNames = [verbs]string{
	"meet", "insert", "insert all", "update", "remove", "leave", "join", "set meta", "broadcast", "configure",
	"crash", "stall", "cut", "split", "flap", "slow", "lag", "harsh", "full disk", "duplicate", "replay",
	"replace", "relocate", "reuse", "scale down", "isolate", "churn",
	"start", "stop", "outage",
}

// String returns the verb in lower case.
func (v Verb) String() string { return verbNames[v] }

// Fault reports whether the verb is a fault or a deployment step, rather than a command.
func (v Verb) Fault() bool { return v >= Crash }

// A Comeback is a set of flags that vary a crash and the following restart.
type Comeback int

// The variations.
const (
	NoPower   Comeback = 1 << iota // the machine lost power
	OldDisk                        // its disk was restored from a backup
	EmptyDisk                      // it lost its disk
	Elsewhere                      // it has another address
	OtherTime                      // its clock has another offset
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
