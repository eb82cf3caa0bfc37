package transport

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// waitingMax is how many events may wait before further ones are merged with those
// that do. Beyond it there is one at most for each connection that is there, or that
// OnEvent takes to be there, and for each node that cannot be reached.
const waitingMax = 1024

// others is the reason of what was too much to be told apart.
const others = "others"

// events hands events to OnEvent or to the logger, in order, on one goroutine. Both are
// the program's and may use the node, so that nothing is locked when they are called.
type events struct {
	tell func(*Event)
	told chan struct{} // closed when it was told everything; nil: nobody is to be told
	late atomic.Bool   // nobody waits for it any more: the next event is not told

	mu     sync.Mutex
	queue  *list.List              // of *Event; nil: empty
	topics map[topic]*list.Element // of queue: what later events may be merged with
	losses int                     // in topics
	wake   chan struct{}
	closed bool
}

// A topic is what events have in common that are merged. That of a LinkUp is its link
// alone, so that the end of the link finds it.
type topic struct {
	kind                 EventKind
	node, server, reason string
	link                 *link
}

// begin starts telling.
func (q *events) begin(tell func(*Event)) {
	q.tell, q.told, q.wake = tell, make(chan struct{}), make(chan struct{}, 1)
	go q.deliver()
}

// report counts an event and sees that it is told.
func (k *Kernel) report(e Event) { k.reportOf(nil, e) }

// reportOf does so for an event of a link.
func (k *Kernel) reportOf(l *link, e Event) {
	e.Time = time.Now()
	k.counters.note(&e)
	k.events.report(l, e)
	k.tap.report(l, e)
	k.logs.report(l, e)
}

func (q *events) report(l *link, e Event) {
	if q.told == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.add(l, &e)
	}
}

// lost reports casts that another node sent and cannot be told about.
func (k *Kernel) lost(node, server string, n uint64, reason string) {
	k.report(Event{Kind: Lost, Node: node, Server: server, Count: n, Reason: reason})
}

// add appends an event, or merges it with what waits, so that neither a flood of
// losses nor a node that comes and goes piles up. q is locked.
func (q *events) add(l *link, e *Event) {
	if q.queue == nil {
		q.queue, q.topics, q.losses = list.New(), make(map[topic]*list.Element), 0
	}
	full := q.queue.Len() >= waitingMax
	of := topic{kind: e.Kind, node: e.Node}
	switch e.Kind {
	case Refused:
		if full { // strangers decide how many there are
			return
		}
	case LinkUp:
		of = topic{link: l}
	case LinkDown:
		if full && q.remove(topic{link: l}) != nil { // nobody was told that there was such a link
			q.addLoss(&Event{Kind: Flapped, Time: e.Time, Node: e.Node, Count: 1})
			return
		}
		delete(q.topics, topic{link: l})
	case DialFailed, GaveUp:
		if full {
			if earlier := q.remove(of); earlier != nil {
				e.Count = earlier.Count + 1
			}
		}
	default:
		q.addLoss(e)
		return
	}
	q.push(of, e)
}

// addLoss merges a loss with one of its kind that waits, or appends it. A peer can
// make up servers, reasons and even nodes: if there are too many, losses go without
// their names. q is locked.
func (q *events) addLoss(e *Event) {
	of := topic{kind: e.Kind, node: e.Node, server: e.Server, reason: e.Reason}
	if q.topics[of] == nil && q.losses >= waitingMax {
		of.server, of.reason = "", others
	}
	if q.topics[of] == nil && q.losses >= 2*waitingMax {
		of.node = ""
	}
	e.Node, e.Server, e.Reason = of.node, of.server, of.reason
	if waits := q.topics[of]; waits != nil {
		sum := waits.Value.(*Event)
		sum.Count += e.Count
		sum.Bytes += e.Bytes
		return
	}
	q.losses++
	q.push(of, e)
}

// push appends an event that later ones of its topic may find. q is locked.
func (q *events) push(of topic, e *Event) {
	q.topics[of] = q.queue.PushBack(e)
	q.rouse()
}

// remove takes back the last event of a topic that waits, nil if none does. q is
// locked.
func (q *events) remove(of topic) *Event {
	waits := q.topics[of]
	if waits == nil {
		return nil
	}
	delete(q.topics, of)
	return q.queue.Remove(waits).(*Event)
}

// take returns what waits, nil if nothing does, and whether nothing more will come.
func (q *events) take() (*list.List, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.queue
	q.queue, q.topics = nil, nil
	return batch, q.closed
}

// deliver tells until q is closed and all was told.
func (q *events) deliver() {
	defer close(q.told)
	for range q.wake {
		batch, closed := q.take()
		for ; batch != nil; batch, closed = q.take() {
			for e := batch.Front(); e != nil && !q.late.Load(); e = e.Next() {
				q.tell(e.Value.(*Event))
			}
		}
		if closed {
			return
		}
	}
}

// rouse wakes deliver.
func (q *events) rouse() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// close waits until all was told, or late is closed.
func (q *events) close(late <-chan struct{}) {
	if q.told == nil {
		return
	}
	q.mu.Lock()
	q.closed = true
	q.rouse()
	q.mu.Unlock()
	select {
	case <-q.told:
	case <-late:
		q.late.Store(true)
	}
}
