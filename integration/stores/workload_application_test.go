package stores_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// This file adds an application to the workload with methods. It runs outside the hosts, so it survives
// their kills. It repeats transfers with request IDs, enqueues others in its transactions, and reads documents.

// startApplication starts the application's clients. The function stop waits for their last transfers.
func (w *workload) startApplication(ctx context.Context) (stop func()) {
	if w.orders == nil {
		w.orders = &memoryOrders{queue: w.store.(fullStore)}
	}
	running, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	for i, send := range []func(context.Context, *rand.Rand){w.repeater(), w.repeater(), w.enqueueTransfer, w.enqueueTransfer} {
		r := rand.New(rand.NewPCG(^w.seed, uint64(i)))
		clients.Go(func() {
			for pause(running, time.Duration(r.IntN(500))*time.Millisecond) {
				send(ctx, r)
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// busyAccount gets enough request IDs to move them to their table.
const busyAccount = "account0"

// repeater returns a client that sends new requests, and also repeats its earlier ones.
func (w *workload) repeater() func(context.Context, *rand.Rand) {
	var committed []transfer // from busyAccount
	return func(ctx context.Context, r *rand.Rand) {
		if len(committed) > 0 && r.IntN(3) == 0 {
			w.repeatTransfer(ctx, r, busyAccount, committed[r.IntN(len(committed))])
			return
		}
		from, t := w.newTransfer(r)
		if r.IntN(2) == 0 {
			from, t.Amount = busyAccount, 1
		}
		result := w.repeatTransfer(ctx, r, from, t)
		w.ledger.settle(t.ID, result)
		if result == answered && from == busyAccount {
			committed = append(committed, t)
		}
	}
}

// repeatTransfer sends one request through every node, at times that may overlap.
func (w *workload) repeatTransfer(ctx context.Context, r *rand.Rand, from string, t transfer) outcome {
	outcomes := make([]outcome, hosts)
	var calls sync.WaitGroup
	for i := range hosts {
		delay := time.Duration(r.IntN(2)*r.IntN(1000)) * time.Millisecond
		calls.Go(func() {
			pause(ctx, delay)
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			node, _ := w.nodes.Load(fmt.Sprint("n", i+1))
			position, err := debit.CallWithID(ctx, node.(*membership.Cluster), from, fmt.Sprint(t.ID), t)
			outcomes[i], _ = methodOutcome(err)
			if err == nil {
				w.ledger.addReply(debitReply{from, position, t.ID})
			}
		})
	}
	calls.Wait()

	result := noEffect
	for _, o := range outcomes {
		switch {
		case result == answered && o == answered:
			w.counts.add("repeated-replies", 1)
		case result != answered && o != noEffect:
			result = o
		}
	}
	return result
}

// enqueueTransfer sends one or several transfers in a transaction. The audit takes their outcome from the application's table.
func (w *workload) enqueueTransfer(_ context.Context, r *rand.Rand) {
	o := placedOrder{commits: r.IntN(3) > 0}
	var items []entity.EnqueueItem[transfer]
	for range max(1, r.IntN(6)-1) {
		from, t := w.newTransfer(r)
		t.Amount = 1 // a refused message would be repeated forever
		t.Delay = 0
		item := entity.EnqueueItem[transfer]{Key: from, Request: t}
		if r.IntN(2) == 0 {
			item.ID = fmt.Sprint(t.ID)
			item.Key = []string{from, busyAccount}[r.IntN(2)]
			items = append(items, item)
			w.counts.add("repeated-enqueues", 1)
		}
		if r.IntN(2) == 0 {
			item.At = time.Now().Add(time.Duration(r.IntN(10)) * time.Second)
		}
		items = append(items, item)
		o.ids = append(o.ids, t.ID)
	}
	if r.IntN(8) == 0 {
		o.open = time.Duration(1+r.IntN(14)) * time.Second // long enough to span a fault
		w.counts.add("open-transactions", 1)
	}
	if !o.commits {
		w.counts.add("rolled-back-transactions", 1)
	}
	o.enqueue = func(ctx context.Context, q entity.Enqueuer) error {
		if len(items) == 1 {
			return debit.EnqueueAt(ctx, q, items[0].Key, items[0].Request, items[0].At)
		}
		w.counts.add("bulk-enqueues", 1)
		return debit.EnqueueMany(ctx, q, items)
	}
	if err := w.orders.place(o); err != nil {
		w.counts.add("failed-transactions", 1)
	}
	for _, id := range o.ids {
		w.ledger.settle(id, noEffect)
	}
}

// A placedOrder is one transaction of the application, which inserts a row for each message that it enqueues.
type placedOrder struct {
	ids     []int
	enqueue func(context.Context, entity.Enqueuer) error
	open    time.Duration // between the message and the end of the transaction
	commits bool
}

// An orderTable is the application's own table.
type orderTable interface {
	place(placedOrder) error
	committed() (ids []int, err error)
}

// memoryOrders stands in for the transactions that a store in memory lacks.
type memoryOrders struct {
	queue entity.Enqueuer

	mu  sync.Mutex
	ids []int
}

func (m *memoryOrders) place(o placedOrder) error {
	pause(context.Background(), o.open)
	if !o.commits {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ids = append(m.ids, o.ids...)
	return o.enqueue(context.Background(), m.queue)
}

func (m *memoryOrders) committed() ([]int, error) { return m.ids, nil }

// sqlOrders is a table in the store's database.
type sqlOrders struct {
	outside *outside
	db      *sql.DB
	table   string

	// oneWriter is set for SQLite. The fake clock stands still while a commit waits for a transaction, so
	// that can stay open only on the real clock, for a thousandth of the time.
	oneWriter bool
}

func newSQLOrders(t *testing.T, o *outside, db *sql.DB, table string) *sqlOrders {
	_, err := db.Exec("CREATE TABLE " + table + " (id integer)")
	must(t, err)
	return &sqlOrders{outside: o, db: db, table: table}
}

func (s *sqlOrders) place(o placedOrder) (err error) {
	// The commit of an sql.Tx has no deadline, and would wait forever for a lost standby.
	var conn *sql.Conn
	s.outside.do(func(ctx context.Context) {
		conn, err = s.db.Conn(ctx)
		if err != nil {
			return
		}
		err = s.begin(ctx, conn, o)
		if s.oneWriter {
			pause(ctx, o.open/1000)
			err = endOrder(ctx, conn, o, err)
		}
	})
	if conn != nil && !s.oneWriter {
		pause(context.Background(), o.open)
		s.outside.do(func(ctx context.Context) { err = endOrder(ctx, conn, o, err) })
	}
	return err
}

func (s *sqlOrders) begin(ctx context.Context, conn *sql.Conn, o placedOrder) error {
	begin := "BEGIN"
	if s.oneWriter {
		begin = "PRAGMA busy_timeout = 10000; BEGIN IMMEDIATE"
	}
	statements := []string{begin}
	for _, id := range o.ids {
		statements = append(statements, fmt.Sprintf("INSERT INTO %s VALUES (%d)", s.table, id))
	}
	for _, statement := range statements {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	type sqlStore interface {
		In(entity.Execer) entity.Enqueuer
	}
	return o.enqueue(ctx, s.outside.store.(sqlStore).In(conn))
}

// endOrder ends a transaction whose statements have returned err, and releases its connection.
func endOrder(ctx context.Context, conn *sql.Conn, o placedOrder, err error) error {
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	statement := "ROLLBACK"
	if o.commits && err == nil {
		statement = "COMMIT"
	}
	_, endErr := conn.ExecContext(ctx, statement)
	if endErr != nil { // the transaction may still be open
		conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	return errors.Join(err, endErr)
}

func (s *sqlOrders) committed() ([]int, error) {
	return callOutside(s.outside, func(ctx context.Context, _ fullStore) (ids []int, _ error) {
		s.db.SetMaxIdleConns(0) // an idle connection may be from before a crash
		rows, err := s.db.QueryContext(ctx, "SELECT id FROM "+s.table)
		if err != nil {
			return nil, err
		}
		defer rows.Close()
		for rows.Next() {
			var id int
			if err := rows.Scan(&id); err != nil {
				return nil, err
			}
			ids = append(ids, id)
		}
		return ids, rows.Err()
	})
}

// An accountSummary is the document of an account. Some updates leave it unchanged, and some return to an
// earlier one.
type accountSummary struct {
	Length, Hundreds, Held int
}

func summarize(a *account) any {
	return accountSummary{Length: len(a.List) / 8, Hundreds: a.Balance / 100, Held: a.Held.ID}
}

var errDocuments = errors.New("the documents differ from those of the states")

// auditDocuments compares the stored documents with those of the accounts.
func (w *workload) auditDocuments(ctx context.Context, accounts map[string]account) error {
	documents, err := scanAll(ctx, w.store.(fullStore).ScanDocuments)
	if err != nil {
		return err
	}
	got, want := make(map[string]any), make(map[string]any)
	for _, d := range documents {
		var s accountSummary
		if err := json.Unmarshal(d.JSON, &s); err != nil {
			return err
		}
		got[d.Key] = s
	}
	for key, a := range accounts {
		want[key] = summarize(&a)
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("%w: got %v, want %v", errDocuments, got, want)
	}
	return nil
}
