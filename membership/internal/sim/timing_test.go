package sim_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

// A timedPlan is a plan with a timing in which it depends on one condition in the code.
type timedPlan struct {
	guards string // the function, and its condition
	plan   string // a file in testdata, or a family and a seed
	timing uint64 // added to the plan's seed
}

// Most timings of these plans pass even without the condition that they guard. The listed ones do not. To find
// a timing after a change of the protocol or of the seed search, disable the condition and try further seeds.
var timedPlans = []timedPlan{
	{"admission.fences: the sender would ignore the tombstone", "forks-60415728402.json", 11},
	{"admission.fences: the same, on a side with a removal", "forks-60415731852.json", 4},
	{"admission.ExitPart: the tombstones alone leave the node listed", "forks-999697676559", 1},
	{"admission.Gossip: the rings share no ID", "forks-999697670669", 2},
	{"admission.opposes: the node has removed the author", "forks-662145312370.json", 36},
	{"admission.vouchesFor: the eviction is mutual", "deployment-93360251965", 515},
	{"admission.separate: the entry is separable", "forks-999697673360.json", 34},
	{"admission.Salvaged: the author is unaffected", "forks-612508214086.json", 5},
	{"admission.Unaffected: the sender lacks the ring ID", "forks-612508214086.json", 30},
	{"admission.stray: the node was evicted", "mixed-781211667636", 4},
	{"client.check: the client may adopt the ring", "forks-612508208198", 1},
	{"core.catchUp: the node is leaving", "forks-60415736122", 2},
	{"core.entryChanged: the entry was present", "mixed-402376341303.json", 30},
	{"core.entryChanged: the node's own entry has become a tombstone", "faults-1799900792.json", 0},
	{"core.take: only the node's own tombstone sets the notifier", "seeds-16", 0},
	{"core.tickLeave: the members have reloaded", "forks-662145308923.json", 253},
	{"liveness.correct: a correction is due", "mixed-7100001746", 1},
	{"liveness.IsolationBound: the mesh is sparse", "mixed-1239875.json", 1},
	{"liveness.learnDown: the verdict concerns a known suspicion", "forks-612508208198.json", 14},
	{"liveness.learnOfSelf: the node has given up its ID", "mixed-2442", 5},

	// These conditions keep the simulator from reporting a correct run.
	{"sim.checkRecords: one Welcome deletes a record, and brings an older one", "forks-932079381144.json", 0},
	{"sim.checkYield: the node was writing already", "forks-662145308748", 270},
	{"sim.clientLags: the client refuses a removed member without a majority", "mixed-337604189748.json", 4},
	{"sim.readmit: the seeds have taken the node into another ring", "mixed-402376341303.json", 18},
	{"sim.sidesWith: a node holds the evictions of both sides", "forks-612508208198", 422},
}

func TestTimedRegressions(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	for _, tt := range timedPlans {
		if failure := playStrictly(tt.load(t)); failure != nil {
			t.Errorf("%s, in %s: %v", tt.guards, tt.plan, failure)
		}
	}
}

func (p timedPlan) load(t *testing.T) (plan sim.Plan) {
	t.Helper()
	if name, ok := strings.CutSuffix(p.plan, ".json"); ok {
		plan = saved(t, name)
	} else {
		familyName, digits, _ := strings.Cut(p.plan, "-")
		plan = family(t, familyName).Draw(testenv.Must(strconv.ParseUint(digits, 10, 64)))
		for i := range plan.Hosts {
			plan.Hosts[i].Copies = 0 // other settings would add an operation, and so change the timing
		}
	}
	plan.Seed += p.timing
	return plan
}
