//go:build (mysql || vitess) && linux

package stores_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/go-sql-driver/mysql"
)

var (
	hostID    = flag.String("id", "", "node ID of TestWorkloadHost")
	hostSeed  = flag.String("join", "", "seed address of TestWorkloadHost")
	hostStore = flag.String("store", "", "data source name of TestWorkloadHost")
)

// TestWorkloadHost is the main function of a host of a processRun.
func TestWorkloadHost(t *testing.T) {
	if *hostID == "" {
		return
	}
	signaled, stop := signal.NotifyContext(t.Context(), syscall.SIGTERM)
	defer stop()
	db, err := sql.Open("mysql", *hostStore)
	must(t, err)
	db.SetMaxIdleConns(48)
	store := awaitMySQLStore(t, db, "")

	logger := slog.Default().With("host", *hostID)
	node, err := membership.Start(t.Context(), membership.Config{ID: *hostID, Addr: "127.0.0.1:0", Join: []string{*hostSeed}, Insecure: true, Logger: logger})
	must(t, err)
	defer node.Close()
	w := &workload{counts: new(counts), history: history{remote: true}}
	eventually(t, time.Minute, func() error { // a reply may get lost
		_, err := entity.Start(t.Context(), node, entity.Kind[account]{Name: kindName, Handlers: w.handlers(), Document: summarize, Store: store})
		return err
	})
	fmt.Println(node.Addr())

	<-signaled.Done()
	if early := w.counts.snapshot()["early-alarms"]; early > 0 {
		logger.Error("alarms ran early", "count", early)
		t.Fail()
	}
}

// awaitMySQLStore opens a store. It retries, because a gateway learns of new tables asynchronously.
func awaitMySQLStore(t *testing.T, db *sql.DB, table string) (store *mysqlstore.Store) {
	t.Helper()
	eventually(t, time.Minute, func() (err error) {
		store, err = mysqlstore.New(t.Context(), db, mysqlstore.Config{Table: table})
		return err
	})
	return store
}

func interpolate(c *mysql.Config) { c.InterpolateParams = true }

// A processRun is the workload with methods on the real clock. Its three hosts are processes, and its
// clients are in this one.
type processRun struct {
	*fleet
	w        *workload
	programs string
	relayed  endpoint     // the database as the hosts reach it
	lose     atomic.Int64 // the replies to commits that are still to be lost
}

var processHosts = []string{"a", "b", "c"}

const createOrders = `CREATE TABLE orders (id bigint PRIMARY KEY)`

func newProcessRun(t *testing.T, database endpoint) *processRun {
	db := database.open(t, interpolate)
	store := awaitMySQLStore(t, db, "")
	execute(t, db, createOrders)
	p := &processRun{fleet: newFleet(t), programs: t.TempDir(), relayed: database}
	p.w = &workload{
		seed: *seed, store: store, methods: true, counts: new(counts),
		accounts: 500, // so that the locks of interrupted commits do not stop the load
		orders:   &sqlOrders{outside: newOutside(t, store), db: db, table: "orders"},
		history:  history{remote: true},
	}
	for i := range hosts {
		p.w.nodes.Store(fmt.Sprint("n", i+1), p.node)
	}
	p.relayed.port = newLossyRelay(t, database.port, &p.lose, p.w.counts).port

	self, err := os.Executable()
	must(t, err)
	must(t, os.Symlink(self, filepath.Join(p.programs, "host")))
	for _, id := range processHosts {
		p.startHost(id)
	}
	return p
}

func (p *processRun) startHost(id string) {
	config := p.relayed.config()
	config.InterpolateParams = id != "a" // one host uses prepared statements
	p.start(p.programs, id, "-test.run=^TestWorkloadHost$", "-store", config.FormatDSN())
}

// killHost kills a host, and starts it again.
func (p *processRun) killHost(id string) {
	must(p.T, p.hosts[id].Process.Kill())
	p.hosts[id].Wait()
	p.startHost(id)
	p.w.counts.add("kills", 1)
}

// loseReplies breaks n connections between a commit and its reply.
func (p *processRun) loseReplies(n int64) {
	p.lose.Store(n)
	p.await("the replies are lost", func() bool { return p.lose.Load() == 0 })
}

// progress waits until the clients have completed some more operations of each sort.
func (p *processRun) progress() {
	p.Helper()
	before := p.w.counts.snapshot()
	eventually(p.T, 3*time.Minute, func() error {
		for _, name := range []string{"answered-append", "answered-read", "answered-get", "answered-transfer"} {
			if now := p.w.counts.snapshot(); now[name] < before[name]+20 {
				return fmt.Errorf("too few operations: %s went from %d to %d", name, before[name], now[name])
			}
		}
		return nil
	})
}

// run calls faults under load. It then checks the history, the transfers and the documents.
func (p *processRun) run(faults func()) {
	w := p.w
	stop := p.startClients()
	defer stop()
	p.progress()
	faults()
	p.progress()
	stop()

	// The audit allows for the delay of an alarm, but not for the backoff of the message that sets it.
	must(p.T, w.awaitEmptyQueue(p.Context()))
	if err := errors.Join(w.history.check(), w.audit(p.T)); err != nil {
		p.Error(err)
	}
	for _, id := range processHosts {
		p.stop(id)
	}
	got := w.counts.snapshot()
	for _, name := range slices.Sorted(maps.Keys(got)) {
		p.Attr(name, strconv.Itoa(got[name]))
	}
}

// startClients starts the load. The function stop ends it, and reads each list once more.
func (p *processRun) startClients() (stop func()) {
	const (
		clients   = 12  // of each sort
		listCalls = 100 // the clients then replace one of their lists, which keeps its history short
	)
	ctx, w := p.Context(), p.w
	running, cancel := context.WithTimeout(ctx, 20*time.Minute)
	repeat := func(seed int, step func(*rand.Rand)) {
		r := rand.New(rand.NewPCG(w.seed, uint64(seed)))
		w.running.Go(func() {
			for pause(running, time.Duration(r.IntN(400))*time.Millisecond) {
				step(r)
			}
		})
	}
	var calls atomic.Int64
	for i := range clients {
		repeat(i, func(r *rand.Rand) { w.transfer(ctx, p.node, r) })
		repeat(clients+i, func(r *rand.Rand) {
			if event := methodMix[r.IntN(len(methodMix))]; event != opTransfer {
				w.callMethod(ctx, p.node, fmt.Sprint(calls.Add(1)/listCalls+r.Int64N(clients)), event)
			}
		})
	}
	stopApplication := w.startApplication(ctx)
	return sync.OnceFunc(func() {
		cancel()
		stopApplication()
		w.running.Wait()
		if p.Failed() {
			return
		}
		for key := range calls.Load()/listCalls + clients {
			p.await("every list is available", func() bool { return w.callMethod(ctx, p.node, fmt.Sprint(key), opRead) == answered })
		}
	})
}

// newLossyRelay returns a relay that loses the replies to commits while it can decrement lose.
func newLossyRelay(t *testing.T, port int, lose *atomic.Int64, c *counts) *relay {
	r := newRelay(t, port)
	r.loses.Store(new(func(request, reply []byte) bool {
		n := lose.Load()
		if n == 0 || !acknowledgesCommit(request, reply) || !lose.CompareAndSwap(n, n-1) {
			return false
		}
		c.add("connections-broken-after-commit", 1)
		return true
	}))
	return r
}

// acknowledgesCommit reports whether a reply is the OK packet of a COMMIT, or of a statement that has
// changed rows outside a transaction.
func acknowledgesCommit(request, reply []byte) bool {
	const header, prepare, inTransaction = 4, 0x16, 1
	if len(request) <= header || request[header] == prepare || len(reply) < header+7 || reply[header] != 0 {
		return false
	}
	changed, status := reply[header+1], reply[header+3]
	return bytes.HasSuffix(request, []byte("COMMIT")) || changed > 0 && status&inTransaction == 0
}
