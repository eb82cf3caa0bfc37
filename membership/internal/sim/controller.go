package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A controller draws the plan of a [Platform]: a series of incidents, which may overlap, and the
// steps by which the platform keeps up its number of pods.
type controller struct {
	drawer
	plan Plan
	pods []int           // the current host of each replica
	busy []time.Duration // by host: when its last start or stop ends
	unit time.Duration   // the time after which a dead pod is evicted
}

// Draw makes a plan in which three to six pods go through up to four incidents. One plan in a hundred
// has the shipped times for eviction and collection. The others shorten them, and their incidents with them.
func (p Platform) Draw(seed uint64) Plan {
	c := controller{drawer: drawer{rand.New(rand.NewPCG(seed, 0x706f6473+uint64(p)))}, unit: 30 * second}
	forgetAfter := c.unit + c.upTo(c.unit)
	if c.chance(1) {
		c.unit, forgetAfter = 5*time.Minute, time.Hour
		c.plan.Rest = 2 * forgetAfter
	}
	c.plan.Seed, c.plan.Platform, c.plan.Core = seed, p, p.config(c.unit, forgetAfter)
	if c.chance(30) {
		c.plan.World.Latency = world.Range{Min: 10 * time.Millisecond, Max: 60 * time.Millisecond}
	}
	for range 3 + max(c.IntN(6)-2, 0) {
		c.pods = append(c.pods, c.create(c.upTo(2*second)))
	}
	incidents := []func(time.Duration){c.rollout, c.losses, c.partition, c.partition, c.disturbance}
	at := c.upTo(20 * second)
	for range 1 + c.IntN(4) {
		incidents[c.IntN(len(incidents))](at)
		at += c.upTo(2 * c.unit)
	}
	if p == StatefulSet && c.chance(20) { // for [Run.supplant]
		c.plan.Hosts = append(c.plan.Hosts, Host{Node: c.plan.Hosts[0].Node, Skew: c.skew(), Duplicate: true, Spare: true})
	}
	c.plan.number()
	return c.plan
}

// rollout replaces all pods gracefully, one after another.
func (c *controller) rollout(at time.Duration) {
	for replica := range c.pods {
		overlap := c.upTo(5 * second)
		c.replace(replica, Graceful, at+overlap, at)
		at += overlap + c.upTo(10*second)
	}
}

// losses kills some or all pods, at once or at intervals, and replaces each.
func (c *controller) losses(at time.Duration) {
	interval := c.upTo(c.unit/2) * time.Duration(c.IntN(2))
	for _, replica := range c.Perm(len(c.pods))[:1+c.IntN(len(c.pods))] {
		c.replace(replica, Manner(c.IntN(2))&PowerLoss, at, at+c.upTo(2*c.unit))
		at += interval
	}
}

// partition cuts some pods off. The platform may replace them, but cannot stop them until it reaches
// them again. Either side may lose the database for a part of that time.
func (c *controller) partition(at time.Duration) {
	split := Step{At: at, Do: Split, For: c.upTo(6 * c.unit)}
	replaces := c.plan.Platform != StatefulSet && c.chance(60)
	for _, replica := range c.Perm(len(c.pods))[:1+c.IntN(len(c.pods)-1)] {
		split.N |= 1 << c.pods[replica]
		if replaces {
			c.replace(replica, Graceful, at+split.For+c.upTo(c.unit), at+c.upTo(split.For+1))
		}
	}
	c.add(split)
	if c.plan.Platform != Database {
		return
	}
	turn := c.upTo(split.For + 1)
	if c.chance(70) {
		c.add(Step{At: at, Do: Outage, N: split.N, For: turn})
	}
	if c.chance(50) {
		c.add(Step{At: at + turn, Do: Outage, N: ^split.N, For: split.For - turn})
	}
}

// disturbance adds faults to which the platform does not react, apart from restarting a container.
func (c *controller) disturbance(at time.Duration) {
	for range 1 + c.IntN(3) {
		pair := c.Perm(len(c.pods))
		s := Step{At: at + c.upTo(c.unit), Host: c.pods[pair[0]], Other: c.pods[pair[1]], For: c.upTo(3 * c.unit)}
		s.Do = [...]Verb{Stall, Cut, Flap, Lag, Crash}[c.IntN(5)]
		switch {
		case s.Do == Lag:
			s.N, s.For = 20+c.IntN(400), c.upTo(30*second)
		case s.Do == Crash && c.plan.Platform == Database: // no ID ever restarts there
			s.Do, s.N = Outage, -1
		case s.Do == Crash:
			c.stop(s.Host, 0, s.At)
			c.start(s.Host, 0, s.At+s.For)
			continue
		}
		c.add(s)
	}
}

// replace stops the pod of a replica, and starts its successor. In a StatefulSet that has the same
// ID, and so must wait for the stop.
func (c *controller) replace(replica int, how Manner, stopAt, startAt time.Duration) {
	old := c.pods[replica]
	c.stop(old, how, stopAt)
	switch {
	case c.plan.Platform != StatefulSet:
		c.pods[replica] = c.create(startAt)
	case how == PowerLoss && c.chance(20):
		c.start(old, EmptyDisk, startAt)
	default:
		c.start(old, 0, startAt)
	}
}

// create starts a pod with a new ID, which sorts at a random place, and returns its host.
func (c *controller) create(at time.Duration) int {
	host := len(c.plan.Hosts)
	skew := c.skew()
	skew.Offset /= 1000 // a clock that is far ahead postpones collection
	id := fmt.Sprintf("%c%02d", 'a'+c.IntN(26), host)
	c.plan.Hosts = append(c.plan.Hosts, Host{Node: id, NoDisk: !c.plan.Core.Durable, Skew: skew, Spare: true})
	c.busy = append(c.busy, 0)
	c.start(host, 0, at)
	return host
}

func (c *controller) start(host int, how Comeback, at time.Duration) {
	c.inTurn(Step{At: at, Do: Start, Host: host, Other: host, N: int(how)})
}

func (c *controller) stop(host int, how Manner, at time.Duration) {
	s := Step{At: at, Do: Stop, Host: host, Other: host, N: int(how)}
	if how == Graceful {
		s.For = second/4 + c.upTo(2*second)
	}
	c.inTurn(s)
}

// inTurn adds a start or a stop, and postpones it until the host's previous one has ended.
func (c *controller) inTurn(s Step) {
	s.At = max(s.At, c.busy[s.Host]+time.Millisecond+c.upTo(second))
	c.busy[s.Host] = s.At + s.For
	c.add(s)
}

func (c *controller) add(s Step) {
	c.plan.Steps = append(c.plan.Steps, s)
	c.plan.End = max(c.plan.End, s.At+s.For)
}
