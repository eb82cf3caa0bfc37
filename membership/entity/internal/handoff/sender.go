package handoff

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/keys"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// maxLanes limits the batches that are in flight to one receiver. A sender adds lanes while its
// batches are answered within laneTime, to fill a long link, and drops them on a slow one.
const (
	maxLanes = 16
	laneTime = time.Second
)

// A Sender ships the states that a table has queued to their owners.
type Sender struct {
	life  context.Context
	peers *Peers
	table *keys.Table

	mu    sync.Mutex
	idle  sync.Cond         // signaled when the last lane to a receiver ends
	lanes map[string]*lanes // by receiver
}

// lanes tracks the goroutines that send to one receiver, each one batch at a time.
type lanes struct {
	running [maxLanes]bool
	count   int
	woken   bool // the table has queued a state that the lanes may not have seen
}

// NewSender returns the sender of a table. The context is the lifetime of the host.
func NewSender(life context.Context, peers *Peers, t *keys.Table) *Sender {
	s := &Sender{life: life, peers: peers, table: t, lanes: make(map[string]*lanes)}
	s.idle.L = &s.mu
	return s
}

// Wake makes sure that a lane sends the states that are queued for a host.
func (s *Sender) Wake(to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.lanes[to]; l != nil {
		l.woken = true
		return
	}
	s.lanes[to] = new(lanes)
	s.addLaneLocked(to)
}

// Wait blocks until no batch is in flight.
func (s *Sender) Wait() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.lanes) > 0 {
		s.idle.Wait()
	}
}

// addLaneLocked starts another lane, if there is a free one.
func (s *Sender) addLaneLocked(to string) {
	l := s.lanes[to]
	if i := slices.Index(l.running[:], false); i >= 0 {
		l.running[i] = true
		l.count++
		go s.runLane(to, i)
	}
}

// widen adds two lanes, so that their number triples with each round trip.
func (s *Sender) widen(to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addLaneLocked(to)
	s.addLaneLocked(to)
}

// An endReason is the reason that a lane may end.
type endReason int

const (
	queueDrained endReason = iota // no state is queued for the receiver
	receiverBusy                  // the receiver has refused states, or has replied slowly
)

// endLane ends a lane and reports true, unless it is the last one and states may be queued.
func (s *Sender) endLane(to string, lane int, reason endReason) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lanes[to]
	if l.count == 1 && (l.woken || reason != queueDrained) {
		l.woken = false // the lane checks the queue again
		return false
	}
	l.running[lane] = false
	l.count--
	if l.count == 0 {
		delete(s.lanes, to)
		s.idle.Broadcast()
	}
	return true
}

// runLane is the goroutine of one lane. It sends batches of states to a host, one at a time, until the host's queue is
// empty or the lane is no longer wanted.
func (s *Sender) runLane(to string, lane int) {
	var shipment keys.Shipment
	var body []byte
	var backoff flow.Backoff
	for {
		// Seal moves queued states into the shipment. It reports false if there are none.
		if !s.table.Seal(to, lane, &shipment) {
			if s.endLane(to, lane, queueDrained) {
				return
			}
			continue
		}

		body = protocol.AppendBatch(slices.Grow(body[:0], shipment.Size), shipment.Batch)
		began := time.Now()

		// The second result reports that the receiver may have taken the batch without replying. The reply is then empty,
		// so this host keeps the states, as after a refusal. Deleting them instead could lose the only copies.
		reply, _ := s.deliver[protocol.HandoffReply](to, protocol.HandoffEvent, body)
		slow := time.Since(began) >= laneTime

		// Unseal deletes the states that the receiver took. For each refused state, it looks up the owner again.
		someRefused, moreQueued := s.table.Unseal(&shipment, reply)
		if someRefused {
			backoff.Wait(s.life, flow.PollMax, nil) // for the placements to converge
		} else {
			backoff.Reset()
		}

		// The number of lanes follows the receiver. This lane may end after a refusal or a slow reply. Otherwise lanes
		// are added while states are waiting.
		switch {
		case someRefused || slow:
			if s.endLane(to, lane, receiverBusy) {
				return
			}
		case moreQueued:
			s.widen(to)
		}
	}
}

// deliver sends body, a batch of states or a parcel of messages, until its outcome is known. After a timeout the
// receiver may have taken the body, so the only safe step is to repeat it to the same receiver.
//
// The reply is empty if no attempt was delivered, if the receiver is gone, or if this host closes. The result inDoubt
// then reports whether the receiver may have taken the body.
func (s *Sender) deliver[Rep any](to, event string, body any) (_ Rep, inDoubt bool) {
	var none Rep
	var backoff flow.Backoff
	timeout := 5 * time.Second
	mayHaveArrived := false
	for {
		// A receiver is silent if it is down, but may still return with its states. If an earlier attempt may have
		// reached a silent receiver, keep asking until the receiver answers or is gone.
		epoch, live, silent := s.table.Peer(to)
		mayYetAnswer := silent && mayHaveArrived
		if !live && !mayYetAnswer {
			return none, mayHaveArrived
		}
		ctx, cancel := context.WithTimeout(epoch.Context, timeout) // also ends when the placement changes
		reply, err := genserver.Call[Rep](ctx, s.peers.kernel, s.peers.server(to), event, body)
		cancel()
		if err == nil {
			return reply, false
		}

		// The node no longer runs the host that body was meant for, so a repetition could not reveal the outcome.
		if errors.Is(err, transport.ErrNoServer) || errors.Is(err, protocol.ErrReplaced) {
			return none, mayHaveArrived
		}
		s.peers.warn(to, err)

		// Only a body that may have arrived must be repeated. Otherwise the caller is free to choose another receiver.
		if !transport.NotDelivered(err) {
			mayHaveArrived = true
		}
		if !mayHaveArrived {
			return none, false
		}
		if errors.Is(err, transport.ErrTimeout) { // the link may be slow
			timeout = min(2*timeout, time.Minute)
		}
		if !backoff.Wait(s.life, flow.PollMax, nil) {
			return none, mayHaveArrived
		}
	}
}
