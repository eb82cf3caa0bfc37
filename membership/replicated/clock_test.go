package replicated

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// The reply of n2 shows a jump, which voids the other measurements of n1. The first attempt to renew those fails.
func TestOneMeasuredClockTranslatesNoDeadline(t *testing.T) {
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		scenarioWith(t, options{nodes: 3, pace: defaultPace}, func(c *cluster) {
			synctest.Wait() // so that no goroutine reads the clock meanwhile
			c.store("n2").member.Load().pace.skew = skew

			var ownReads atomic.Int32
			c.intercept(func(from string, r transport.RequestInfo) error {
				switch {
				case from != "n1":
				case r.Event == eventStatus, r.Node == "n3":
					return errInjected
				case r.Node == "n2":
					elapse(time.Millisecond)
				case r.Event == eventRead && ownReads.Add(1) == 2:
					return errInjected
				}
				return nil
			})
			deadline := time.Now().Add(time.Minute)
			c.ok(c.store("n1").SetUntil(c.Context(), "k", []byte("milk"), deadline))

			c.intercept(nil)
			elapse(2 * time.Second)
			c.wantDeadlines(c.store("n3"), "k", deadline)
		})
	}
}

// The member has not measured the store's clock for a Set that a later one has replaced. If the client took the
// member's own clock for the store's, it would then break a tie in favor of that wrong clock.
func TestReplacedSetReportsNoClock(t *testing.T) {
	scenarioWith(t, options{nodes: 3, skews: map[string]time.Duration{"n1": time.Hour}}, func(c *cluster) {
		key := c.findKey("n1", func(_ string, owners []string) bool { return owners[0] == "n1" })
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), key, nil))
		c.kill("n3")
		c.restart("n1")
		elapse(20 * time.Second)
		for _, storage := range c.storages {
			storage.inject(storageFaults{writeDelay: 30 * time.Millisecond})
		}

		deadline := time.Now().Add(time.Minute)
		var writes sync.WaitGroup
		for range 3 * writesPerKey {
			writes.Go(func() {
				if err := client.SetUntil(c.Context(), key, nil, deadline); err != nil {
					c.Error(err)
				}
			})
		}
		writes.Wait()
		c.ok(client.SetUntil(c.Context(), key, []byte("milk"), deadline))

		c.restart("n3")
		elapse(20 * time.Second)
		c.wantDeadlines(c.store("n2"), key, deadline)
	})
}
