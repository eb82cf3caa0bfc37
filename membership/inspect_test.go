package membership_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// A round trip of 0 means that there was no reply. Like the clock of Windows, the fake clock
// does not advance during a quick ping.
func TestLinksReportAReplyWithinOneClockTick(t *testing.T) {
	bubble(t, clustertest.Config{Node: noDisk}, 2, func(w *world) {
		links := w.Node("n1").Links(w.Context())
		if len(links) != 1 || links[0].RoundTrip <= 0 {
			w.Errorf("got the links %+v, want one with a positive round trip", links)
		}
	})
}
