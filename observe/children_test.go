package observe_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The counts are exact, even of the children that start and end between two scrapes.
func TestChildrenCountUnderTheirParent(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		enter := genserver.Method[int, int]{Server: "rooms", Name: "enter"}
		initRoom := func(_ context.Context, s *genserver.Server, _ string) error {
			enter.On(s.Name()).Handle(s, func(_ context.Context, _ genserver.From, n int) (int, error) { return 1 / n, nil })
			return nil
		}
		parent, err := genserver.Start(n1.Kernel(), enter.Server, func(_ context.Context, s *genserver.Server) error {
			genserver.NewChildren(s, time.Minute, initRoom).Route(enter, func(n int) string { return fmt.Sprint(n) })
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer parent.Kill()

		collector := observe.NewCollector(n1)
		for round := range 2 {
			<-time.After(2 * time.Minute)
			for n := range 5 {
				_, _ = enter.Call(t.Context(), n2.Kernel(), n1.ID(), n) // the first crashes its child
			}
			synctest.Wait()
			scrape(t, collector).check(t, samples{
				"server_children{server=rooms}":      4,
				"server_handled_total{server=rooms}": float64(5 * (round + 1)),
				"server_crashes_total{server=rooms}": float64(round + 1),
			})
		}
	})
}
