package gate

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// claimTime is how long a granted turn is kept for a sender that may have crashed.
const claimTime = 5 * time.Second

// Config configures a [Gate].
type Config struct {
	Self string // the node's ID

	// MaxRunning limits the turns on this host, and MaxRate those that begin per second on all
	// hosts. Zero means no limit.
	MaxRunning int
	MaxRate    float64

	// Busy reports whether the entity of a key is at work, so that a delivery may be queued there.
	Busy func(key string) bool
}

// A Gate hands out the turns of one host, in the order of the requests.
type Gate struct {
	config Config

	mu        sync.Mutex
	used      int              // the turns that are granted or running
	byKey     map[string]int   // those of them whose entity has not been killed
	byTicket  map[uint64]*Turn // the turns that are queued or granted
	queue     list.List        // of *Turn
	pacer     pacer
	timer     *time.Timer // grants the next turn that the rate allows
	hosts     *hashring.Snapshot
	separated int
}

// A Turn is the right to run one handler. The nil Turn is that of a gate without limits.
type Turn struct {
	gate    *Gate
	key     string
	ticket  uint64
	granted chan struct{} // closed when the turn leaves the queue

	// These fields are guarded by Gate.mu.
	queued           *list.Element
	timer            *time.Timer // ends a turn that is not claimed, or whose handler does not return
	abandoned, ended bool
}

// New returns a gate. It has the whole rate until the first call of [Gate.SetHosts].
func New(c Config) *Gate {
	g := &Gate{config: c, byKey: make(map[string]int), byTicket: make(map[uint64]*Turn)}
	if c.MaxRate > 0 {
		g.pacer.setRate(c.MaxRate)
	}
	return g
}

// SetHosts divides the rate among the ready hosts, and a number of others that share only the store.
func (g *Gate) SetHosts(hosts *hashring.Snapshot, separated int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.config.MaxRate == 0 || hosts == g.hosts && separated == g.separated {
		return
	}
	g.hosts, g.separated = hosts, separated
	together := max(hosts.Len(), 1)
	rate := g.config.MaxRate * float64(together) / float64(together+separated)
	g.pacer.setRate(rate * shareOf(hosts, g.config.Self))
	g.grantLocked()
}

// Interval returns the time between two turns at the host's part of the rate, or 0.
func (g *Gate) Interval() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pacer.interval
}

// NextTurn returns the time from which the rate allows another turn, which may have passed.
func (g *Gate) NextTurn() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pacer.last.Add(g.pacer.interval)
}

// Enter returns the turn that was granted for a ticket, or else a free one. It does not block. The
// caller must end the turn with [Turn.Leave].
func (g *Gate) Enter(key string, ticket uint64) (_ *Turn, ok bool) {
	if g.config.MaxRunning == 0 && g.config.MaxRate == 0 {
		return nil, true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if t := g.byTicket[ticket]; t != nil && t.queued == nil && t.key == key {
		delete(g.byTicket, ticket)
		t.timer.Stop()
		return t, true
	}
	g.grantLocked() // the queue goes first, even if its timer is late
	if g.fullLocked() || g.pacer.take(time.Now()) > 0 {
		return nil, false
	}
	g.used++
	g.byKey[key]++
	return &Turn{gate: g, key: key}, true
}

// Forfeit gives up the turn of a ticket, unless [Gate.Enter] has returned it.
func (g *Gate) Forfeit(ticket uint64) {
	if ticket == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.byTicket[ticket]
	if t == nil {
		return
	}
	delete(g.byTicket, ticket)
	if t.queued != nil {
		g.dequeueLocked(t)
		return
	}
	g.endLocked(t, false)
}

// AwaitTurn waits for a turn on behalf of a sender on this host, and returns its ticket. It returns 0 if ctx
// ends first, or the key is invalid.
func (g *Gate) AwaitTurn(ctx context.Context, key string, urgent bool) (ticket uint64) {
	ticket = random.Uint64() | 1
	granted, err := g.Request(key, ticket, urgent)
	if err != nil { // the delivery reports it
		return 0
	}
	select {
	case <-granted:
		return ticket
	case <-ctx.Done():
		g.Forfeit(ticket)
		return 0
	}
}

// ForfeitTurn gives up a turn that [Gate.AwaitTurn] has returned.
func (g *Gate) ForfeitTurn(_ string, ticket uint64) { g.Forfeit(ticket) }

// HandleTurn is the handler of protocol.TurnEvent.
func (g *Gate) HandleTurn(ctx context.Context, from genserver.From, r protocol.TurnRequest) (struct{}, error) {
	if r.Forfeit {
		g.Forfeit(r.Ticket)
		return struct{}{}, nil
	}
	granted, err := g.Request(string(r.Key), r.Ticket, r.Urgent)
	if err != nil {
		return struct{}{}, err
	}
	return genserver.Async(ctx, from, func(ctx context.Context) (struct{}, error) {
		select {
		case <-granted:
			return struct{}{}, nil
		case <-ctx.Done():
			g.Forfeit(r.Ticket)
			return struct{}{}, ctx.Err()
		}
	})
}

// Request queues a ticket, at the front if it is urgent. The channel is closed once its turn is granted
// or forfeited.
func (g *Gate) Request(key string, ticket uint64, urgent bool) (granted <-chan struct{}, err error) {
	if err := protocol.CheckKey(key); err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if ticket == 0 || g.byTicket[ticket] != nil {
		return nil, fmt.Errorf("%w: ticket %d is zero or in use", transport.ErrBadRequest, ticket)
	}
	t := &Turn{gate: g, key: key, ticket: ticket, granted: make(chan struct{})}
	if g.config.MaxRunning == 0 && g.config.MaxRate == 0 { // the sender has other settings
		close(t.granted)
		return t.granted, nil
	}
	g.byTicket[ticket] = t
	if urgent {
		t.queued = g.queue.PushFront(t)
	} else {
		t.queued = g.queue.PushBack(t)
	}
	g.grantLocked()
	return t.granted, nil
}

func (g *Gate) fullLocked() bool { return g.config.MaxRunning > 0 && g.used >= g.config.MaxRunning }

// grantLocked grants the queued turns that the limits allow.
func (g *Gate) grantLocked() {
	for next := g.queue.Front(); next != nil && !g.fullLocked(); {
		t := next.Value.(*Turn)
		next = next.Next()
		if g.byKey[t.key] > 0 { // a key runs one handler at a time, so a second turn would be idle
			continue
		}
		if wait := g.pacer.take(time.Now()); wait > 0 {
			g.grantAfterLocked(wait)
			return
		}
		g.used++
		g.byKey[t.key]++
		t.timer = time.AfterFunc(claimTime, t.expire)
		g.dequeueLocked(t)
	}
}

func (g *Gate) grantAfterLocked(wait time.Duration) {
	if g.timer != nil {
		g.timer.Reset(wait)
		return
	}
	g.timer = time.AfterFunc(wait, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.grantLocked()
	})
}

func (g *Gate) dequeueLocked(t *Turn) {
	g.queue.Remove(t.queued)
	t.queued = nil
	close(t.granted)
}

// endLocked frees a turn. One in which no handler has run does not count toward the rate.
func (g *Gate) endLocked(t *Turn, ran bool) {
	if t.ended {
		return
	}
	t.ended = true
	if t.timer != nil {
		t.timer.Stop()
	}
	if !ran {
		g.pacer.refund()
	}
	g.used--
	if !t.abandoned {
		g.freeKeyLocked(t.key)
	}
	g.grantLocked()
}

func (g *Gate) freeKeyLocked(key string) {
	g.byKey[key]--
	if g.byKey[key] == 0 {
		delete(g.byKey, key)
	}
}

// Leave ends the turn. The argument tells whether a handler has run in it.
func (t *Turn) Leave(ran bool) {
	if t == nil {
		return
	}
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	t.gate.endLocked(t, ran)
}

// Abandon reports that the entity was killed. Its handler still loads whatever it calls, so the turn
// lasts until Leave, but at most for the given time: a handler may never return.
func (t *Turn) Abandon(patience time.Duration) {
	if t == nil {
		return
	}
	g := t.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.ended || t.abandoned {
		return
	}
	t.abandoned = true
	t.timer = time.AfterFunc(patience, func() { t.Leave(true) })
	g.freeKeyLocked(t.key)
	g.grantLocked()
}

// expire forfeits a granted turn, unless its delivery may be waiting behind other work of its entity.
// That could otherwise make it miss every turn.
func (t *Turn) expire() {
	g := t.gate
	if !g.config.Busy(t.key) {
		g.Forfeit(t.ticket)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byTicket[t.ticket] == t {
		t.timer.Reset(claimTime)
	}
}
