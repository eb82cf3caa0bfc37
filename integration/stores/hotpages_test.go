package stores_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// hotRows is the backlog of the key "hot" in checkPagesBesideBacklog.
const hotRows = 200_000

// A meteredStore bounds the pages that each search of the scheduler reads.
type meteredStore struct {
	fullStore
	t         *testing.T
	pagesRead func(func()) int

	mu       sync.RWMutex // the counters must see one operation at a time
	stopped  bool
	greatest map[string]int // pages, by operation
}

func (m *meteredStore) NativeStore() any { return m.fullStore }

func (m *meteredStore) AroundQueue(ctx context.Context, op string, run func(context.Context) (int, error)) (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped || op != "Scheduled" && op != "Ready" {
		return errorOf(run(ctx))
	}
	var rows int
	pages := m.pagesRead(func() { rows, err = run(ctx) })
	m.greatest[op] = max(m.greatest[op], pages)
	// Each of a host's arcs, about 110, costs a descent of the index. The backlog's entries fill 1,400 pages or more.
	if limit := 700 + 4*rows; pages > limit {
		m.t.Errorf("%s read %d pages for %d rows, want at most %d", op, pages, rows, limit)
	}
	return err
}

func (m *meteredStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.fullStore.Commit(ctx, c)
}

func (m *meteredStore) Upcoming(ctx context.Context, q entity.QueueQuery) ([]entity.QueueEntry, time.Time, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.fullStore.Upcoming(ctx, q)
}

// checkPagesBesideBacklog has three hosts deliver messages that were enqueued after the backlog of one key.
// The statement multiply makes hotRows copies of the queue's one message.
func checkPagesBesideBacklog(t *testing.T, store fullStore, db *sql.DB, multiply string, pagesRead func(func()) int) {
	const hosts, keys = 3, 30
	ctx := t.Context()
	must(t, doJob.Enqueue(ctx, store, "hot", struct{}{}))
	execute(t, db, multiply)
	m := &meteredStore{fullStore: store, t: t, pagesRead: pagesRead, greatest: make(map[string]int)}
	r := &backlogRun{t: t, open: func() entity.Store { return m }, cookie: transport.NewCookie()}
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.stopped = true
		t.Logf("the most pages of one search: %v", m.greatest)
		if m.greatest["Ready"] == 0 || m.greatest["Scheduled"] == 0 {
			t.Error("the hosts did not use the index on positions")
		}
	}()
	for range hosts {
		r.addHost()
	}
	for i := range keys {
		must(t, doJob.Enqueue(ctx, store, fmt.Sprint(i), struct{}{}))
	}
	for i := range keys {
		eventually(t, 2*time.Minute, func() error {
			done, err := jobsDone.Call(ctx, r.nodes[0], fmt.Sprint(i), struct{}{})
			return wantCount(done, 1, err)
		})
	}
	if runs := r.runs.Load(); runs > hotRows/4 {
		t.Errorf("the other keys have waited for %d messages of the backlog", runs)
	}
}

func TestSQLitePagesBesideABacklog(t *testing.T) {
	if !testenv.Long() {
		t.Skip("writes 200,000 rows; use -long")
	}
	store, db := openSQLite(t, newFile(t))
	checkPagesBesideBacklog(t, store, db, fmt.Sprintf(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO clusterluck_entities_queue (id, kind, key, method, body, created, due, pos)
		SELECT printf('%%032x', i), kind, key, method, body, created + i, due + i, pos FROM n, clusterluck_entities_queue`, hotRows),
		sqlitePages(t, db))
}
