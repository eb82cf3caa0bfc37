package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// quiet is the average idle time of a plan, summed over its members. A real cluster is mostly
// idle, and in that time clocks drift apart, backoffs reach their maximum, and slow leaks
// grow.
const quiet = 2 * time.Hour

// Draw makes the plan of a seed: that of [DrawDeployment] for a quarter of all seeds, that of
// [DrawMerge] for one in twenty, and that of [DrawFaults] for the others. Half of all plans have
// a client.
func Draw(seed uint64) Plan {
	rng, draw := rand.New(rand.NewPCG(seed, 0x6b696e64)), DrawFaults
	deployment, client, merge := rng.IntN(4) == 0, rng.IntN(2) == 0, rng.IntN(15) == 0
	switch {
	case deployment:
		draw = DrawDeployment
	case merge:
		draw = DrawMerge
	}
	return vary(draw(seed), client)
}

// vary adds the features that are independent of a plan's kind.
func vary(p Plan, client bool) Plan {
	drawCollection(&p)
	drawDuplicate(&p)
	drawZones(&p)
	drawSettings(&p)
	p.Client = client
	return p
}

// DrawMerge makes a plan of timed steps in which a long partition separates two groups. They
// either began as one ring and evict each other, or never were one. On each side some nodes leave,
// so that the sides collect at different rates. Seeds or an operator then bring them into contact.
func DrawMerge(seed uint64) Plan { return drawMerge(seed, 70, 30) }

// DrawFork is like [DrawMerge], but the sides always collect, and commands and faults always
// disturb their merge.
func DrawFork(seed uint64) Plan { return drawMerge(seed, 100, 100) }

// drawMerge takes the percentages of the plans that collect, and of those that are disturbed.
func drawMerge(seed uint64, collecting, disturbed int) Plan {
	d := drawer{rand.New(rand.NewPCG(seed, 0x6d65726765))}
	p := Plan{Seed: seed, Rest: d.upTo(time.Minute)}
	members := 3 + d.IntN(7)
	d.config(&p)
	p.Core.RemoveDownAfter, p.Core.StableAfter = 5*second+d.upTo(5*second), second+d.upTo(3*second)
	p.Core.SplitBrain, p.Core.AutoReadmit = core.AnyStays, d.chance(50)
	if d.chance(collecting) {
		p.Core.ForgetAfter = second/4 + d.upTo(2*second)
	}
	d.hosts(&p, members)
	for i := range p.Hosts {
		p.Hosts[i].Skew.Offset /= 1000 // a clock that is far ahead postpones collection
	}
	// first is the index of the first member on the second side of the split.
	first := 1 + d.IntN(members-1)
	split := Step{At: 5 * second, Do: Split, N: 1<<first - 1, For: 60*second + d.upTo(40*second)}
	related := d.chance(60)
	for i := 1; i < members; i++ {
		other := first
		if i < first || related {
			other = 0
		}
		p.Steps = append(p.Steps, Step{At: time.Duration(i) * second / 4, Do: Meet, Host: i, Other: other})
	}
	p.Steps = append(p.Steps, split)
	for range d.IntN(4) {
		host := d.IntN(members)
		p.Steps = append(p.Steps, Step{At: split.At + d.upTo(split.For), Do: Leave, Host: host, Other: host})
	}
	healed := split.At + split.For
	for range d.IntN(3) {
		p.Steps = append(p.Steps, Step{At: healed + d.upTo(20*second), Do: Meet, Host: d.IntN(members), Other: d.IntN(members)})
	}
	p.End = healed + 30*second
	if d.chance(disturbed) {
		d.operations(&p, members, spell{healed - 10*second, p.End})
		d.faults(&p, members, spell{healed - 10*second, p.End})
	}
	d.finish(&p, members)
	return p
}

// DrawDeployment makes a plan in which a cluster forms through its seeds, and then goes
// through up to six of the events that an orchestrator causes.
func DrawDeployment(seed uint64) Plan {
	d := drawer{rand.New(rand.NewPCG(seed, 0x6465706c6f79))}
	p := Plan{Seed: seed, Slots: 2 + d.IntN(7)}
	d.config(&p)
	p.Core.RemoveDownAfter, p.Core.AutoReadmit = 0, true
	if d.chance(50) {
		p.Core.RemoveDownAfter = 3*time.Minute + d.upTo(time.Minute) // outlasts a restart
		p.Core.SplitBrain = core.SplitBrain(d.IntN(5))
		p.Core.Quorum = p.Slots/2 + 1
	}
	p.Rest = d.upTo(2 * quiet / time.Duration(p.Slots))
	seeds := d.Perm(p.Slots) // a service name that resolves to all nodes
	if d.chance(60) {
		seeds = seeds[:1+d.IntN(2)]
	}
	add := func(count int, spare bool) {
		for range count {
			p.Hosts = append(p.Hosts, Host{
				Node: fmt.Sprintf("n%02d", len(p.Hosts)), NoDisk: !p.Core.Durable, Skew: d.skew(), Join: seeds, Spare: spare,
			})
		}
	}
	add(p.Slots, false)
	for i := range 1 + d.IntN(6) {
		s := Step{Number: i, Do: Replace + Verb(d.IntN(int(Churn-Replace))), Host: d.IntN(p.Slots), N: d.IntN(16), For: d.upTo(12 * time.Second)}
		s.Other = s.Host
		switch s.Do {
		case Replace:
			add(1, true)
		case ScaleDown:
			s.Host = 1 + d.IntN(p.Slots-1)
			s.Other = s.Host
			add(p.Slots-s.Host, true)
		case Reuse:
			s.Other = len(p.Hosts)
			foreign := Host{Node: p.Hosts[s.Host].Node, NoDisk: true, Spare: true, Foreign: true}
			if d.chance(25) {
				foreign.Node = "foreign"
			}
			p.Hosts = append(p.Hosts, foreign)
		case Isolate:
			s.Other = (s.Host + 1 + d.IntN(p.Slots-1)) % p.Slots
		}
		p.Steps = append(p.Steps, s)
	}
	return p
}

// DrawFaults makes a plan of timed steps: up to three busy periods of less than a minute, each
// followed by an idle one. A busy period uses a random subset of the kinds of operations and
// faults, so that in many of them one kind dominates.
func DrawFaults(seed uint64) Plan {
	d := drawer{rand.New(rand.NewPCG(seed, 0x706c616e))}
	p := Plan{Seed: seed}
	members := 2 + d.IntN(6)
	if d.chance(5) {
		members = 10 + d.IntN(15)
	}
	d.config(&p)
	d.hosts(&p, members)
	d.form(&p, members)
	spells := 1 + d.IntN(3)
	for i := range spells {
		busy := spell{from: p.End}
		busy.until = p.End + 10*time.Second + d.upTo(40*time.Second)
		p.End, p.Rest = busy.until, d.upTo(2*quiet/time.Duration(spells*members))
		if i < spells-1 {
			p.End += p.Rest
		}
		d.operations(&p, members, busy)
		d.faults(&p, members, busy)
	}
	d.finish(&p, members)
	return p
}

// finish orders and numbers the timed steps of a plan, and draws its seeds.
func (d drawer) finish(p *Plan, members int) {
	p.number()
	d.join(p, members)
}

// number orders and numbers the timed steps.
func (p *Plan) number() {
	slices.SortStableFunc(p.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	for i := range p.Steps {
		p.Steps[i].Number = i
	}
}

// A spell is a time interval of a plan.
type spell struct{ from, until time.Duration }

// A drawer makes the random choices of a plan.
type drawer struct{ *rand.Rand }

// chance returns true with the given probability, in percent.
func (d drawer) chance(percent int) bool { return d.IntN(100) < percent }

func (d drawer) upTo(t time.Duration) time.Duration { return time.Duration(d.Int64N(int64(t))) }

// config draws the configuration that all members share.
func (d drawer) config(p *Plan) {
	p.Core.Durable = d.chance(60)
	if d.chance(30) {
		p.Core.MeshLimit = 2 + d.IntN(5)
	}
	if d.chance(15) {
		p.Core.RemoveDownAfter = 5*time.Second + d.upTo(20*time.Second)
		p.Core.StableAfter = time.Second + d.upTo(10*time.Second)
		p.Core.AutoReadmit = d.chance(70)
		p.Core.SplitBrain = core.SplitBrain(d.IntN(4))
		p.Core.Quorum = 1 + d.IntN(3)
	}
	if d.chance(30) {
		p.World.Latency = world.Range{Min: 10 * time.Millisecond, Max: 60 * time.Millisecond}
	}
}

// hosts draws the machines: those of the members, and one that never runs.
func (d drawer) hosts(p *Plan, members int) {
	skewed := d.chance(50)
	for i := range members {
		h := Host{Node: fmt.Sprintf("n%02d", i), NoDisk: !p.Core.Durable}
		if skewed {
			h.Skew = d.skew()
		}
		p.Hosts = append(p.Hosts, h)
	}
	p.Hosts = append(p.Hosts, Host{Node: "ghost", Ghost: true})
}

// skew draws a clock that drifts, and has no offset, one of minutes, or one of an hour.
func (d drawer) skew() world.Skew {
	s := world.Skew{Drift: (d.Float64() - 0.5) / 1000}
	switch d.IntN(4) {
	case 0:
		s.Offset = d.upTo(20*time.Minute) - 10*time.Minute
	case 1:
		s.Offset = time.Hour
	}
	return s
}

// form adds the steps by which most hosts meet, in a chain or a star, in sequence or at once.
func (d drawer) form(p *Plan, members int) {
	order := d.Perm(members)
	gap := [...]time.Duration{0, 50 * time.Millisecond, 400 * time.Millisecond}[d.IntN(3)]
	chain := d.chance(50)
	for i := 1; i < members; i++ {
		if d.chance(10) {
			continue // it joins later, or never
		}
		other := order[0]
		if chain {
			other = order[i-1]
		}
		p.Steps = append(p.Steps, Step{At: 100*time.Millisecond + time.Duration(i)*gap, Do: Meet, Host: order[i], Other: other})
	}
}

// join gives most hosts a common list of seeds, in some plans. One seed may be a host that
// never runs.
func (d drawer) join(p *Plan, members int) {
	if !d.chance(40) {
		return
	}
	seeds := d.Perm(members + 1)[:1+d.IntN(min(members, 3))]
	for i := range members {
		if d.chance(80) {
			p.Hosts[i].Join = seeds
		}
	}
}

// operations draws the operators' commands of a busy period.
func (d drawer) operations(p *Plan, members int, busy spell) {
	kinds := d.some([]Verb{Meet, Insert, InsertAll, Update, Remove, Leave, Join, SetMeta, Broadcast, Configure}, 60)
	if len(kinds) == 0 {
		return
	}
	for range d.IntN(30) {
		from := max(busy.from, 3*time.Second)
		at, target := from+d.upTo(busy.until-from), d.IntN(members+1)
		p.Steps = append(p.Steps, d.operation(kinds, at, target, members))
		for d.chance(30) { // a concurrent command about the same node
			at += d.upTo(20 * time.Millisecond)
			p.Steps = append(p.Steps, d.operation(kinds, at, target, members))
		}
	}
}

func (d drawer) operation(kinds []Verb, at time.Duration, target, members int) Step {
	s := Step{At: at, Do: kinds[d.IntN(len(kinds))], Host: d.IntN(members), Other: target}
	switch s.Do {
	case Insert, Update:
		s.N = d.IntN(4)
	case Join:
		s.N = d.IntN(20) / 19 // another name is rare, because it separates nodes permanently
		s.Other = s.Host
	case Configure:
		s.N = d.IntN(3)
		s.Other = s.Host
	case Leave, InsertAll, SetMeta, Broadcast:
		s.Other = s.Host
	}
	return s
}

// faults draws the faults that start in a busy period. A few last into the following idle
// period, and all end with the plan.
func (d drawer) faults(p *Plan, members int, busy spell) {
	kinds := d.some([]Verb{Crash, Stall, Cut, Split, Flap, Slow, Lag, Harsh, FullDisk, Duplicate, Replay}, 40)
	if len(kinds) == 0 {
		return
	}
	from := max(busy.from, 5*time.Second)
	if d.chance(20) {
		from = busy.from // faults occur while the cluster forms
	}
	ways := Comeback(d.IntN(32))
	for range 1 + d.IntN(12) {
		s := Step{At: from + d.upTo(busy.until-from), Do: kinds[d.IntN(len(kinds))], Host: d.IntN(members), Other: d.IntN(members)}
		s.For = min(d.upTo([...]time.Duration{time.Second, 5 * time.Second, 30 * time.Second}[d.IntN(3)]), busy.until-s.At)
		// A duplicate must not last, because this simulation, unlike real members, does not
		// reject it. Nor must lag, under which members would accuse each other throughout.
		if d.chance(10) && s.Do != Flap && s.Do != Duplicate && s.Do != Lag {
			s.For = d.upTo(p.End - s.At)
		}
		switch s.Do {
		case Crash:
			s.N = int(ways) & d.IntN(32)
		case Split:
			s.N = d.IntN(1 << min(members, 30))
		case Slow, Lag:
			s.N = 20 + d.IntN(400)
		case Harsh:
			s.N = 10 + d.IntN(200)
		case Replay:
			s.N = 1 + d.IntN(20)
		case Duplicate:
			s.Other = len(p.Hosts)
			p.Hosts = append(p.Hosts, Host{Node: p.Hosts[s.Host].Node, NoDisk: true, Duplicate: true})
		}
		if s.Do != Cut && s.Do != Flap && s.Do != Duplicate {
			s.Other = s.Host
		}
		p.Steps = append(p.Steps, s)
	}
}

// some returns a subset of all, in which each verb is included with the given probability.
func (d drawer) some(all []Verb, percent int) (some []Verb) {
	for _, v := range all {
		if d.chance(percent) {
			some = append(some, v)
		}
	}
	return some
}
