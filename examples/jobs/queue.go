package main

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	leaseTime = 500 * time.Millisecond // several times what a job takes
	triesMax  = 3                      // a job that crashes whoever takes it must end too
)

// Errors of the queue. They have codes, so that workers on other nodes know them.
var (
	errEmpty = genserver.NewError("empty", "the queue is empty")
	errLate  = genserver.NewError("late", "the lease has expired")
)

// A lease gives a job to one worker for leaseTime.
type lease struct {
	Job    int `cbor:"job"`
	Try    int `cbor:"try"` // counts the leases of the job: only the last is good
	Number int `cbor:"number"`
}

// A result is what a worker hands in.
type result struct {
	Lease  lease `cbor:"lease"`
	Factor int   `cbor:"factor"`
}

// A record says what became of a job.
type record struct {
	Number int      `cbor:"number"`
	Factor int      `cbor:"factor"`
	By     string   `cbor:"by"`    // the node whose result it is; empty if the job was given up
	Tries  []string `cbor:"tries"` // the nodes that had it, the last one last
	Leased bool     `cbor:"leased"`
}

// A queue is the state of the server "queue". It needs no lock: handlers run one at a
// time. It is in memory, on one node; jobs that must outlive that node belong on a disk.
type queue struct {
	records []record
	waiting []int            // jobs that nobody has
	open    int              // jobs that have not ended
	callers []genserver.From // who wait until there is none
}

// startQueue is the init of the queue.
func startQueue(_ context.Context, s *genserver.Server) error {
	q := new(queue)
	genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, numbers []int) (struct{}, error) {
		for _, n := range numbers {
			q.waiting = append(q.waiting, len(q.records))
			q.records = append(q.records, record{Number: n})
			q.open++
		}
		return struct{}{}, nil
	})
	genserver.Handle(s, "take", func(_ context.Context, from genserver.From, _ struct{}) (lease, error) {
		l, err := q.take(from.Node())
		if err == nil {
			s.SendAfter(leaseTime, "expire", l)
		}
		return l, err
	})
	genserver.Handle(s, "expire", func(_ context.Context, _ genserver.From, l lease) (struct{}, error) {
		q.expire(l)
		return struct{}{}, nil
	})
	genserver.Handle(s, "done", func(_ context.Context, from genserver.From, r result) (struct{}, error) {
		return struct{}{}, q.done(from.Node(), r)
	})
	genserver.Handle(s, "wait", func(_ context.Context, from genserver.From, _ struct{}) ([]record, error) {
		if q.open == 0 {
			return q.report(), nil
		}
		q.callers = append(q.callers, from)
		return nil, genserver.Later // end answers
	})
	return nil
}

// take gives the job that has waited longest to a node.
func (q *queue) take(node string) (lease, error) {
	if len(q.waiting) == 0 {
		return lease{}, errEmpty
	}
	job := q.waiting[0]
	q.waiting = q.waiting[1:]
	r := &q.records[job]
	r.Tries = append(r.Tries, node)
	r.Leased = true
	return lease{Job: job, Try: len(r.Tries), Number: r.Number}, nil
}

// holds reports whether a lease is still good.
func (q *queue) holds(l lease) bool {
	if l.Job < 0 || l.Job >= len(q.records) {
		return false
	}
	r := q.records[l.Job]
	return r.Leased && len(r.Tries) == l.Try
}

// expire ends a lease if there is no result yet. The queue need not know why: whether
// the worker crashed, its node died or the network did, the job is for another.
func (q *queue) expire(l lease) {
	if !q.holds(l) {
		return
	}
	q.records[l.Job].Leased = false
	if l.Try == triesMax {
		q.end()
		return
	}
	q.waiting = append(q.waiting, l.Job)
}

// done records a result. One that comes after its lease has ended is refused, for the
// job may be with somebody else by then: so each job has one result at most, however
// many workers did it.
func (q *queue) done(node string, r result) error {
	if !q.holds(r.Lease) {
		return errLate
	}
	rec := &q.records[r.Lease.Job]
	rec.Leased, rec.Factor, rec.By = false, r.Factor, node
	q.end()
	return nil
}

// end counts a job that ended, and answers those who wait for the last.
func (q *queue) end() {
	if q.open--; q.open > 0 {
		return
	}
	for _, from := range q.callers {
		_ = from.Reply(q.report()) // who does not wait any more needs no answer
	}
	q.callers = nil
}

// report returns a copy of the records: what a local caller gets is not encoded, and the
// queue goes on to change its own.
func (q *queue) report() []record { return slices.Clone(q.records) }
