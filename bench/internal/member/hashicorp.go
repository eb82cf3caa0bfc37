package member

import (
	"bytes"
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// hashicorp is memberlist as Consul, Nomad and Serf use it.
func hashicorp() System {
	return System{
		Name: "memberlist", Start: startHashicorp,
		Note: "hashicorp/memberlist, DefaultLANConfig: SWIM with Lifeguard over UDP, plain; broadcasts are relayed as in Serf",
	}
}

// leaveMax is how long memberlist may take to broadcast its leave message.
const leaveMax = 10 * time.Second

type listNode struct {
	*memberlist.Memberlist
	addr     string
	delegate *delegate
}

func startHashicorp(c Config) (Node, error) {
	t, addr, err := c.Host.Packets()
	if err != nil {
		return nil, err
	}
	d := &delegate{config: c, heard: make(map[string]bool)}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = Name(c.Index), t, io.Discard
	conf.BindAddr, conf.Events, conf.Delegate = "127.0.0.1", d, d
	d.queue.RetransmitMult = conf.RetransmitMult
	var self atomic.Pointer[memberlist.Memberlist]
	d.queue.NumNodes = func() int {
		if m := self.Load(); m != nil {
			return m.NumMembers()
		}
		return 1
	}
	m, err := memberlist.Create(conf)
	if err != nil {
		return nil, err
	}
	self.Store(m)
	return &listNode{m, addr, d}, nil
}

func (n *listNode) Addr() string { return n.addr }

func (n *listNode) Meet(_ context.Context, addr string) error {
	_, err := n.Join([]string{addr})
	return err
}

func (n *listNode) Leave(context.Context) error { return n.Memberlist.Leave(leaveMax) }

func (n *listNode) Broadcast(_ context.Context, body []byte) error {
	n.delegate.spread(body)
	return nil
}

func (n *listNode) Abort() { _ = n.Shutdown() }

// A message is a user broadcast. It never invalidates another.
type message []byte

func (message) Invalidates(memberlist.Broadcast) bool { return false }
func (m message) Message() []byte                     { return m }
func (message) Finished()                             {}

// delegate receives memberlist's callbacks, and relays broadcasts that it has not seen before.
type delegate struct {
	config Config
	queue  memberlist.TransmitLimitedQueue
	mu     sync.Mutex
	heard  map[string]bool
}

func (d *delegate) saw(n *memberlist.Node, up bool) {
	if about, ok := index(n.Name); ok && about != d.config.Index {
		d.config.Saw(about, up)
	}
}

func (d *delegate) NotifyJoin(n *memberlist.Node)  { d.saw(n, true) }
func (d *delegate) NotifyLeave(n *memberlist.Node) { d.saw(n, false) }
func (d *delegate) NotifyUpdate(*memberlist.Node)  {}

func (d *delegate) NotifyMsg(body []byte) {
	if d.spread(body) {
		d.config.Heard(body)
	}
}

// spread queues a broadcast for gossip unless the node has already seen it, and reports whether it was new.
func (d *delegate) spread(body []byte) bool {
	d.mu.Lock()
	known := d.heard[string(body)]
	d.heard[string(body)] = true
	d.mu.Unlock()
	if !known {
		d.queue.QueueBroadcast(message(bytes.Clone(body)))
	}
	return !known
}

func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.queue.GetBroadcasts(overhead, limit)
}

func (*delegate) NodeMeta(int) []byte           { return nil }
func (*delegate) LocalState(bool) []byte        { return nil }
func (*delegate) MergeRemoteState([]byte, bool) {}
