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

func TestRestartOfANodeWithAFailingStorage(t *testing.T) {
	for _, tt := range []struct {
		name    string
		missing []string
		safe    bool
	}{
		{"the others serve", nil, true},
		{"the quorum needs its reads", []string{"c"}, false},
		{"another failing storage serves nothing", []string{"b"}, false},
		{"it serves nothing", []string{"a", "c"}, true},
	} {
		store := membership.ReplicatedStats{Name: "kv", ID: "id", View: 1, Copies: 3, Nodes: []string{"a", "b", "c"}, Progress: 1, Missing: tt.missing}
		full := store
		full.StorageFault, full.Settling = "no space left on device", true
		c := Census{{Node: "a", Replicated: []membership.ReplicatedStats{full}}, {Node: "b", Replicated: []membership.ReplicatedStats{full}}}
		if risks := c.RestartRisks("a", nil); (len(risks) == 0) != tt.safe {
			t.Errorf("%s: got the risks %q", tt.name, risks)
		}
	}
}
