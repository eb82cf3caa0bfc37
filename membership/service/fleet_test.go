package service_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/internal/roster"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A dbConn is one process's connection to the database. Reads and writes of records take 2 ms.
type dbConn struct {
	*storetest.Memory
	down, readOnly atomic.Bool
	rosterReads    atomic.Int64
}

func (c *dbConn) roundTrip(write bool) error {
	<-time.After(2 * time.Millisecond)
	if c.down.Load() || write && c.readOnly.Load() {
		return fmt.Errorf("%w: the database refuses", entity.ErrStore)
	}
	return nil
}

func (c *dbConn) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	if key == roster.Key {
		c.rosterReads.Add(1)
	}
	if err := c.roundTrip(false); err != nil {
		return nil, 0, err
	}
	return c.Memory.Load(ctx, kind, key)
}

func (c *dbConn) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if err := c.roundTrip(true); err != nil {
		return 0, err
	}
	return c.Memory.Swap(ctx, kind, key, old, state)
}

func (c *dbConn) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	if err := c.roundTrip(false); err != nil {
		return entity.Record{}, err
	}
	return c.Memory.Fetch(ctx, kind, key)
}

func (c *dbConn) Commit(ctx context.Context, x entity.Commit) (uint64, error) {
	if err := c.roundTrip(true); err != nil {
		return 0, err
	}
	return c.Memory.Commit(ctx, x)
}

func opened(store entity.Store) *service.Store {
	return service.NewStore(func(context.Context) (entity.Store, error) { return store, nil })
}

// A replica is one call of Start.
type replica struct {
	*service.App
	host   string
	db     *dbConn
	config service.Config
}

// A fleet is the instances of one database. They host the counters "x" unless change says otherwise.
type fleet struct {
	*world
	name   string
	db     *storetest.Memory
	change func(*service.Config)
	live   []*replica

	hosts, total int
	undialable   sync.Map // the hosts that drop the packets of new connections, as behind NAT
	noEgress     sync.Map // the hosts that can dial no other host

	mu  sync.Mutex
	log strings.Builder // warnings and errors
}

func inFleet(t *testing.T, test func(f *fleet)) {
	inWorld(t, func(w *world) {
		w.network.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: 200 * time.Microsecond})
		test(w.newFleet("h"))
	})
}

func (w *world) newFleet(name string) *fleet {
	f := &fleet{world: w, name: name, db: storetest.NewMemory()}
	w.Cleanup(func() {
		f.kill(f.live...)
		w.pass(3 * time.Minute) // lets their shutdowns and timers end
	})
	return f
}

func (f *fleet) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(b)
}

func (f *fleet) warnings() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

func (f *fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// A firewall is a network on which a dial to an undialable host of the fleet, or from a host
// without egress, times out.
type firewall struct {
	transport.Network
	fleet *fleet
	host  string
}

func (w firewall) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	_, undialable := w.fleet.undialable.Load(host)
	_, noEgress := w.fleet.noEgress.Load(w.host)
	if undialable || noEgress && host != w.host {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return w.Network.Dial(ctx, addr)
}

// next prepares an instance on a new host.
func (f *fleet) next() *replica {
	r := &replica{host: fmt.Sprint(f.name, f.hosts), db: &dbConn{Memory: f.db}}
	f.hosts++
	r.config.Kinds = []service.Kind{service.Host(storedCounter("x", r.db))}
	r.config.Node = membership.Config{
		Addr: r.host + ":7022", Network: firewall{f.network.Host(r.host), f, r.host}, ForgetAfter: 2 * time.Minute,
		Logger: slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	if f.change != nil {
		f.change(&r.config)
	}
	return r
}

func (r *replica) start() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r.App, err = service.Start(ctx, opened(r.db), r.config)
	return err
}

// start starts n instances at once.
func (f *fleet) start(n int) (started []*replica) {
	f.Helper()
	var all sync.WaitGroup
	for range n {
		r := f.next()
		started = append(started, r)
		all.Go(func() {
			if err := r.start(); err != nil {
				f.Errorf("%s: %v", r.host, err)
			}
		})
	}
	all.Wait()
	started = slices.DeleteFunc(started, func(r *replica) bool { return r.App == nil })
	f.live = append(f.live, started...)
	if len(started) < n {
		f.FailNow()
	}
	return started
}

// startWith starts an instance that hosts counters of the given kinds.
func (f *fleet) startWith(kinds ...string) *replica {
	f.Helper()
	return f.launch(func(c *service.Config) {
		c.Kinds = nil
		for _, kind := range kinds {
			c.Kinds = append(c.Kinds, service.Host(storedCounter(kind, f.db)))
		}
	})
}

// startUndialable is like startWith for an instance that can only dial out.
func (f *fleet) startUndialable(kinds ...string) *replica {
	f.Helper()
	f.undialable.Store(fmt.Sprint(f.name, f.hosts), true)
	return f.startWith(kinds...)
}

// launch starts one instance with a change of its configuration.
func (f *fleet) launch(change func(*service.Config)) *replica {
	f.Helper()
	r := f.next()
	change(&r.config)
	f.must(r.start())
	f.live = append(f.live, r)
	return r
}

// startClient starts a client, which is not one of the live instances. It stops with the test at the latest.
func (f *fleet) startClient() *replica {
	f.Helper()
	client := f.next()
	client.config.Kinds, client.config.NoNetwork = nil, false
	client.config.Node = membership.Config{Client: true, Network: client.config.Node.Network, Logger: client.config.Node.Logger}
	f.must(client.start())
	f.Cleanup(func() { client.Close() })
	return client
}

func (f *fleet) forget(r *replica) {
	f.live = slices.DeleteFunc(slices.Clone(f.live), func(other *replica) bool { return other == r })
}

func (f *fleet) stop(r *replica) {
	f.Helper()
	f.forget(r)
	f.must(r.Close())
}

// kill crashes instances. Their addresses refuse connections.
func (f *fleet) kill(replicas ...*replica) {
	for _, r := range replicas {
		r.db.down.Store(true)
		f.network.Kill(r.host)
		go r.Node().Close()
		f.forget(r)
	}
}

// vanish is like kill, but their addresses drop all packets.
func (f *fleet) vanish(replicas ...*replica) {
	for _, r := range replicas {
		f.network.Cut(r.host, transporttest.Any)
	}
	f.kill(replicas...)
}

func between(some, others []*replica, change func(a, b string)) {
	for _, a := range some {
		for _, b := range others {
			if a != b {
				change(a.host, b.host)
			}
		}
	}
}

func setOutage(replicas []*replica, down bool) {
	for _, r := range replicas {
		r.db.down.Store(down)
	}
}

// record returns the stored list of instances.
func (f *fleet) record() roster.Record {
	data, _, err := f.db.Load(f.Context(), roster.Kind, roster.Key)
	f.must(err)
	return roster.Parse(data)
}

// restore replaces that list.
func (f *fleet) restore(r roster.Record) {
	for {
		_, version, _ := f.db.Load(context.Background(), roster.Kind, roster.Key)
		if _, err := f.db.Swap(context.Background(), roster.Kind, roster.Key, version, r.Marshal()); err == nil {
			return
		}
	}
}

// settle checks that the record and every ring come to list exactly the live instances, which then serve.
func (f *fleet) settle(within time.Duration) {
	f.Helper()
	differs := func(r *replica) bool {
		s := r.Node().State()
		return s.Out || s.Down > 0 || s.Members != len(f.live) || s.Digest != f.live[0].Node().State().Digest
	}
	for began := time.Now(); slices.ContainsFunc(f.live, differs) || len(f.record().Entries) != len(f.live); f.pass(time.Second / 4) {
		if time.Since(began) > within {
			for _, r := range f.live {
				f.Logf("%+v", r.Node().State())
			}
			f.Fatalf("not settled after %v: %s", within, f.record().Marshal())
		}
	}
	f.serves()
}

// serves increments a counter through each instance, and checks its total.
func (f *fleet) serves() {
	f.Helper()
	for _, r := range f.live {
		f.total++
		if n, err := add("x").CallWithID(f.Context(), r.Node(), "total", fmt.Sprint(f.total), 1); n != f.total || err != nil {
			f.Fatalf("%s: got %d, %v, want %d", r.host, n, err, f.total)
		}
	}
}

// servesAllKeys calls enough keys through a node to reach every host.
func (f *fleet) servesAllKeys(node *membership.Cluster) {
	f.Helper()
	f.servesKind(node, "x")
}

// servedKeys is the number of keys that servesKind calls.
const servedKeys = 30

// servesKind is like servesAllKeys for any kind of counter.
func (f *fleet) servesKind(node *membership.Cluster, kind string) {
	f.Helper()
	for key := range servedKeys {
		_, err := add(kind).Call(f.Context(), node, fmt.Sprint(key), 1)
		f.must(err)
	}
}

func (f *fleet) wantMembers(want int) {
	f.Helper()
	for _, r := range f.live {
		if got := r.Node().State().Members; got != want {
			f.Errorf("%s has %d members, want %d", r.host, got, want)
		}
	}
}

// within checks the fake time that step takes.
func (f *fleet) within(limit time.Duration, step func()) {
	f.Helper()
	began := time.Now()
	step()
	if took := time.Since(began); took > limit {
		f.Errorf("took %v, want at most %v", took, limit)
	}
}
