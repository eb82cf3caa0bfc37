package member

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// ListenAddr is the address on which this project's nodes listen.
const ListenAddr = "127.0.0.1:0"

// ours returns this project's implementation, with default settings and no data directory.
func ours() System {
	return System{
		Name: "membership", Ours: true, Start: startOurs,
		Note: "this project, default settings: a ring, authenticated and encrypted TCP connections, a full mesh up to 16 members",
	}
}

type luckNode struct {
	*membership.Cluster
	cancel context.CancelFunc
}

func startOurs(c Config) (Node, error) {
	ctx, cancel := context.WithCancel(context.Background())
	m, err := membership.Start(context.Background(), membership.Config{
		ID: Name(c.Index), Addr: ListenAddr, Cookie: c.Secret, Network: c.Host,
	})
	if err != nil {
		cancel()
		return nil, err
	}
	go watch(ctx, m, c)
	return &luckNode{m, cancel}, nil
}

// watch forwards the node's events to c's callbacks, including events from before it was called.
func watch(ctx context.Context, m *membership.Cluster, c Config) {
	for e := range m.EventsSince(ctx, 0) {
		if e.Kind == membership.Message {
			c.Heard(e.Body)
			continue
		}
		if e.Kind == membership.Resync {
			for _, m := range m.Members() {
				if about, ok := index(m.ID); ok && about != c.Index {
					c.Saw(about, m.Status == membership.StatusAlive || m.Status == membership.StatusSuspect)
				}
			}
		}
		about, ok := index(e.Node)
		if !ok || about == c.Index {
			continue
		}
		switch e.Kind {
		case membership.Entered, membership.Up:
			// A member is up once it is both in the ring and alive, whichever becomes known first.
			if m, ok := m.Member(e.Node); ok && m.Status == membership.StatusAlive {
				c.Saw(about, true)
			}
		case membership.Down, membership.Exited, membership.Stopped:
			c.Saw(about, false)
		}
	}
}

func (n *luckNode) Leave(ctx context.Context) error {
	_, err := n.Cluster.Leave(ctx)
	return err
}

func (n *luckNode) Broadcast(ctx context.Context, body []byte) error {
	return n.Cluster.Broadcast(ctx, "bench", body)
}

func (n *luckNode) ServeCalls() error {
	_, err := genserver.Start(n.Kernel(), "bench", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, key string) (string, error) { return key, nil })
		return nil
	})
	return err
}

func (n *luckNode) KeyOf(index int) (string, error) {
	id := Name(index)
	for i := range 1 << 20 {
		if key := strconv.Itoa(i); n.Owner(key) == id {
			return key, nil
		}
	}
	return "", fmt.Errorf("%s owns no key", id)
}

func (n *luckNode) CallKey(key string) (linked bool, err error) {
	peer, _ := n.Kernel().Peer(n.Owner(key))
	_, err = membership.CallKey[string](context.Background(), n.Cluster, membership.KeyCall{Key: key, Server: "bench", Event: "echo", Value: key})
	return peer.Connected, err
}

func (n *luckNode) Links() int { return n.Kernel().Stats().Links }

func (n *luckNode) Abort() {
	n.cancel()
	n.Kernel().Abort()
	go func() { // the kernel is aborted, so Close cannot announce a leave
		late := time.AfterFunc(time.Minute, func() { panic("member: a node does not close") })
		defer late.Stop()
		_ = n.Close()
	}()
}
