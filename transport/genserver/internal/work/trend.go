package work

import "math"

// A Trend looks back by these numbers of samples. The first shows a quick change soon, and the second a slow one.
const (
	shortSpan = 15
	longSpan  = 120
)

// trendSigmas is the number of standard deviations by which a change must exceed that of chance.
const trendSigmas = 3

// A Trend decides from regular samples whether a server's Async functions accumulate or are worked off. Functions that
// are replaced as they end, such as subscriptions, do neither, although their number varies.
type Trend struct {
	samples []funcCounts // oldest first
}

type funcCounts struct {
	running int
	ended   uint64
}

// Observe records the results of [Ledger.Backlog].
func (t *Trend) Observe(running int, ended uint64) {
	if running == 0 {
		t.samples = nil
		return
	}
	if n := len(t.samples); n > 0 && ended < t.samples[n-1].ended { // the server has restarted
		t.samples = nil
	}

	t.samples = append(t.samples, funcCounts{running, ended})
	t.samples = t.samples[max(len(t.samples)-1-longSpan, 0):]
}

// IsSteady reports whether chance explains the change in the number of functions.
func (t *Trend) IsSteady() bool {
	if len(t.samples) == 0 {
		return true
	}

	last := t.samples[len(t.samples)-1]
	for _, span := range [...]int{shortSpan, longSpan} {
		first := t.samples[max(len(t.samples)-1-span, 0)]
		change := float64(last.running - first.running)
		ended := float64(last.ended - first.ended)
		begun := max(ended+change, 0)

		// Each start and each end is one step of a random walk.
		if math.Abs(change) > trendSigmas*math.Sqrt(begun+ended) {
			return false
		}
	}
	return true
}
