package sim

import (
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// Stats summarizes one or more runs.
type Stats struct {
	FirstSeed   uint64 // of a range of runs
	Runs        int
	Violations  int           // runs that violated an invariant
	Unconverged int           // those of them whose cluster did not converge; see [Converges]
	Time        time.Duration // virtual time that processes ran, added up
	Steps       [verbs]int    // the steps that were executed, by verb
	Restarts    int           // processes that were not the first on their host
	World       world.Counts
	Answers     int // commands that ended
	Refusals    int // those of them that failed
	Clashes     int // duplicates detected
	Calls       int // broadcasts that had to reach all members, and did
	Searches    int // meetings started by seed searches

	Collections int // epochs that began
	Reloads     int // tables that were discarded for being of an earlier epoch
	SideChanges int // nodes that gave up their side of a fork
	Misjudged   int // runs in which a node left the larger side because it could not count it; this is no violation
	Exempted    int // runs in which a command during a fork failed, was lost or was undone; see [forkLog]

	Rules map[Rule]Firings // the rules that have applied
}

// Add adds up the statistics of another run.
func (s *Stats) Add(o *Stats) {
	s.Runs += o.Runs
	s.Violations += o.Violations
	s.Unconverged += o.Unconverged
	s.Time += o.Time
	for i := range s.Steps {
		s.Steps[i] += o.Steps[i]
	}
	s.Restarts += o.Restarts
	s.World.Add(&o.World)
	s.Answers += o.Answers
	s.Refusals += o.Refusals
	s.Clashes += o.Clashes
	s.Calls += o.Calls
	s.Searches += o.Searches
	s.Collections += o.Collections
	s.Reloads += o.Reloads
	s.SideChanges += o.SideChanges
	s.Misjudged += o.Misjudged
	s.Exempted += o.Exempted
	if s.Rules == nil {
		s.Rules = make(map[Rule]Firings)
	}
	for rule, f := range o.Rules {
		s.Rules[rule] = s.Rules[rule].plus(f)
	}
}

// totals holds the label of each verb's count.
var totals = [verbs]string{
	"commands to meet", "commands to insert", "commands to insert all", "commands to update", "commands to remove", "commands to leave",
	"commands to join", "commands to set meta", "broadcasts", "commands to configure",
	"crashes", "stalls", "one-way cuts", "partitions", "flapping links", "slow hosts", "lagging networks", "harsh networks", "full disks",
	"duplicate processes", "replays",
	"replacements", "relocations", "reused addresses", "scale-downs", "isolations", "churns",
	"pods started", "pods stopped", "database outages",
}

// All yields each number with its name.
func (s *Stats) All() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		operations, faults := 0, 0
		for v, n := range s.Steps {
			if Verb(v).Fault() {
				faults += n
			} else {
				operations += n
			}
		}
		list := []struct {
			name string
			n    int
		}{
			{"seeds", s.Runs}, {"node hours", int(s.Time.Hours())}, {"violations", s.Violations}, {"operations", operations}, {"faults", faults},
			{"restarts", s.Restarts}, {"clashes noticed", s.Clashes}, {"broadcasts heard by all", s.Calls}, {"searches", s.Searches}, {"commands ended", s.Answers}, {"commands refused", s.Refusals},
			{"collections", s.Collections}, {"outdated tables discarded", s.Reloads}, {"side changes", s.SideChanges},
			{"misjudged sides", s.Misjudged}, {"commands lost in forks", s.Exempted}, {"not converged", s.Unconverged},
		}
		if !yield("first seed", s.FirstSeed) {
			return
		}
		for _, l := range list {
			if !yield(l.name, uint64(l.n)) {
				return
			}
		}
		for v, n := range s.Steps {
			if !yield(totals[v], uint64(n)) {
				return
			}
		}
		for c, n := range s.World {
			if !yield(world.Count(c).String(), n) {
				return
			}
		}
	}
}

// Table formats the statistics, one per line.
func (s *Stats) Table() string {
	var b strings.Builder
	for name, n := range s.All() {
		fmt.Fprintf(&b, "%14d  %s\n", n, name)
	}
	return b.String()
}

// MarshalJSON returns one flat object. Its keys are the labels of the table, with underscores
// in place of spaces and hyphens.
func (s *Stats) MarshalJSON() ([]byte, error) {
	flat := make(map[string]uint64)
	for name, n := range s.All() {
		flat[strings.NewReplacer(" ", "_", "-", "_").Replace(name)] = n
	}
	return json.Marshal(flat)
}
