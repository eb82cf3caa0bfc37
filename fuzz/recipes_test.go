package fuzz_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The files recipes_*_test.go follow the advice of package vectorclock's documentation in random
// histories, with two to four replicas and a network that delays, reorders and repeats messages.
// No acknowledged write may be lost, and the replicas must converge. Each recipe also has
// variants that break one of its rules, and some history must expose each of them.

// A simulation runs one random history, and describes the first violation or returns "".
type simulation func(rng *rand.Rand) string

// firstViolation runs n histories. It returns the number and the violation of the first that has one.
func firstViolation(n int, run simulation) (int, string) {
	for i := range n {
		if violation := run(rand.New(rand.NewPCG(uint64(*seed), uint64(i)))); violation != "" {
			return i, violation
		}
	}
	return n, ""
}

// checkRecipe fails the test if any history has a violation.
func checkRecipe(t *testing.T, run simulation) {
	t.Helper()
	if i, violation := firstViolation(testenv.Size(200, 2000, 20_000), run); violation != "" {
		t.Errorf("history %d of seed %d: %s", i, *seed, violation)
	}
}

// checkMistake fails the test unless some history has the wanted violation.
func checkMistake(t *testing.T, want string, run simulation) {
	t.Helper()
	const histories = 20_000
	i, violation := firstViolation(histories, func(rng *rand.Rand) string {
		if violation := run(rng); strings.HasPrefix(violation, want) {
			return violation
		}
		return ""
	})
	if violation == "" {
		t.Fatalf("none of %d histories of seed %d has the violation %q", histories, *seed, want)
	}
	t.Logf("history %d: %s", i, violation)
}

// The description of a violation starts with one of these.
const (
	lostWrite    = "lost write"
	reusedDot    = "reused dot"
	revivedValue = "revived value"
	diverged     = "no convergence"
)

// A network holds the messages in flight.
type network[M any] struct {
	rng      *rand.Rand
	inFlight []envelope[M]
}

type envelope[M any] struct {
	to      int
	message M
}

func (n *network[M]) send(to int, message M) {
	n.inFlight = append(n.inFlight, envelope[M]{to, message})
}

// deliver passes a random message to receive. One in four stays in flight, and arrives again later.
func (n *network[M]) deliver(receive func(to int, message M)) {
	if len(n.inFlight) == 0 {
		return
	}
	i := n.rng.IntN(len(n.inFlight))
	e := n.inFlight[i]
	if n.rng.IntN(4) != 0 {
		n.inFlight = slices.Delete(n.inFlight, i, i+1)
	}
	receive(e.to, e.message)
}

// drain delivers messages until none is left, and reports whether that took at most limit deliveries.
func (n *network[M]) drain(limit int, receive func(to int, message M)) bool {
	for i := 0; i < limit && len(n.inFlight) > 0; i++ {
		n.deliver(receive)
	}
	return len(n.inFlight) == 0
}
