package replicated

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// delay gives the link between two nodes a round trip.
func (c *cluster) delay(a, b string, roundTrip time.Duration) {
	faults := transporttest.Faults{DelayMin: roundTrip / 2, DelayMax: roundTrip / 2}
	c.Network().Set(a, b, faults)
	c.Network().Set(b, a, faults)
}

// idleTraffic returns the bytes in a second that the leader sends, and the most that another member does.
func (c *cluster) idleTraffic() (leader, other int) {
	const seconds = 10
	sent := make(map[string]int)
	for _, id := range c.running() {
		sent[id] = -c.Network().Stats(id, transporttest.Any).Bytes
	}
	elapse(seconds * time.Second)
	for _, id := range c.running()[1:] {
		other = max(other, (sent[id]+c.Network().Stats(id, transporttest.Any).Bytes)/seconds)
	}
	return (sent["n1"] + c.Network().Stats("n1", transporttest.Any).Bytes) / seconds, other
}

func TestIdleStoreIsQuiet(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		members := testenv.Size(12, 60, 60)
		c := startCluster(t, options{nodes: members})
		check := func(when string) {
			if leader, other := c.idleTraffic(); leader > 800*members || other > 1200 {
				t.Errorf("%s, the leader sends %d bytes a second, and another member %d", when, leader, other)
			} else {
				t.Logf("%s: %d and %d bytes a second", when, leader, other)
			}
		}
		elapse(3 * time.Second)
		check("before the creation")

		c.ok(c.store("n1").Create(t.Context(), 3))
		c.fill("n1")
		c.awaitReclaimed()
		elapse(5 * time.Second)
		view, writes := c.newestView().Number, c.writes()
		c.intercept(func(from string, r transport.RequestInfo) error {
			if from != "n1" || r.Event != eventStatus {
				t.Errorf("%s has sent %s the request %q", from, r.Node, r.Event)
			}
			return nil
		})
		elapse(2 * testPace.minViewTime)
		check("with keys")
		c.intercept(nil)
		if c.newestView().Number != view || c.writes() != writes {
			t.Errorf("the store has chosen %d views, and made %d writes", c.newestView().Number-view, c.writes()-writes)
		}
		for line := range strings.Lines(c.logged()) {
			if !strings.Contains(line, errNoStore.Error()) {
				t.Errorf("a node has logged %s", line)
			}
		}
	})
}

// writes returns the number of calls of Write on all storages.
func (c *cluster) writes() (n int) {
	for _, storage := range c.storages {
		storage.mu.Lock()
		n += storage.writes
		storage.mu.Unlock()
	}
	return n
}

// No poll finds all members up.
func TestReclamationWhileMembersRestartInTurn(t *testing.T) {
	scenario(t, 4, func(c *cluster) {
		c.ok(c.store("n1").Delete(c.Context(), c.keyOn("n1"), c.add("n1", c.keyOn("n1"), "milk")))
		c.kill("n2")
		for i := 0; c.records("n1") > 0; i++ {
			if i == 30 {
				c.Fatalf("nothing is reclaimed\n%s", c.describe())
			}
			elapse(5 * time.Second)
			c.kill(fmt.Sprint("n", 2+(i+1)%3))
			c.Restart(fmt.Sprint("n", 2+i%3))
		}
	})
}

func TestRepairGoesOnWhileAMemberIsDown(t *testing.T) {
	scenarioWith(t, options{nodes: 4}, func(c *cluster) {
		key := c.keyOn("n1", "n2", "n3")
		c.kill("n4")
		c.add("n1", "first", "milk")
		elapse(3 * testPace.minViewTime) // the last view that can begin has begun
		c.skipMerges("n3")
		c.add("n1", key, "milk")
		elapse(time.Second)
		c.intercept(nil)

		elapse(3 * testPace.minViewTime)
		if c.storages["n3"].image()[c.storageKey(key)] == nil {
			c.Errorf("n3 was not repaired\n%s", c.describe())
		}
	})
}

// The time for which a pass waits for a member must not lengthen the later views.
func TestReclamationResumesAfterAnOutage(t *testing.T) {
	scenarioWith(t, options{nodes: 3, pace: pace{poll: time.Second, minViewTime: 5 * time.Second, maxViewTime: time.Hour}}, func(c *cluster) {
		c.kill("n3")
		c.restart("n1")
		elapse(time.Minute)
		c.restart("n3")
		c.settle("n1")
		c.ok(c.store("n1").Delete(c.Context(), "k", c.add("n1", "k", "milk")))
		if elapse(time.Minute); c.records("n1") > 0 {
			c.Errorf("nothing is reclaimed\n%s", c.describe())
		}
	})
}

func TestFewKeysTakeFewRoundTrips(t *testing.T) {
	scenario(t, 7, func(c *cluster) {
		c.fill("n1")
		const roundTrip = 60 * time.Millisecond
		c.delay(transporttest.Any, transporttest.Any, roundTrip)
		start := time.Now()
		if keys, err := listKeys(c.Context(), c.store("n2")); len(keys) != someKeys || time.Since(start) > 3*roundTrip {
			c.Errorf("got %d keys and %v after %v", len(keys), err, time.Since(start))
		}
	})
}

func TestReadsAskTheNearestQuorum(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.add("n1", "k", "milk")
		for _, ids := range [][2]string{{"n3", "n2"}, {"n2", "n3"}} {
			c.delay("n1", ids[0], 30*time.Millisecond)
			c.delay("n1", ids[1], 80*time.Millisecond)
			var took time.Duration
			for range 200 {
				start := time.Now()
				c.want("n1", "k", "milk")
				took = time.Since(start)
			}
			if took > 40*time.Millisecond {
				c.Errorf("with %s 30 ms away, a read takes %v", ids[0], took)
			}
		}
	})
}

func TestLargeCluster(t *testing.T) {
	scenario(t, testenv.Size(10, 30, 300), func(c *cluster) {
		c.fill("n1")
		c.join("n1000", "n1")
		c.kill("n7")
		for i := range 200 {
			c.ok(c.store(c.running()[i%len(c.running())]).Set(c.Context(), fmt.Sprint("new", i), nil))
			elapse(20 * time.Millisecond)
		}
		c.settle("n1")
		c.wantFilled("n1000")
		if keys, err := listKeys(c.Context(), c.store("n1000")); len(keys) != someKeys+200 {
			c.Errorf("got %d keys, %v", len(keys), err)
		}
	})
}
