package replicated

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const cookie = "the cookie of the replicated benchmark"

type ourMember struct {
	node  *membership.Cluster
	store *replicated.Store
}

func openOurs(s setup) (member, error) {
	storage, err := boltstore.Open(s.Dir)
	if err != nil {
		return nil, err
	}
	node, err := membership.Start(context.Background(), membership.Config{ID: fmt.Sprint("n", s.Index), Addr: "127.0.0.1:0", Cookie: cookie, Ring: "bench"})
	if err != nil {
		return nil, err
	}
	m := &ourMember{node, replicated.New(storage)}
	_, err = genserver.Start(node.Kernel(), "kv", m.store.Init)
	return m, err
}

func (m *ourMember) addr() string { return m.node.Addr() }

func (m *ourMember) join(ctx context.Context, addrs []string) error {
	if addrs[0] == m.addr() {
		return nil
	}
	return m.node.Meet(ctx, addrs[0])
}

func (m *ourMember) await(ctx context.Context) error {
	for m.node.Ring().Len() < members {
		time.Sleep(10 * time.Millisecond)
	}
	return m.store.Create(ctx, members)
}

func (m *ourMember) set(ctx context.Context, key string, value []byte) error {
	return m.store.Set(ctx, key, value)
}

func (m *ourMember) get(ctx context.Context, key string) ([]byte, error) {
	values, _, err := m.store.Get(ctx, key)
	if err != nil || len(values) != 1 {
		return nil, err
	}
	return values[0], nil
}
