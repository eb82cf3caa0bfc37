package replicated

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
)

// An etcdMember is an embedded etcd, with a client that calls it without gRPC.
type etcdMember struct {
	setup
	reserved net.Listener // holds the port for its peers until it starts
	server   *embed.Etcd
	client   *clientv3.Client
}

func openEtcd(s setup) (member, error) {
	reserved, err := net.Listen("tcp", "127.0.0.1:0")
	return &etcdMember{setup: s, reserved: reserved}, err
}

func (m *etcdMember) addr() string { return m.reserved.Addr().String() }

// admit retries, because etcd refuses until all members have been connected for five seconds.
func (m *etcdMember) admit(ctx context.Context, addr string) (err error) {
	for range 100 {
		if _, err = m.client.MemberAdd(ctx, []string{"http://" + addr}); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

func (m *etcdMember) join(_ context.Context, addrs []string) (err error) {
	var peers []string
	for i, addr := range addrs {
		peers = append(peers, fmt.Sprintf("n%d=http://%s", i, addr))
	}
	c := embed.NewConfig()
	c.Name, c.Dir, c.LogLevel, c.InitialCluster = fmt.Sprint("n", m.Index), m.Dir, "fatal", strings.Join(peers, ",")
	c.QuotaBackendBytes = 8 << 30 // it keeps every revision
	c.ListenPeerUrls = []url.URL{{Scheme: "http", Host: m.addr()}}
	c.AdvertisePeerUrls = c.ListenPeerUrls
	c.ListenClientUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.AdvertiseClientUrls = c.ListenClientUrls
	if m.Index >= members {
		c.ClusterState = embed.ClusterStateFlagExisting
	}

	m.reserved.Close()
	m.server, err = embed.StartEtcd(c)
	return err
}

func (m *etcdMember) await(context.Context) error {
	<-m.server.Server.ReadyNotify()
	m.client = v3client.New(m.server.Server)
	return nil
}

func (m *etcdMember) set(ctx context.Context, key string, value []byte) error {
	_, err := m.client.Put(ctx, key, string(value))
	return err
}

// get reads linearizably, which is the default.
func (m *etcdMember) get(ctx context.Context, key string) ([]byte, error) {
	r, err := m.client.Get(ctx, key)
	if err != nil || len(r.Kvs) == 0 {
		return nil, err
	}
	return r.Kvs[0].Value, nil
}

// update writes only if the key is unchanged. A conflict counts as done, so that etcd never has to retry.
func (m *etcdMember) update(ctx context.Context, key string, value []byte) error {
	r, err := m.client.Get(ctx, key)
	if err != nil || len(r.Kvs) == 0 {
		return err
	}
	unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", r.Kvs[0].ModRevision)
	_, err = m.client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, string(value))).Commit()
	return err
}

func (m *etcdMember) clear(ctx context.Context, key string) error {
	_, err := m.client.Delete(ctx, key)
	return err
}

func (m *etcdMember) countEntries(ctx context.Context) (int64, error) { return m.count(ctx) }

func (m *etcdMember) countKeys(ctx context.Context) (int64, error) {
	return m.count(ctx, clientv3.WithKeysOnly())
}

// count reads large pages, because etcd counts the whole rest of the range for each.
func (m *etcdMember) count(ctx context.Context, options ...clientv3.OpOption) (n int64, err error) {
	options = append(options, clientv3.WithFromKey(), clientv3.WithLimit(50_000))
	for from := "\x00"; ; {
		r, err := m.client.Get(ctx, from, options...)
		if err != nil {
			return n, err
		}
		n += int64(len(r.Kvs))
		if !r.More {
			return n, nil
		}
		from = string(r.Kvs[len(r.Kvs)-1].Key) + "\x00"
	}
}
