package replicated

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
	"github.com/clusterluck/clusterluck/membership/replicated/pebblestore"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const cookie = "the cookie of the replicated benchmark"

type ourMember struct {
	index int
	node  *membership.Cluster
	store *replicated.Store
}

func openStorage(s setup) (replicated.Storage, error) {
	if s.Contender == pebble {
		return pebblestore.Open(s.Dir)
	}
	return boltstore.Open(s.Dir)
}

func openOurs(s setup) (member, error) {
	storage, err := openStorage(s)
	if err != nil {
		return nil, err
	}
	node, err := membership.Start(context.Background(), membership.Config{ID: fmt.Sprint("n", s.Index), Addr: "127.0.0.1:0", Cookie: cookie, Ring: "bench"})
	if err != nil {
		return nil, err
	}
	m := &ourMember{s.Index, node, replicated.New(storage)}
	_, err = genserver.Start(node.Kernel(), "kv", m.store.Init)
	return m, err
}

func (m *ourMember) addr() string { return m.node.Addr() }

func (m *ourMember) admit(context.Context, string) error { return nil }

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
	if m.index == 0 {
		if err := m.store.Create(ctx, members); err != nil {
			return err
		}
	}
	for !m.settled() {
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

func (m *ourMember) settled() bool {
	stats := m.node.Replicated()[0]
	return !stats.Settling && slices.Contains(stats.Nodes, m.node.ID())
}

func (m *ourMember) set(ctx context.Context, key string, value []byte) error {
	return retry(func() error { return m.store.Set(ctx, key, value) })
}

// get returns any value, because concurrent sets of a shared key leave several.
func (m *ourMember) get(ctx context.Context, key string) ([]byte, error) {
	var values [][]byte
	err := retry(func() (err error) {
		values, _, err = m.store.Get(ctx, key)
		return err
	})
	if err != nil || len(values) == 0 {
		return nil, err
	}
	return values[0], nil
}

func (m *ourMember) update(ctx context.Context, key string, value []byte) error {
	return retry(func() error {
		_, version, err := m.store.Get(ctx, key)
		if err == nil {
			_, err = m.store.Put(ctx, key, version, value)
		}
		return err
	})
}

func (m *ourMember) clear(ctx context.Context, key string) error {
	return retry(func() error { return m.store.Clear(ctx, key) })
}

func (m *ourMember) countEntries(ctx context.Context) (int64, error) {
	return count(m.store.Export(ctx))
}

func (m *ourMember) countKeys(ctx context.Context) (int64, error) { return count(m.store.Keys(ctx)) }

func count[T any](all iter.Seq2[T, error]) (n int64, err error) {
	for _, err := range all {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// retry repeats a request that the store refuses. The pauses count toward the time of the load.
func retry(request func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		err := request()
		if !errors.Is(err, replicated.ErrOverloaded) || pause > 10*time.Second {
			return err
		}
		time.Sleep(pause)
	}
}
