package entity

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

// A baseline is the way in which a program would do a scenario's work without entities. It also
// selects that work, because both sides must do the same.
type baseline int

const (
	noBaseline      baseline = iota
	plainUpdate              // the database increments the count
	rewritingUpdate          // it also replaces the rest of the state, as a commit does
	readModifyWrite          // the program reads the state, changes it and writes it back
	plainSelect              // compared with views
	stateSelect              // compared with Kind.Get
	pageSelect               // compared with concurrent calls of Kind.Get
	outbox                   // compared with increments that send a message
	francis
	noDocument // the same methods, of a kind without Kind.Document
)

// startBaseline starts the variants of the scenario's baseline. A row uses the best of them.
func (s *setup) startBaseline() ([]*counter, error) {
	var variants []sqlVariant
	switch s.baseline {
	case francis:
		c, err := s.startFrancis()
		return []*counter{c}, err
	case noDocument:
		c, _, err := s.entities(true, withoutDocument)
		if err != nil {
			return nil, err
		}
		c.name = "without a document"
		return []*counter{c}, nil
	case plainUpdate:
		variants = []sqlVariant{{"SQL", s.usePlainUpdate}}
		if s.mysql {
			variants[0].use = s.useMySQLUpdate
		}
	case rewritingUpdate:
		variants = []sqlVariant{{"rewriting UPDATE", s.useRewritingUpdate}}
	case readModifyWrite:
		variants = []sqlVariant{{"row lock", s.useRowLock}, {"compare-and-swap", s.useCompareAndSwap}}
	case plainSelect:
		variants = []sqlVariant{{"SELECT", s.usePlainSelect}}
	case stateSelect:
		variants = []sqlVariant{{"SELECT", s.useStateSelect}}
	case pageSelect:
		variants = []sqlVariant{{"SELECT with ANY", s.usePageSelect}}
	case outbox:
		variants = []sqlVariant{{"outbox", s.useOutbox}}
	}
	pools := []int{8, 64}
	if s.sqlite {
		pools = []int{1} // more would only contend for the write lock
	}
	var all []*counter
	for _, v := range variants {
		for _, conns := range pools {
			t, err := s.createTable(s.table(fmt.Sprint("plain", len(all))), conns)
			if err != nil {
				return nil, err
			}
			c := &counter{name: fmt.Sprintf("%s, pool of %d", v.name, conns), preloaded: true}
			if v.use(c, t); t.err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, t.err)
			}
			all = append(all, c)
		}
	}
	return all, nil
}

// A sqlVariant is one hand-written program. Its use function sets the operations of a counter.
// They ignore their context, because one that can end would cost database/sql a goroutine.
type sqlVariant struct {
	name string
	use  func(*counter, *sqlTable)
}

// A sqlTable holds a row for each key. After an error, exec and prepare do nothing.
type sqlTable struct {
	db   *sql.DB
	name string
	err  error
}

// createTable creates and fills a table, with a pool of its own.
func (s *setup) createTable(name string, conns int) (*sqlTable, error) {
	db, err := s.open(conns)
	if err != nil {
		return nil, err
	}
	t := &sqlTable{db: db, name: name}
	if s.mysql {
		s.fillMySQL(t)
		return t, t.err
	}
	t.exec(`CREATE TABLE $table (id integer PRIMARY KEY, n bigint NOT NULL, padding bytea)`)
	t.exec(`WITH RECURSIVE ids (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids WHERE id + 1 < $1)
		INSERT INTO $table SELECT id, 0, $2 FROM ids`, len(s.keys), s.padding)
	return t, t.err
}

// exec executes a statement in which $table stands for the table's name.
func (t *sqlTable) exec(statement string, args ...any) {
	if t.err == nil {
		_, t.err = t.db.Exec(t.expand(statement), args...)
	}
}

// prepare prepares such a statement.
func (t *sqlTable) prepare(statement string) (stmt *sql.Stmt) {
	if t.err == nil {
		stmt, t.err = t.db.Prepare(t.expand(statement))
	}
	return stmt
}

func (t *sqlTable) expand(statement string) string {
	return strings.ReplaceAll(statement, "$table", t.name)
}

// queryCount executes a statement that returns one number.
func queryCount(stmt *sql.Stmt, args ...any) (n int, err error) {
	err = stmt.QueryRow(args...).Scan(&n)
	return n, err
}

func (s *setup) usePlainUpdate(c *counter, t *sqlTable) {
	update := t.prepare(`UPDATE $table SET n = n + 1 WHERE id = $1 RETURNING n`)
	c.add = func(_ context.Context, _, key int) (int, error) { return queryCount(update, key) }
}

// useRewritingUpdate writes the whole state. A plain UPDATE leaves a large value where it is,
// outside the row, and so logs only a few hundred bytes.
func (s *setup) useRewritingUpdate(c *counter, t *sqlTable) {
	update := t.prepare(`UPDATE $table SET n = n + 1, padding = $2 WHERE id = $1 RETURNING n`)
	c.add = func(_ context.Context, _, key int) (int, error) { return queryCount(update, key, s.padding) }
}

func (s *setup) usePlainSelect(c *counter, t *sqlTable) {
	query := t.prepare(`SELECT n FROM $table WHERE id = $1`)
	c.read = func(_ context.Context, _, key int) (int, error) { return queryCount(query, key) }
}

// useRowLock reads and writes in a transaction, which takes four round trips.
func (s *setup) useRowLock(c *counter, t *sqlTable) {
	read := t.prepare(`SELECT n, padding FROM $table WHERE id = $1 FOR UPDATE`)
	write := t.prepare(`UPDATE $table SET n = $2, padding = $3 WHERE id = $1`)
	c.add = func(_ context.Context, _, key int) (int, error) {
		tx, err := t.db.Begin()
		if err != nil {
			return 0, err
		}
		defer tx.Rollback()
		var st state
		if err := tx.Stmt(read).QueryRow(key).Scan(&st.Calls, &st.Data); err != nil {
			return 0, err
		}
		st.Calls++
		if _, err := tx.Stmt(write).Exec(key, st.Calls, st.Data); err != nil {
			return 0, err
		}
		return st.Calls, tx.Commit()
	}
}

// useCompareAndSwap takes two round trips, and repeats them after a conflict. The count serves
// as the row's version.
func (s *setup) useCompareAndSwap(c *counter, t *sqlTable) {
	read := t.prepare(`SELECT n, padding FROM $table WHERE id = $1`)
	swap := t.prepare(`UPDATE $table SET n = $3, padding = $4 WHERE id = $1 AND n = $2 RETURNING n`)
	c.add = func(_ context.Context, _, key int) (int, error) {
		for {
			var st state
			if err := read.QueryRow(key).Scan(&st.Calls, &st.Data); err != nil {
				return 0, err
			}
			n, err := queryCount(swap, key, st.Calls, st.Calls+1, st.Data)
			if !errors.Is(err, sql.ErrNoRows) {
				return n, err
			}
		}
	}
}

// useOutbox inserts a message in the statement that increments its sender. One worker deletes
// messages in batches, in the statement that applies them to their receivers.
func (s *setup) useOutbox(c *counter, t *sqlTable) {
	t.exec(`ALTER TABLE $table ADD received bigint NOT NULL DEFAULT 0`)
	t.exec(`ANALYZE $table`)
	t.exec(`CREATE TABLE $table_outbox (id bigserial PRIMARY KEY, receiver integer NOT NULL)`)
	send := t.prepare(`WITH sent AS (INSERT INTO $table_outbox (receiver) VALUES ($2))
		UPDATE $table SET n = n + 1 WHERE id = $1 RETURNING n`)
	deliver := t.prepare(`WITH due AS (
			DELETE FROM $table_outbox WHERE id = ANY (ARRAY(SELECT id FROM $table_outbox ORDER BY id LIMIT 100)) RETURNING receiver
		), applied AS (
			UPDATE $table SET received = received + (SELECT count(*) FROM due WHERE receiver = $table.id)
			WHERE id = ANY (ARRAY(SELECT receiver FROM due))
		)
		SELECT count(*) FROM due`)
	if t.err != nil {
		return
	}
	w := &outboxWorker{deliver: deliver, wake: make(chan struct{}, 1)}
	ctx, cancel := context.WithCancelCause(context.Background())
	s.atClose(func() { cancel(nil) })
	go func() { cancel(w.run(ctx)) }()
	c.add = func(_ context.Context, _, key int) (int, error) {
		n, err := queryCount(send, key, s.receiverOf(key))
		if err == nil {
			w.noteSent()
		}
		return n, err
	}
	c.finish = func(sample context.Context) error {
		for w.pending.Load() != 0 {
			if err := errors.Join(context.Cause(ctx), sample.Err()); err != nil {
				return fmt.Errorf("%s: %d messages are undelivered: %w", c.name, w.pending.Load(), err)
			}
			time.Sleep(time.Millisecond)
		}
		return nil
	}
}

// An outboxWorker delivers the messages of an outbox. Senders wake it, so it does not poll.
type outboxWorker struct {
	deliver *sql.Stmt
	wake    chan struct{}
	pending atomic.Int64 // messages sent minus messages delivered
}

// noteSent records that a message was committed.
func (w *outboxWorker) noteSent() {
	w.pending.Add(1)
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run delivers messages until ctx ends or a statement fails.
func (w *outboxWorker) run(ctx context.Context) error {
	for {
		for w.pending.Load() > 0 {
			n, err := queryCount(w.deliver)
			if err != nil {
				return err
			}
			w.pending.Add(-int64(n))
		}
		select {
		case <-w.wake:
		case <-ctx.Done():
			return nil
		}
	}
}
