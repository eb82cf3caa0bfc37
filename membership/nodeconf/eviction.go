package nodeconf

import (
	"fmt"

	"github.com/clusterluck/clusterluck/membership"
)

// EvictionSide converts the values of --evict-side and --evict-quorum to an Eviction.Side. An empty
// side means "quorum" if quorum is set, and otherwise "majority". The function name spells a flag
// in errors, as [EnvName] does.
func EvictionSide(side string, quorum int, name func(flag string) string) (membership.SplitBrain, error) {
	if side == "" && quorum != 0 {
		side = "quorum"
	}
	rule, known := map[string]membership.SplitBrain{
		"": membership.MajorityStays, "majority": membership.MajorityStays,
		"quorum": membership.QuorumStays, "oldest": membership.OldestStays, "any": membership.AnyStays,
	}[side]
	switch {
	case !known:
		return 0, fmt.Errorf("%s: got %.64q, want majority, quorum, oldest or any", name("evict-side"), side)
	case rule == membership.QuorumStays && quorum < 1:
		return 0, fmt.Errorf("%s: got %d, want 1 or more for %s=quorum", name("evict-quorum"), quorum, name("evict-side"))
	case rule != membership.QuorumStays && quorum != 0:
		return 0, fmt.Errorf("%s: conflicts with %s=%s: set only one of them", name("evict-quorum"), name("evict-side"), side)
	}
	return rule, nil
}
