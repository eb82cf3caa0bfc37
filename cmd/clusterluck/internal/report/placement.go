package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// A Placement holds the settings that, with the IDs and weights, decide where keys
// belong. Lists of members include it, so that ringbench can rebuild the ring.
type Placement struct {
	Layout    string `json:"layout"`
	PerWeight int    `json:"points_per_weight"`
}

// DefaultPoints returns the number of points per unit of weight in a cluster that has the given rule, and sets no other.
func DefaultPoints(rule hashring.Layout) int {
	if rule == hashring.Clusterluck {
		return 1
	}
	return 54
}

// Settings holds the cluster-wide settings, under the names of the flags of serve and configure.
type Settings struct {
	Layout        string `json:"layout"`
	Replicas      int    `json:"replicas"` // 0 if the ring records no replication factor
	DefaultWeight int    `json:"default_weight"`
}

// SettingsOf returns the settings in effect, given those that a node reports.
func SettingsOf(s membership.Settings) Settings {
	return Settings{s.Layout.Rule.String(), s.Layout.Copies, cmp.Or(s.Layout.Weight, membership.DefaultWeight)}
}

// String returns a phrase that names each setting.
func (s Settings) String() string {
	replicas := "unspecified"
	if s.Replicas > 0 {
		replicas = strconv.Itoa(s.Replicas)
	}
	return fmt.Sprintf("layout %s, replicas %s, default weight %d", s.Layout, replicas, s.DefaultWeight)
}

// PlacementOf returns the placement of the node that has the state s.
func PlacementOf(s membership.State) Placement { return Placement{s.Layout, s.Points} }

// AddLayout adds a LAYOUT column to a table of members, unless the layout is the default.
func (p Placement) AddLayout(g *cli.Grid) *cli.Grid {
	if p != (Placement{hashring.V1.String(), DefaultPoints(hashring.V1)}) {
		g.Column("LAYOUT", func(int) string { return fmt.Sprintf("%s/%d", cli.Safe(p.Layout), p.PerWeight) })
	}
	return g
}

// AddWeights adds a WEIGHT column to a table of members, unless all have the default weight.
func AddWeights(g *cli.Grid, weights []int) {
	if slices.ContainsFunc(weights, func(w int) bool { return w != membership.DefaultWeight }) {
		g.Column(">WEIGHT", func(row int) string { return strconv.Itoa(weights[row]) })
	}
}
