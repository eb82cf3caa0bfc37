package main

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	leaseTime = 500 * time.Millisecond // several times the duration of a job
	triesMax  = 3                      // abandons a job that crashes every worker
)

// These errors have codes, so errors.Is matches them on the workers' nodes.
var (
	errEmpty = genserver.NewError("empty", "the queue is empty")
	errLate  = genserver.NewError("late", "the lease has expired")
)

// A lease gives a job to one worker for leaseTime.
type lease struct {
	Job    int `cbor:"job"`
	Try    int `cbor:"try"` // the attempt number; only a job's latest lease is valid
	Number int `cbor:"number"`
}

// A result is a worker's answer for a job.
type result struct {
	Lease  lease `cbor:"lease"`
	Factor int   `cbor:"factor"`
}

// A record holds the state and the history of a job.
type record struct {
	Number int      `cbor:"number"`
	Factor int      `cbor:"factor"`
	By     string   `cbor:"by"`    // the node that produced the result; empty if the job was abandoned
	Tries  []string `cbor:"tries"` // the nodes that leased it, in order
	Leased bool     `cbor:"leased"`
}

// A queue is the state of the server "queue". It needs no lock, because handlers run one
// at a time. It is held in memory on one node, so its jobs do not survive that node.
type queue struct {
	records []record
	waiting []int            // jobs that are not leased
	open    int              // the number of unfinished jobs
	callers []genserver.From // callers that wait for all jobs to finish
}

// startQueue is the queue's init function.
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
		return nil, genserver.Later // q.end sends the reply
	})
	return nil
}

// take leases the job that has waited longest to a node.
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

// holds reports whether a lease is still valid.
func (q *queue) holds(l lease) bool {
	if l.Job < 0 || l.Job >= len(q.records) {
		return false
	}
	r := q.records[l.Job]
	return r.Leased && len(r.Tries) == l.Try
}

// expire ends a lease that has produced no result, and requeues the job unless it has used
// all its attempts. It does not matter whether the worker, its node or the network failed.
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

// done records a result. It rejects a result whose lease has expired, because another
// worker may hold the job by then. Each job therefore has at most one result, however many
// workers ran it.
func (q *queue) done(node string, r result) error {
	if !q.holds(r.Lease) {
		return errLate
	}
	rec := &q.records[r.Lease.Job]
	rec.Leased, rec.Factor, rec.By = false, r.Factor, node
	q.end()
	return nil
}

// end counts a finished job. After the last one, it replies to the waiting callers.
func (q *queue) end() {
	if q.open--; q.open > 0 {
		return
	}
	for _, from := range q.callers {
		_ = from.Reply(q.report()) // fails only if the caller has stopped waiting
	}
	q.callers = nil
}

// report returns a copy of the records. A reply to a local caller is not encoded, so it
// must not share memory with the queue.
func (q *queue) report() []record { return slices.Clone(q.records) }
