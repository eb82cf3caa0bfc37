package modelcheck_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/modelcheck"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// The default seed is fixed, so that failures are reproducible.
var seed = flag.Uint64("seed", 1, "seed of the random walks")

// Under any commands, and with lost, late or stale messages and disks, no removal is
// undone, no operation is lost, and the nodes eventually agree.
//
// Run it with -long after a change to the protocol. That checks over 20 million transitions,
// and prints progress to standard error once a second.
func TestRulesHold(t *testing.T) {
	transitions := testenv.Size(5000, 100_000, 1_000_000)
	for _, sc := range modelcheck.Scopes() {
		t.Run(sc.Name, func(t *testing.T) {
			var progress func(modelcheck.Result)
			if testenv.Long() {
				last := time.Now()
				progress = func(r modelcheck.Result) {
					if time.Since(last) > time.Second {
						last = time.Now()
						fmt.Fprintf(os.Stderr, "%s: %d states, %d transitions, %d states to go\n", sc.Name, r.States, r.Transitions, r.Left)
					}
				}
			}
			r := modelcheck.Search(sc, transitions, progress)
			t.Logf("%d states, %d transitions, %d states to go", r.States, r.Transitions, r.Left)
			t.Attr("transitions", strconv.Itoa(r.Transitions))
			if r.Trace != "" {
				t.Errorf("a rule does not hold:\n%s", r.Trace)
			}
			if r.States < 100 || !r.Done && r.Transitions < transitions {
				t.Errorf("the search ended early: %+v", r)
			}
		})
	}
}

// Random walks check the same rules at depths that the exhaustive search cannot reach,
// with one more operation and crash, and under each policy.
func TestRulesHoldInRandomWalks(t *testing.T) {
	transitions := testenv.Size(1000, 5000, 200_000)
	for i, sc := range modelcheck.Scopes() {
		sc.Ops, sc.Policy = sc.Ops+1, placement.Policy(i%3)
		if sc.Crash > 0 {
			sc.Crash++
		}
		r := modelcheck.Walk(sc, rand.New(rand.NewPCG(*seed, uint64(i))), transitions)
		t.Attr("transitions", strconv.Itoa(r.Transitions))
		if r.Trace != "" {
			t.Errorf("%s, policy %d, seed %d: a rule does not hold:\n%s", sc.Name, sc.Policy, *seed, r.Trace)
		}
		if r.States < transitions/50 {
			t.Errorf("%s: %d transitions led to %d states only", sc.Name, r.Transitions, r.States)
		}
	}
}

// A violation must be reported with the shortest trace that leads to it. Here a node
// leaves and then meets both of the others, which merges rings that must stay separate.
func TestSearchReportsShortestTrace(t *testing.T) {
	sc := modelcheck.Scope{
		Begin: []modelcheck.Step{{Do: modelcheck.Meet, A: 0, B: 1}},
		May:   []modelcheck.Step{{Do: modelcheck.Leave}, {Do: modelcheck.Meet, A: 0, B: 1}, {Do: modelcheck.Meet, A: 0, B: 2}},
		Ops:   3, Apart: true,
	}
	r := modelcheck.Search(sc, 1_000_000, nil)
	for _, want := range []string{
		"initial state\n      a: ring 1: a[met a0:1 {a0:1}] b[met b0:1 {b0:1}]\n", "\n1. a begins to leave\n", "\n2. a has left\n",
		"\n3. a is told to meet b\n", "\n4. a is told to meet c\n", "\nquiescent state\n", "\nfault: the rings of b and c merged without a request\n",
	} {
		if !strings.Contains(r.Trace, want) {
			t.Errorf("the trace lacks %q:\n%s", want, r.Trace)
		}
	}
	if strings.Contains(r.Trace, "\n5. ") || r.Done {
		t.Errorf("the trace has more than the four steps that it takes:\n%s", r.Trace)
	}
	if again := modelcheck.Search(sc, 1_000_000, nil); again != r {
		t.Errorf("another search of the same scope tells something else:\n%s", again.Trace)
	}
}

// A scope without enabled actions has one state, and the search reports that it is
// complete.
func TestSearchTerminates(t *testing.T) {
	r := modelcheck.Search(modelcheck.Scope{Begin: []modelcheck.Step{{Do: modelcheck.Meet, A: 0, B: 1}}}, 1000, nil)
	if want := (modelcheck.Result{States: 1, Done: true}); r != want {
		t.Errorf("a search where nothing can happen: %+v, want %+v", r, want)
	}
}
