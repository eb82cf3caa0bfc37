package main

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// A placement holds the settings that, with the IDs and weights, decide where keys
// belong. Lists of members include it, so that ringbench can rebuild the ring.
type placement struct {
	Layout    string `json:"layout"`
	PerWeight int    `json:"points_per_weight"`
}

// defaultPoints is the number of points per unit of weight in a cluster with the default layout.
const defaultPoints = 54

func placementOf(s membership.State) placement { return placement{s.Layout, s.Points} }

// extend adds a LAYOUT column to a table of members, unless the layout is the default.
func (p placement) extend(g *cli.Grid) *cli.Grid {
	if p != (placement{hashring.V1.String(), defaultPoints}) {
		g.Column("LAYOUT", func(int) string { return fmt.Sprintf("%s/%d", cli.Safe(p.Layout), p.PerWeight) })
	}
	return g
}

// addWeights adds a WEIGHT column to a table of members, unless all have the default weight.
func addWeights(g *cli.Grid, weights []int) {
	if slices.ContainsFunc(weights, func(w int) bool { return w != membership.DefaultWeight }) {
		g.Column(">WEIGHT", func(row int) string { return strconv.Itoa(weights[row]) })
	}
}

// A listing is the result of a verb that lists the members. The JSON reply is only its
// data, as in the JavaScript library; the table also shows the rest.
type listing struct {
	data any
	placement
	weights []int // in the order of data, if that lacks them
}
