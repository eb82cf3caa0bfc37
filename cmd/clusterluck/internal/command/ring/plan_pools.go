package ring

import (
	"fmt"
	"io"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/preview"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
)

// A poolChange is the effect of a plan on a pool.
type poolChange struct {
	Name    string  `json:"name"`
	Moved   float64 `json:"moved"`   // the fraction of the pool's keys that change owner, 0 to 1
	Members int     `json:"members"` // the number that remain
}

// planPools returns the effect of x on each pool of which it updates or removes a member.
func planPools(v report.View, x preview.Changes) (changes []poolChange, err error) {
	for _, g := range report.Pools(v.Listed) {
		before, err := v.RingOf(g)
		if err != nil {
			return nil, err
		}
		own, affected := x.InPool(before)
		if !affected {
			continue
		}

		delta, err := own.Delta(before)
		if err != nil {
			return nil, err
		}
		changes = append(changes, poolChange{g.Name, delta.Moved, before.Len() - len(own.Remove)})
	}
	return changes, nil
}

// writePools prints the effect of a plan on pools.
func writePools(w io.Writer, p plan) error {
	if len(p.Pools) == 0 {
		return nil
	}
	grid := cli.NewGrid("POOL", ">KEYS THAT MOVE", "MEMBERS LEFT")
	for _, c := range p.Pools {
		left := strconv.Itoa(c.Members)
		if c.Members == 0 {
			left = "none: its requests will fail"
		}
		grid.Row(cli.Line(c.Name), cli.Percent(c.Moved), left)
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	_, err := grid.WriteTo(w)
	return err
}
