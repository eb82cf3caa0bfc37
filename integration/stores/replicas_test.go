//go:build (postgres || mysql) && linux

package stores_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

var (
	replicaDatabase  = flag.String("replica", "", "database of TestReplicaProcess")
	replicaProvider  = flag.String("provider", "", "URL of the provider, with which TestReplicaProcess also hosts orders")
	replicaSeparated = flag.Bool("separated", false, "whether TestReplicaProcess cannot dial other replicas")
	replicaNoNetwork = flag.Bool("no-network", false, "whether TestReplicaProcess declares that it has no network")
)

var (
	ledgerAppend = entity.Method[int, struct{}]{Kind: "ledger", Name: "append"}
	ledgerRead   = entity.View[struct{}, []int]{Kind: "ledger", Name: "read"}
	ledgers      = entity.Kind[[]int]{Name: "ledger", Handlers: []entity.Handler[[]int]{
		entity.Handle(ledgerAppend, func(_ context.Context, tx *entity.Tx[[]int], n int) (struct{}, error) {
			*tx.State = append(*tx.State, n)
			return struct{}{}, nil
		}),
		entity.HandleView(ledgerRead, func(_ context.Context, s *[]int, _ struct{}) ([]int, error) { return slices.Clone(*s), nil }),
	}}
)

// storeAt returns the store at a URL of PostgreSQL, or a data source name of MySQL.
func storeAt(t testing.TB, database string) *service.Store {
	driver := "mysql"
	if strings.HasPrefix(database, "postgres:") {
		driver = "pgx"
	}
	db, err := sql.Open(driver, database)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	db.SetMaxIdleConns(16)
	return service.NewStore(func(ctx context.Context) (entity.Store, error) {
		if driver == "pgx" {
			return pgstore.NewTx(ctx, db, pgstore.Config{})
		}
		return mysqlstore.New(ctx, db, mysqlstore.Config{})
	})
}

func startLedgers(t *testing.T, database string) *service.App {
	store := storeAt(t, database)
	c := service.Config{Node: membership.Config{Addr: "127.0.0.1:0"}, Kinds: []service.Kind{service.HostWithStore(ledgers, store)}}
	if *replicaProvider != "" {
		c.Kinds = append(c.Kinds, service.HostWithStore(orders(*replicaProvider), store))
	}
	if *replicaSeparated {
		c.Node.Network = closedNetwork{}
	}
	c.NoNetwork = *replicaNoNetwork
	app, err := service.Start(t.Context(), store, c)
	must(t, err)
	return app
}

// A Ledger is the API of an instance, for package rpc.
type Ledger struct{ node *membership.Cluster }

// A LedgerEntry is the request of [Ledger.Append].
type LedgerEntry struct {
	Key string
	N   int
}

func (l Ledger) Append(e LedgerEntry, _ *bool) error {
	_, err := ledgerAppend.Call(context.Background(), l.node, e.Key, e.N)
	return err
}

func (l Ledger) Read(key string, entries *[]int) (err error) {
	*entries, err = ledgerRead.Call(context.Background(), l.node, key, struct{}{})
	return err
}

func (l Ledger) State(_ bool, s *membership.State) error {
	*s = l.node.State()
	return nil
}

// TestReplicaProcess is the main function of an instance of a platform.
func TestReplicaProcess(t *testing.T) {
	if *replicaDatabase == "" {
		return
	}
	signaled, stop := signal.NotifyContext(t.Context(), syscall.SIGTERM)
	defer stop()
	app := startLedgers(t, *replicaDatabase)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, rpc.Register(Ledger{app.Node()}))
	go rpc.Accept(listener)
	fmt.Println("the ledger is at", listener.Addr())
	<-signaled.Done()
	must(t, app.Close())
}

// TestClientProcess is the main function of a script that calls the instances.
func TestClientProcess(t *testing.T) {
	if *replicaDatabase == "" {
		return
	}
	app, err := service.Start(t.Context(), storeAt(t, *replicaDatabase), service.Config{Node: membership.Config{Client: true}})
	must(t, err)
	_, err = ledgerRead.Call(t.Context(), app.Node(), "visited", struct{}{})
	must(t, errors.Join(err, app.Close()))
}

// A platform runs processes that know only their database, behind a load balancer.
type platform struct {
	*fleet
	database string
	args     []string // further flags of the instances

	processes []*proc.Process // all that have started

	turn     atomic.Int64
	mu       sync.RWMutex // read-locked during each request
	backends []backend
}

type backend struct {
	*rpc.Client
	process *proc.Process
}

func newPlatform(t *testing.T, database string) *platform {
	p := &platform{fleet: newFleet(t), database: database}
	p.update = func(_ context.Context, key string, n int) error { return p.request("Append", LedgerEntry{key, n}, nil) }
	p.read = func(_ context.Context, key string) (entries []int, err error) {
		err = p.request("Read", key, &entries)
		return entries, err
	}
	return p
}

func (p *platform) request(method string, args, reply any) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if len(p.backends) == 0 {
		return errors.New("no replica is running")
	}
	return p.backends[int(p.turn.Add(1))%len(p.backends)].Call("Ledger."+method, args, reply)
}

// route replaces the backends, once the requests in flight have ended.
func (p *platform) route(backends []backend) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.backends = backends
}

// launch starts n instances at once, and adds them to the load balancer.
func (p *platform) launch(n int) {
	var started []*proc.Process
	for range n {
		cmd := exec.Command(os.Args[0], "-test.run=^TestReplicaProcess$", "-replica", p.database)
		cmd.Args = append(cmd.Args, p.args...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		started = append(started, proc.New(p.T, cmd))
	}
	p.processes = append(p.processes, started...)
	for _, process := range started {
		client, err := rpc.Dial("tcp", process.Match(p.T, `the ledger is at (\S+)\n`)[1])
		must(p.T, err)
		p.route(append(p.backends, backend{client, process}))
	}
}

// crash kills the n oldest instances, starts some others, and logs when every host answers again.
func (p *platform) crash(n, replacements int) {
	began := time.Now()
	for _, b := range p.backends[:n] {
		must(p.T, b.process.Process.Kill())
	}
	p.route(p.backends[n:])
	p.launch(replacements)
	// Writes in turn would add 30 commits to the time of the failover.
	errs := make([]error, 30)
	var probes sync.WaitGroup
	for key := range errs {
		probes.Go(func() { errs[key] = p.update(p.Context(), fmt.Sprint("probe-", key), 0) })
	}
	probes.Wait()
	must(p.T, errors.Join(errs...))
	p.Logf("killed %d and started %d: 30 keys were written after %v", n, replacements, time.Since(began).Round(time.Millisecond))
}

// replace starts new instances, and stops all of the old ones.
func (p *platform) replace() {
	blue, failed := p.backends, p.failed.Load()
	p.launch(len(blue))
	p.route(p.backends[len(blue):])
	p.terminate(blue)
	p.awaitRing()
	if p.failed.Load() > failed {
		p.Errorf("a call failed during the rollout: %s", p.lastFailure())
	}
}

// terminate signals instances at once, and gives them 10 s to exit.
func (p *platform) terminate(replicas []backend) {
	began := time.Now()
	for _, b := range replicas {
		must(p.T, b.process.Process.Signal(syscall.SIGTERM))
		defer time.AfterFunc(10*time.Second, b.process.Kill).Stop()
	}
	for _, b := range replicas {
		must(p.T, b.process.Wait())
	}
	p.Logf("%d replicas stopped in %v", len(replicas), time.Since(began).Round(time.Millisecond))
}

// visit reads a key from a client that exits at once, as a script does.
func (p *platform) visit() {
	cmd := exec.Command(os.Args[0], "-test.run=^TestClientProcess$", "-replica", p.database)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	client := proc.New(p.T, cmd)
	p.processes = append(p.processes, client)
	must(p.T, client.Wait())
}

// checkNoWarnings checks the logs of all processes so far, including those that have exited.
func (p *platform) checkNoWarnings() {
	for _, process := range p.processes {
		for line := range strings.Lines(process.Text()) {
			if strings.Contains(line, " WARN ") || strings.Contains(line, " ERROR ") {
				p.Errorf("a healthy service has logged: %s", line)
			}
		}
	}
}

// awaitRing waits until the running instances form one ring without dead members.
func (p *platform) awaitRing() (last membership.State) {
	p.await("the replicas form one ring", func() bool {
		return !slices.ContainsFunc(p.backends, func(b backend) bool {
			last = membership.State{}
			must(p.T, b.Call("Ledger.State", false, &last))
			return last.Members != len(p.backends) || last.Down > 0
		})
	})
	return last
}

// checkReplicas takes a service through its life. The function restore returns a copy of its database.
func checkReplicas(t *testing.T, database string, restore func() string) {
	p := newPlatform(t, database)
	p.launch(5)
	p.awaitRing()
	p.visit()
	p.replace()
	p.visit()
	p.launch(1)
	p.checkNoWarnings()
	p.underLoad(func() { p.crash(3, 0) }, p.replace, func() {
		staging := startLedgers(t, restore())
		defer staging.Close()
		if err := staging.Node().Meet(t.Context(), p.awaitRing().Addr); !errors.Is(err, transport.ErrTLS) {
			t.Errorf("a copy meets production: %v, want ErrTLS", err)
		}
		if got := staging.Node().Separated(); len(got) != 3 || !staging.Node().Alone() {
			t.Errorf("the copy is separated from %v, want the three replicas of production", got)
		}
	}, func() { p.crash(3, 1) })
}
