package scheduler

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// noticeTimeout limits the time for which a notice waits to be sent, and for its reply. Soon afterward the
// receiver finds the rows by itself.
const noticeTimeout = time.Second

// A courier sends notices. It keeps one in flight to each host, and batches the messages that arrive
// meanwhile into the next. A slow host therefore delays neither the senders nor the notices to other hosts.
type courier struct {
	config *Config

	mu      sync.Mutex
	pending map[string]*parcel // by server reference, while a goroutine sends to it
	bytes   int
}

// A parcel is a notice that has yet to be sent.
type parcel struct {
	protocol.Notice
	since time.Time // zero while it is empty
}

// Sent passes a message of any kind, which is committed to the store, to the host that takes its row. It
// does not block.
func (s *Scheduler) Sent(p *route.Placement, m store.Message) {
	c := &s.courier
	id, ok := p.QueueRing(s.config.StoreID).Owner(m.Key)
	sent := protocol.SentMessage{ID: m.ID, Key: []byte(m.Key), Method: m.Method, Body: m.Body}
	switch {
	case !ok:
	case m.Kind == s.config.Kind && p.Hosts[id].Local():
		s.Receive(protocol.Notice{Store: s.config.StoreID, Messages: []protocol.SentMessage{sent}})
	default:
		c.post(m.Kind, p.Hosts[id], func(n *protocol.Notice) {
			if c.bytes < policy.MaxPoolBytes {
				c.bytes += sent.Size()
				n.Messages = append(n.Messages, sent)
			}
		})
	}
}

// Wake makes the host that takes the rows of a key read the queue, or all hosts if the key is empty. It
// does not block.
func (s *Scheduler) Wake(key string) {
	if key == "" {
		s.courier.broadcast(s.router.Placement(), setWake)
		return
	}
	s.courier.wake(s.router.Placement(), key)
}

func setWake(n *protocol.Notice) { n.Wake = true }

func (c *courier) wake(p *route.Placement, key string) {
	if id, ok := p.QueueRing(c.config.StoreID).Owner(key); ok {
		c.post(c.config.Kind, p.Hosts[id], setWake)
	}
}

func (c *courier) broadcast(p *route.Placement, add func(*protocol.Notice)) {
	for _, host := range p.Hosts {
		c.post(c.config.Kind, host, add)
	}
}

// post lets add extend the next notice to a host, under the lock.
func (c *courier) post(kind string, to route.Host, add func(*protocol.Notice)) {
	ref := protocol.HostServer(kind) + to.Suffix
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.pending[ref]
	if p == nil {
		p = new(parcel)
		c.pending[ref] = p
		go c.send(ref)
	}
	if p.since.IsZero() {
		p.since = time.Now()
	}
	add(&p.Notice)
}

// send sends the notices to one server until there are none. It ignores errors, as of a host of an earlier
// release, because the receiver also polls for rows, and the notice of a hold is repeated.
func (c *courier) send(ref string) {
	kernel := c.config.Routes.Router(c.config.Kind).Cluster().Kernel()
	for p := c.take(ref); !p.since.IsZero(); p = c.take(ref) {
		p.Store = c.config.StoreID
		ctx, cancel := context.WithDeadline(c.config.Life, p.since.Add(noticeTimeout))
		for _, n := range p.Split() {
			// Outgoing interceptors see only the delivery.
			_, _ = genserver.Do[struct{}](ctx, kernel, genserver.Message{Ref: ref, Event: protocol.NoticeEvent, Value: n, Intercepted: true})
		}
		cancel()
	}
}

// take removes and returns the pending notice for a server. If it is empty, the caller must stop sending.
//
// post starts a goroutine only for a server that has no entry. If the goroutine deleted its entry some time
// after finding it empty, a message that was posted in between would never be sent. So both steps happen
// under one lock.
func (c *courier) take(ref string) parcel {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := *c.pending[ref]
	*c.pending[ref] = parcel{}
	if p.since.IsZero() {
		delete(c.pending, ref)
	}
	for _, m := range p.Messages {
		c.bytes -= m.Size()
	}
	return p
}
