//go:build unix

package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A fleet is a store in the test's process, and workers that are processes of the program.
type fleet struct {
	t       *testing.T
	cookie  string
	node    *membership.Cluster // runs the store, and sends the requests
	db      database
	workers map[string]*worker

	mu    sync.Mutex
	acked map[string]scores // by board
}

type worker struct {
	*proc.Process
	port int
	dir  string
}

// Every request adds a new player, so that no later score can hide a lost one.
func TestProcessesLoseNoScore(t *testing.T) {
	if !testenv.Long() {
		t.Skip("it takes over a minute; pass -long")
	}
	f := newFleet(t)
	for _, id := range []string{"w1", "w2", "w3"} {
		f.start(id)
	}
	stopLoad := f.startLoad()

	for _, id := range []string{"w1", "w2", "w3"} {
		f.stop(id)
		f.start(id)
	}
	f.start("w4")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := membership.Operator{Kernel: f.node.Kernel(), Node: "w1"}.Leave(ctx)
	f.must(err)
	f.stop("w1")

	f.must(membership.Operator{Kernel: f.node.Kernel(), Node: "w3"}.Apply(ctx, membership.Changes{Remove: []string{"w2"}}))
	<-time.After(65 * time.Second) // longer than the idle time of a child
	f.stop("w2")

	stopLoad()
	f.stop("w3")
	f.stop("w4")
	f.checkLedger()
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, cookie: transport.NewCookie(), workers: make(map[string]*worker), acked: make(map[string]scores)}
	storage, err := boltstore.Open(t.TempDir())
	f.must(err)
	t.Cleanup(func() { storage.Close() })

	f.node, err = membership.Start(context.Background(), membership.Config{
		ID: "store", Addr: "127.0.0.1:0", Cookie: f.cookie, Logger: slog.New(slog.DiscardHandler),
	})
	f.must(err)
	t.Cleanup(func() { f.node.Close() })

	f.db.store = replicated.New(storage)
	server, err := genserver.Start(f.node.Kernel(), "kv", f.db.store.Init)
	f.must(err)
	t.Cleanup(func() { server.Stop(context.Background()) })
	f.must(f.db.store.Create(t.Context(), 1))
	return f
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// start starts a worker, and lets it serve for long enough to have both flushed and unflushed scores.
func (f *fleet) start(id string) {
	w := f.workers[id]
	if w == nil {
		w = &worker{port: proc.ReservePort(f.t), dir: f.t.TempDir()}
		f.workers[id] = w
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "BOARDS_MAIN=1", "CLUSTERLUCK_ID="+id, "CLUSTERLUCK_KEY="+f.cookie,
		"CLUSTERLUCK_HOST=127.0.0.1", fmt.Sprint("CLUSTERLUCK_PORT=", w.port), "CLUSTERLUCK_HTTP=127.0.0.1:0",
		"CLUSTERLUCK_DATA_DIR="+w.dir, "CLUSTERLUCK_MEET="+f.node.Addr())
	w.Process = proc.New(f.t, cmd)

	testenv.Await(f.t, time.Minute, id+" in the pool", func() bool { return f.node.Pool(Add.Server).Ring().Has(id) })
	<-time.After(1500 * time.Millisecond)
}

func (f *fleet) stop(id string) {
	w := f.workers[id]
	w.Signal(f.t, syscall.SIGTERM)
	if err := w.Wait(); err != nil {
		f.t.Errorf("%s has ended with %v:\n%s", id, err, w.Text())
	}
}

func (f *fleet) startLoad() (stop func()) {
	var done atomic.Bool
	var callers sync.WaitGroup
	for caller := range 8 {
		callers.Go(func() {
			for i := 0; !done.Load(); i++ {
				f.add(AddRequest{Board: fmt.Sprint((caller + i) % 50), Player: fmt.Sprint(caller, "/", i), Score: i})
				<-time.After(20 * time.Millisecond)
			}
		})
	}

	stop = func() {
		done.Store(true)
		callers.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

func (f *fleet) add(r AddRequest) {
	if _, err := f.node.Pool(Add.Server).Call(context.Background(), Add, r.Board, r); err != nil {
		f.t.Errorf("%+v: %v", r, err)
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if f.acked[r.Board] == nil {
		f.acked[r.Board] = make(scores)
	}
	f.acked[r.Board][r.Player] = r.Score
}

func (f *fleet) checkLedger() {
	total, lost := 0, 0
	for board, acked := range f.acked {
		stored, _, err := f.db.load(f.t.Context(), board)
		f.must(err)
		for player := range acked {
			total++
			if _, ok := stored[player]; !ok {
				lost++
			}
		}
	}

	f.t.Logf("%d scores were acknowledged", total)
	if lost > 0 || total == 0 {
		f.t.Errorf("%d of %d acknowledged scores are lost", lost, total)
	}
}
