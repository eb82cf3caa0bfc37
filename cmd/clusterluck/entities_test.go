package main

import (
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// cartStats has a different value in every column.
func cartStats() membership.EntityStats {
	return membership.EntityStats{
		Kind: "cart", Active: 1, Dormant: 2, Moving: 3, MovedIn: 4, MovedOut: 5, Merged: 6, Discarded: 7, Expired: 8, Conflicts: 9, Refused: 10,
	}
}

func TestEntityCountsAreShownByKind(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		testenv.RegisterStats(nodes[1], cartStats)
		run := func(args ...string) string {
			return strings.Join(strings.Fields(wantSays(t, cli.ExitOK, append(to(nodes[0]), args...))), " ")
		}
		const table = "KIND ACTIVE DORMANT MOVING IN OUT MERGED DISCARDED EXPIRED CONFLICTS REFUSED cart 1 2 3 4 5 6 7 8 9 10"
		for _, tt := range []struct{ args, want string }{
			{"entities", "a hosts no entities"},
			{"entities -o json", "[]"},
			{"entities b", table},
			{"entities b -o ndjson", `{"kind":"cart","active":1,"dormant":2,"moving":3,"moved_in":4,"moved_out":5,`},
			{"top b --interval 100ms", table},
		} {
			if got := run(strings.Fields(tt.args)...); !strings.Contains(got, tt.want) {
				t.Errorf("%s prints %q, want %q", tt.args, got, tt.want)
			}
		}
		if got := run("top", "--interval", "100ms"); strings.Contains(got, "KIND") {
			t.Errorf("top shows an entity table for a node that hosts none: %s", got)
		}
	})
}
