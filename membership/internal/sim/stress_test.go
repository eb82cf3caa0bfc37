package sim_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/sim"
)

var stresses = []struct {
	name string
	sim.Stress
	breaks sim.Invariant
}{
	// At 25% packet loss, about this share of segments, or their ACKs, is lost.
	{"loss", sim.Stress{Nodes: 64, For: 30 * time.Second, Loss: 400}, sim.BoundedInLoss},
	// The idle cluster uses a quarter of the processor, and the joins need several times its
	// capacity.
	{"overload", sim.Stress{Nodes: 64, For: 6 * time.Second, Joins: 64, MessageCost: 900 * time.Microsecond}, sim.Recovers},
}

func TestLoadDoesNotCauseFeedbackLoop(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	for _, s := range stresses {
		t.Run(s.name, func(t *testing.T) {
			for s.Seed = range testenv.Size[uint64](1, 10, 100) {
				result, failure := s.Run()
				if t.Log(result); failure != nil {
					t.Error(failure)
				}
			}
		})
	}
}
