package replicated

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// inZones gives the nodes n1, n2 and so on the zones that the letters name.
func inZones(letters string) func(*membership.Config) {
	return func(c *membership.Config) { c.Zone = string(letters[testenv.Must(strconv.Atoi(c.ID[1:]))-1]) }
}

func TestFiveCopiesSurviveOneOfThreeZones(t *testing.T) {
	scenarioWith(t, options{nodes: 7, copies: 5, configure: inZones("aabbccc")}, func(c *cluster) {
		c.fill("n1")
		if zones := c.stats("n1").VitalZones; len(zones) > 0 {
			c.Errorf("got the vital zones %q", zones)
		}
		c.kill("n5", "n6", "n7")
		c.wantFilled("n1")
	})
}

func TestZoneWithAMajorityIsReported(t *testing.T) {
	scenarioWith(t, options{nodes: 5, copies: 5, configure: inZones("abccc")}, func(c *cluster) {
		elapse(2 * time.Second)
		if zones := c.stats("n1").VitalZones; !slices.Equal(zones, []string{"c"}) {
			c.Errorf("got the vital zones %q", zones)
		}
	})
}

// The member that does not answer may still run a version that knows only zone owners.
func TestRuleChangesOnceEveryMemberHasAnswered(t *testing.T) {
	images, _ := loadFixture(t, 2)
	testenv.Bubble(t, func(t *testing.T) {
		var reachable atomic.Bool
		silence := func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
			if r.Server == serverName && r.Node == "n3" && !reachable.Load() {
				return ctx, nil, errInjected
			}
			return ctx, nil, nil
		}
		c := startCluster(t, options{nodes: 3, images: images, configure: func(node *membership.Config) {
			node.Interceptors = []transport.Interceptor{{Outgoing: silence}}
		}})
		if elapse(20 * time.Second); c.newestView().New.Balanced {
			t.Error("the rule has changed without n3")
		}
		reachable.Store(true)
		c.settle("n1")
		if !c.stats("n1").Balanced {
			t.Error("the rule has not changed")
		}

		// Such a version must find no copies in the placement, and so refuse it.
		var old struct{ Copies int }
		c.ok(cbor.Unmarshal(testenv.Must(cbor.Marshal(c.newestView().New)), &old))
		if old.Copies != 0 {
			t.Errorf("format 2 reads %d copies", old.Copies)
		}
	})
}
