package membership

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// waitMax is the longest wait for a processor that leaves a measurement valid. It is half of the
// probe interval: a node that waits longer can miss a probe, although it is healthy.
const waitMax = 500 * time.Millisecond

// saturation explains a load that invalidates a measurement. It returns "" for any other load.
func saturation(load nodehost.Load) string {
	if load.Wait <= waitMax {
		return ""
	}
	return fmt.Sprintf("the machine was saturated: nodes waited %.1f s for a processor", load.Wait.Seconds())
}

// noteSaturation adds that explanation to the rows that were measured under the load. A missed goal
// stays missed, because a regression can saturate the machine too.
func noteSaturation(rows []report.Row, load nodehost.Load) {
	note := saturation(load)
	if note == "" {
		return
	}
	for i := range rows {
		rows[i].Note = note
	}
}
