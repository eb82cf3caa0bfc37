package report

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

// A host reports Draining before it has withdrawn its announcement, which starts the handoff.
func TestRestartIsUnsafeAtTheStartOfADrain(t *testing.T) {
	c := Census{{Node: "a", Kinds: []membership.EntityStats{{Kind: "cart", Draining: true, Dormant: 5}}}}
	if risks := c.RestartRisks("a", nil); len(risks) != 1 {
		t.Errorf("got the risks %q for a draining host with states, want one", risks)
	}
}
