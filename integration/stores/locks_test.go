//go:build (postgres || mysql) && linux

package stores_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

const (
	lockTime   = 20 * time.Second
	resumeTime = 5 * time.Second

	// maxSessions is the manual's bound for the default MaxConns.
	maxSessions = 16 + 6
)

// These list the flows of a lockLoad that need a table.
const (
	needQueue     = "alarm send enqueue"
	needDocuments = "document create"
	needWrites    = "update request " + needQueue + " " + needDocuments
	needStates    = "view hasty " + needWrites
)

// A lockCase is a lock of the application on one table.
type lockCase struct {
	name, suffix string
	hold         string // the statements of the session that holds it, with {t} for the table
	waiter       string // a statement that then waits in another session, if any
	blocked      string // the flows that need the lock
}

// A lockDatabase is an empty database with a store.
type lockDatabase struct {
	store    fullStore
	admin    *sql.DB
	sessions string // a query that counts the store's sessions
	release  string // the statements that release any lock
}

// checkLocks runs each case in its own database. On a busy machine, lower the flag -parallel.
func checkLocks(t *testing.T, cases []lockCase, open func(*testing.T) lockDatabase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			checkLock(t, c, open(t))
		})
	}
}

func checkLock(t *testing.T, c lockCase, d lockDatabase) {
	table := "clusterluck_entities" + c.suffix
	l := startLockLoad(t, d.store)
	holder, err := d.admin.Conn(t.Context())
	must(t, err)
	defer holder.Close()
	runStatements(t, holder, strings.ReplaceAll(c.hold, "{t}", table))
	var waiter sync.WaitGroup
	if c.waiter != "" {
		waiter.Go(func() { runStatements(t, d.admin, strings.ReplaceAll(c.waiter, "{t}", table)) })
	}
	peak := 0
	for end := time.Now().Add(lockTime); time.Now().Before(end); <-time.After(500 * time.Millisecond) {
		var n int
		must(t, d.admin.QueryRow(d.sessions).Scan(&n))
		peak = max(peak, n)
	}
	runStatements(t, holder, d.release)
	waiter.Wait()
	released := time.Now()
	<-time.After(2 * time.Second)
	l.stop()

	t.Logf("%d sessions", peak)
	if peak == 0 || peak > maxSessions {
		t.Errorf("got %d sessions, want 1 to %d", peak, maxSessions)
	}
	l.check(t, strings.Fields(c.blocked), released)
	log, err := os.ReadFile(l.logFile)
	must(t, err)
	if !regexp.MustCompile(`a lock on the table (public\.)?` + table + `\b`).Match(log) {
		t.Errorf("the log does not name the locked table:\n%s", log)
	}
}

// runStatements runs statements that are separated by semicolons. Any goroutine may call it.
func runStatements(t *testing.T, db entity.Execer, script string) {
	for statement := range strings.SplitSeq(strings.TrimRight(script, ";\n"), ";") {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Errorf("%s: %v", statement, err)
		}
	}
}

// A lockLoad sends steady flows of requests to one host. Each flow has a kind of the same name.
type lockLoad struct {
	logFile string
	stop    func() // waits for the requests

	mu    sync.Mutex
	flows map[string]flowResult
}

type flowResult struct {
	failed      int
	lastFailure time.Time // the start of that request
	err         error
	slowest     time.Duration
}

type tally struct{ N int }

func bump(kind string) entity.Method[int, int] {
	return entity.Method[int, int]{Kind: kind, Name: "bump"}
}

// The reply of longReply makes its key move its request IDs to their table.
var longReply = entity.Method[int, []byte]{Kind: "request", Name: "long"}

func startLockLoad(t *testing.T, store fullStore) *lockLoad {
	l := &lockLoad{logFile: filepath.Join(t.TempDir(), "log"), flows: make(map[string]flowResult)}
	running, cancel := context.WithCancel(t.Context())
	var requests sync.WaitGroup
	l.stop = func() {
		cancel()
		requests.Wait()
	}
	flows := lockFlows(t, startLoggedNode(t, l.logFile), store)
	t.Cleanup(l.stop)
	for name, send := range flows {
		requests.Go(func() {
			for n := 0; pause(running, 200*time.Millisecond); n++ {
				requests.Go(func() { l.record(name, func(ctx context.Context) error { return send(ctx, n) }) })
			}
		})
	}
	return l
}

func startLoggedNode(t *testing.T, logFile string) *membership.Cluster {
	log, err := os.Create(logFile)
	must(t, err)
	network := transporttest.New(1)
	node, err := membership.Start(t.Context(), membership.Config{
		ID: "a", Addr: "a:7022", Network: network.Host("a"), Cookie: transport.NewCookie(), Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	must(t, err)
	t.Cleanup(func() {
		node.Close()
		network.Close()
		log.Close()
	})
	return node
}

// lockFlows starts the kinds, creates their keys, and returns the n-th request of each flow.
func lockFlows(t *testing.T, node *membership.Cluster, store fullStore) map[string]func(context.Context, int) error {
	const keys = 40
	flows := make(map[string]func(context.Context, int) error)
	var delivered sync.Map
	for name := range strings.FieldsSeq("sink " + needWrites) {
		startTallies(t, node, store, name, &delivered)
		flows[name] = func(ctx context.Context, n int) error {
			return errorOf(bump(name).Call(ctx, node, fmt.Sprint(n%keys), -1))
		}
		var created sync.WaitGroup
		for n := range keys {
			created.Go(func() {
				if err := flows[name](t.Context(), n); err != nil {
					t.Error(err)
				}
			})
		}
		created.Wait()
	}
	// These rows end the gaps around the messages of the flow "send".
	for _, kind := range []string{"sin", "sink2"} {
		must(t, bump(kind).EnqueueAt(t.Context(), store, "key", 0, year2200))
	}
	delete(flows, "sink")
	flows["create"] = func(ctx context.Context, n int) error {
		return errorOf(bump("create").Call(ctx, node, fmt.Sprint(keys+n), -1))
	}
	// Each new ID writes the table of request IDs, and each repetition reads it.
	flows["request"] = func(ctx context.Context, n int) error {
		id := n * (n % 2)
		return errorOf(longReply.CallWithID(ctx, node, fmt.Sprint(n%keys), fmt.Sprint(id), 0))
	}
	for n := 0; n < keys; n += 2 {
		must(t, flows["request"](t.Context(), n))
	}
	flows["view"] = func(ctx context.Context, n int) error { return errorOf(store.Fetch(ctx, "update", fmt.Sprint(n%keys))) }
	flows["enqueue"] = func(ctx context.Context, n int) error {
		var ran atomic.Bool
		delivered.Store(n, &ran)
		err := bump("enqueue").Enqueue(ctx, store, fmt.Sprint(n%keys), n)
		for err == nil && !ran.Load() {
			pause(ctx, 50*time.Millisecond)
			err = ctx.Err()
		}
		return err
	}
	// These callers may fail at any time. They must leave no sessions behind.
	flows["hasty"] = func(ctx context.Context, n int) error {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_ = flows["view"](ctx, n)
		return nil
	}
	return flows
}

func startTallies(t *testing.T, node *membership.Cluster, store entity.Store, name string, delivered *sync.Map) {
	kind := entity.Kind[tally]{Name: name, Store: store}
	kind.Handlers = append(kind.Handlers, entity.Handle(bump(name), func(_ context.Context, tx *entity.Tx[tally], n int) (int, error) {
		tx.State.N++
		if name == "send" {
			bump("sink").Send(tx, tx.Key(), -1)
		}
		if ran, ok := delivered.Load(n); ok {
			ran.(*atomic.Bool).Store(true)
		}
		return tx.State.N, nil
	}))
	switch name {
	case "document", "create":
		// The guides index these fields for other kinds, where the values would not fit.
		kind.Document = func(s *tally) any {
			return map[string]any{"N": s.N, "Size": "large", "Status": strings.Repeat("long", 20)}
		}
	case "request":
		kind.Handlers = append(kind.Handlers, entity.Handle(longReply, func(context.Context, *entity.Tx[tally], int) ([]byte, error) {
			return make([]byte, 4<<10), nil
		}))
	case "alarm":
		when := func(s *tally) time.Time { return year2200.Add(time.Duration(s.N) * time.Second) }
		kind.Handlers = append(kind.Handlers, entity.Alarm(when, func(context.Context, *entity.Tx[tally]) error { return nil }))
	}
	must(t, errorOf(entity.Start(t.Context(), node, kind)))
}

func (l *lockLoad) record(flow string, request func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), resumeTime)
	defer cancel()
	began := time.Now()
	err := request(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.flows[flow]
	r.slowest = max(r.slowest, time.Since(began))
	if err != nil {
		r.failed++
	}
	if err != nil && began.After(r.lastFailure) {
		r.lastFailure, r.err = began, err
	}
	l.flows[flow] = r
}

// check allows only the failures of blocked flows, among the requests that began before the release.
func (l *lockLoad) check(t *testing.T, blocked []string, released time.Time) {
	var slowest time.Duration
	for name, r := range l.flows {
		switch {
		case !slices.Contains(blocked, name):
			slowest = max(slowest, r.slowest)
			if r.failed > 0 {
				t.Errorf("%s needs no lock, but %d requests failed: %v", name, r.failed, r.err)
			}
		case r.lastFailure.After(released):
			t.Errorf("%s failed %v after the release: %v", name, r.lastFailure.Sub(released), r.err)
		}
	}
	t.Logf("the slowest request that needs no lock took %v", slowest.Round(time.Millisecond))
}

// checkGuide runs statements under load, beside many documents. No request may fail.
func checkGuide(t *testing.T, d lockDatabase, script string) {
	var rows entity.Rows
	for i := range 10_000 {
		rows.Records = append(rows.Records, entity.StoredRecord{
			Kind: "order", Key: fmt.Sprint(i), State: []byte{1}, Version: 1, Document: fmt.Appendf(nil, `{"Status": "%d"}`, i),
		})
	}
	must(t, d.store.(entity.BulkStore).WriteRows(t.Context(), rows))
	l := startLockLoad(t, d.store)
	conn, err := d.admin.Conn(t.Context())
	must(t, err)
	defer conn.Close()
	<-time.After(time.Second)
	runStatements(t, conn, script)
	<-time.After(time.Second)
	l.stop()
	l.check(t, nil, time.Time{})
}
