package replicated

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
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

// Formats 1 and 2 place a key on its zone owners.
func TestStoreOfAnOlderFormatBecomesBalanced(t *testing.T) {
	for format, nodes := range map[int]int{1: 4, 2: 3} {
		images, _ := loadFixture(t, format)
		testenv.Bubble(t, func(t *testing.T) {
			c := startCluster(t, options{nodes: nodes, images: images})
			c.settle("n1")
			if !c.stats("n1").Balanced {
				t.Errorf("the store of format %d has kept its rule", format)
			}

			// A version that does not know the rule must find no copies in the placement, and so refuse the data.
			var old struct{ Copies int }
			c.ok(cbor.Unmarshal(testenv.Must(cbor.Marshal(c.newestView().New)), &old))
			if old.Copies != 0 {
				t.Errorf("format 2 reads %d copies", old.Copies)
			}
		})
	}
}
