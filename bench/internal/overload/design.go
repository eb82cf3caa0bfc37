package overload

import (
	"slices"
	"time"
)

// A stage describes one process of a service.
type stage struct {
	// Kind selects its handler.
	Kind stageKind

	// Cost is the time that a worker or an entity spends on a request.
	Cost time.Duration

	// Slots is the number of requests that an Async worker can serve at once, as with that many
	// connections to a database. Further ones wait for a slot in order.
	Slots int

	// MaxAsync is the argument of SetMaxAsync. gRPC ignores it.
	MaxAsync int

	// Mailbox, if not 0, is the length of a mailbox that rejects further requests. gRPC ignores it.
	Mailbox int

	// PerMember, if not 0, limits the calls that a front has open to one worker. gRPC ignores it.
	PerMember int
}

type stageKind string

const (
	plainWorker stageKind = "plain"  // serves one request at a time, and cannot be interrupted
	asyncWorker stageKind = "async"  // serves Slots requests at a time, each until its deadline
	entityHost  stageKind = "entity" // is a plain worker, as a method of one entity
	front       stageKind = "front"  // passes each request on to a worker
)

// capacity returns the requests per second that a worker or an entity can answer.
func (s stage) capacity() float64 { return float64(max(s.Slots, 1)) / s.Cost.Seconds() }

// A design describes a service.
type design struct {
	name      string
	workers   []stage
	front     *stage        // nil if the client calls the workers itself
	roundTrip time.Duration // is added between the client and the service
	deadline  time.Duration
}

// capacity returns the capacity of the first worker.
func (d design) capacity() float64 { return d.workers[0].capacity() }

const ms = time.Millisecond

// The names of the designs whose goodput is measured.
const (
	PlainName     = "plain handler"
	BoundedName   = "bounded Async"
	TwoStagesName = "two stages"
	HotEntityName = "hot entity"
)

func (b bench) plain() design {
	return design{name: PlainName, deadline: b.deadline, workers: []stage{{Kind: plainWorker, Cost: 10 * ms}}}
}

func (b bench) bounded() design {
	worker := stage{Kind: asyncWorker, Cost: 40 * ms, Slots: 4, MaxAsync: 4}
	return design{name: BoundedName, deadline: b.deadline, workers: []stage{worker}}
}

func (b bench) twoStages() design {
	d := b.bounded()
	d.name = TwoStagesName
	d.front = &stage{Kind: front, MaxAsync: 8}
	return d
}

// hotEntity has a handler that is shorter than the round trip. It is ten times as fast as the other
// designs, and its deadline is ten times as short.
func (b bench) hotEntity() design {
	host := stage{Kind: entityHost, Cost: ms}
	return design{name: HotEntityName, deadline: b.deadline / 10, roundTrip: 2 * ms, workers: []stage{host}}
}

// withShortMailbox returns d with a mailbox that holds a fifth of the deadline's work, in its first stage.
func withShortMailbox(d design) design {
	d.name += " with a short mailbox"
	d.workers = slices.Clone(d.workers)
	first := &d.workers[0]
	if d.front != nil {
		d.front = new(*d.front)
		first = d.front
	}
	first.Mailbox = int(d.capacity() * d.deadline.Seconds() / 5)
	return d
}

// withSlowMember returns two stages, whose second has a healthy worker and one that is ten times slower.
func (b bench) withSlowMember(name string, first stage) design {
	healthy := b.bounded().workers[0]
	slow := healthy
	slow.Cost *= 10
	return design{name: name, deadline: b.deadline, front: &first, workers: []stage{healthy, slow}}
}
