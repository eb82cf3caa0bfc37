package measure

import (
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

func TestDistributionReportsQuantiles(t *testing.T) {
	timer := &timer{reference: &reference{fast: []float64{1}}}
	r := &row{ops: 7}
	if got, want := *timer.distribution(r), (result.Batch{Ops: 7}); got != want {
		t.Errorf("no batches: got %+v, want %+v", got, want)
	}
	// The reference time grows with the batch time, so only the fastest batch is quiet.
	for ns := 101.0; ns >= 1; ns-- {
		r.samples = append(r.samples, batch{ns: ns, reference: ns})
	}
	want := result.Batch{Ops: 7, Count: 101, Quiet: 1, P50: 51, P90: 91, P99: 100, Max: 101}
	if got := *timer.distribution(r); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
