package replicated

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

func (c *cluster) setFor(via, key, value string, lifetime time.Duration) {
	c.Helper()
	c.ok(c.store(via).SetUntil(c.Context(), key, []byte(value), time.Now().Add(lifetime)))
}

func TestExpiry(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setFor("n1", "read", "milk", time.Second)
		c.setFor("n1", "listed", "milk", time.Second)
		c.setFor("n1", "mixed", "milk", time.Second)
		c.add("n1", "mixed", "tea")
		c.ok(c.store("n1").SetUntil(c.Context(), "past", nil, time.Unix(-5, 0)))
		c.setFor("n1", "unread", "milk", 5*time.Minute)
		c.want("n2", "read", "milk")
		c.want("n2", "past")

		elapse(time.Second)
		c.want("n2", "read")
		c.wantKeys("n3", "mixed", "unread")
		c.want("n2", "mixed", "tea")

		// The store is idle by the time of the last deadline.
		elapse(5*time.Minute + 2*testPace.minViewTime)
		c.awaitReclaimed()
		for _, id := range c.running() {
			if s := c.stats(id); c.records(id) != 1 || s.Keys != 1 || s.Bytes != uint64(len("mixedtea")) || s.MostSiblings != 1 {
				c.Errorf("%s has %d records, and reports %+v", id, c.records(id), s)
			}
		}
	})
}

// A deletion takes a read and a commit, as a write does.
func TestScrubDeletesAsFastAsCallersWrite(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		const keys, roundTrip = 3000, 400 * time.Millisecond
		var writes sync.WaitGroup
		for i := range keys {
			writes.Go(func() { c.setFor("n1", fmt.Sprint(i), "", time.Second) })
		}
		writes.Wait()
		c.intercept(func(string, transport.RequestInfo) error { elapse(roundTrip); return nil })
		for c.stats("n1").Keys == keys {
			elapse(roundTrip)
		}

		elapse(testPace.poll + 4*roundTrip)
		if left := c.stats("n1").Keys; left > 0 {
			c.Errorf("%d of %d expired keys remain", left, keys)
		}
	})
}

func TestFastClockDeletesNothing(t *testing.T) {
	scenarioWith(t, options{nodes: 3, skews: map[string]time.Duration{"n2": 24 * time.Hour}}, func(c *cluster) {
		c.setFor("n1", "k", "milk", time.Hour)
		elapse(3 * testPace.minViewTime)
		c.add("n2", "k", "tea")
		for _, id := range c.running() {
			c.want(id, "k", "milk", "tea")
			c.wantKeys(id, "k")
		}
	})
}

// A later quorum has a clock by which the values have not expired.
func TestExpiredValueNeverReturns(t *testing.T) {
	scenarioWith(t, options{nodes: 3, skews: map[string]time.Duration{"n3": -time.Hour}}, func(c *cluster) {
		c.setFor("n1", "read", "milk", time.Second)
		c.setFor("n1", "listed", "milk", time.Second)
		c.Partition("n3")
		elapse(time.Second)
		c.want("n1", "read")
		c.wantKeys("n1")

		c.Heal()
		c.kill("n1")
		c.WaitAgree()
		c.want("n3", "read")
		c.want("n3", "listed")
	})
}

// The deletion of the expired value arrives after its renewal.
func TestRenewalSurvivesTheExpiry(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.setFor("n1", "k", "old", time.Second)
		version := c.want("n1", "k", "old")
		c.intercept(func(from string, r transport.RequestInfo) error {
			if from == "n2" && r.Event == eventMerge {
				elapse(time.Second)
			}
			return nil
		})
		elapse(time.Second)
		go c.store("n2").Get(c.Context(), "k")
		elapse(time.Second / 2)

		_, err := c.store("n1").PutUntil(c.Context(), "k", version, []byte("new"), time.Now().Add(time.Hour))
		c.ok(err)
		elapse(2 * time.Second)
		c.want("n3", "k", "new")
	})
}

// The replicas receive the siblings in different orders.
func TestSiblingsHaveOneOrder(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		for _, id := range []string{"n1", "n2", "n3", "n1", "n2"} {
			c.skipMerges(id)
			c.add(id, "k", time.Now().String())
			elapse(time.Millisecond)
		}
		c.intercept(nil)
		want, _, _ := c.store("n1").Get(c.Context(), "k")
		for _, s := range []*Store{c.store("n2"), c.store("n3"), c.addClient("front")} {
			if got, _, err := s.Get(c.Context(), "k"); len(got) != 5 || !slices.EqualFunc(got, want, slices.Equal) {
				c.Errorf("got %q, %v, want %q", got, err, want)
			}
		}
	})
}
