package mysqlstore

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// sealPatience limits the check for a seal on Vitess, whose record may be on a shard that is silent.
const sealPatience = time.Second

// A statement of EnqueueMany takes no further message once it has enqueueRows, or statementBytes. A prepared
// statement has at most 65,535 arguments.
const enqueueRows = 1000

// NewEnqueuer returns the part of a [Store] that enqueues, for a process that hosts no kind. It creates
// nothing, and its user needs only INSERT on the queue, and SELECT on the table of states.
//
// The error wraps [entity.ErrStore] as that of [New] does, and also while the tables do not exist.
func NewEnqueuer(ctx context.Context, db *sql.DB, c Config) (entity.TxEnqueuer, error) {
	s, err := connect(ctx, db, c)
	if err != nil {
		return nil, startError(err)
	}
	if err := s.prepareEnqueuer(ctx); err != nil {
		return nil, startError(fmt.Errorf("check table %s: %w", s.engine.config.Table, err))
	}
	return sqlbase.OnlyEnqueuer(s), nil
}

func (s *Store) prepareEnqueuer(ctx context.Context) error {
	_, err := s.FetchVersion(ctx, sqlbase.IDKind, sqlbase.IDKey)
	if number(err) == noSuchTable {
		return sqlbase.Unavailable(errors.New("no host or migration has created it"))
	}
	if err != nil {
		return err
	}
	s.schema, err = sqlbase.WatchSchema(ctx, s.detect)
	return err
}

// InTx implements [entity.TxEnqueuer]. The user of tx needs the privileges of [NewEnqueuer]. Until the first host
// has started, the Enqueuer also uses a second connection for a moment, if one is free.
//
// On Vitess it sets the transaction_mode of the connection to TWOPC, so that the message commits atomically
// with rows on other shards. That must outlast the call. It always uses a second connection there.
func (s *Store) InTx(tx entity.Execer) entity.Enqueuer { return s.in(tx).RequireTx(tx) }

// In is like [Store.InTx], but accepts any Execer, such as an sql.Conn on which BEGIN has run. Given a pool,
// it writes outside every transaction.
func (s *Store) In(tx entity.Execer) entity.Enqueuer { return s.in(tx) }

// Enqueue implements [entity.Enqueuer], with a transaction of its own.
func (s *Store) Enqueue(ctx context.Context, m entity.Message) error {
	return s.enqueuer().Enqueue(ctx, m)
}

// EnqueueMany implements [entity.BulkEnqueuer], with a transaction of its own.
func (s *Store) EnqueueMany(ctx context.Context, messages []entity.Message) error {
	return s.enqueuer().EnqueueMany(ctx, messages)
}

func (s *Store) enqueuer() sqlbase.Enqueuer {
	return sqlbase.Enqueuer{Package: "mysqlstore", Schema: s.schema, Hosts: s.native, Watch: s.hosts, Write: s.writeMessages}
}

func (s *Store) in(tx entity.Execer) sqlbase.Enqueuer {
	return s.enqueuer().Through(tx, func(ctx context.Context, messages []entity.Message) ([]sqlbase.Insert, error) {
		guarded, err := s.prepareTx(ctx, tx)
		if err != nil {
			return nil, err
		}
		inserts := s.inserts(messages, guarded)
		for i := range inserts {
			inserts[i].Text = s.engine.fill(inserts[i].Text)
		}
		return inserts, nil
	})
}

// prepareTx readies a transaction of the application, and reports whether it should check for a seal.
func (s *Store) prepareTx(ctx context.Context, tx entity.Execer) (guarded bool, _ error) {
	if !s.engine.vitess() {
		// Above READ COMMITTED, the check locks the gap around a missing record. While the application's
		// transactions overlapped, the first host could not create the record, and so could not start.
		return !s.lacksID(ctx), nil
	}
	// Reading the seal in tx would make its shard a part of every transaction.
	if s.closed(ctx) {
		return false, sqlbase.ErrClosed
	}
	_, err := tx.ExecContext(ctx, twoPhase)
	return false, err
}

// lacksID reports whether the record of the store's ID, which also holds a seal, is known to be missing.
func (s *Store) lacksID(ctx context.Context) bool {
	if s.identified.Load() {
		return false
	}
	// The caller's transaction may hold the last connection.
	if pool := s.engine.db.Stats(); pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.shards.all()[0].db.StatementLimit())
	defer cancel()
	version, err := s.FetchVersion(ctx, sqlbase.IDKind, sqlbase.IDKey)
	if version > 0 {
		s.identified.Store(true)
	}
	return err == nil && version == 0
}

func (s *Store) writeMessages(ctx context.Context, messages []entity.Message) (err error) {
	var sh *shard // any of the receivers' shards supplies the connection, but none may be down
	for _, m := range messages {
		if sh, err = s.shards.route(m.Kind, m.Key); err != nil {
			return err
		}
	}
	if s.engine.vitess() && s.closed(ctx) {
		return sqlbase.ErrClosed
	}
	inserts := s.inserts(messages, !s.engine.vitess())
	_, err = sh.change(ctx, func(c conn) (struct{}, error) { return struct{}{}, sqlbase.RunInserts(inserts, c.exec) })
	return err
}

// inserts returns statements with placeholders. If guarded is set, the first checks for a seal.
func (s *Store) inserts(messages []entity.Message, guarded bool) (inserts []sqlbase.Insert) {
	columns, values := queueTable.columns, `?, ?, ?, ?, ?, ?, ?, ?, ?, GREATEST({now}, ?), GREATEST({now}, ?)`
	withPos := s.schema.Current().Status
	if withPos {
		columns, values = columns+`, pos`, values+`, ?`
	}
	add := func(source string, messages []entity.Message) {
		inserts = append(inserts, sqlbase.Insert{Text: `INSERT INTO {queue} (` + columns + `) ` + source, Args: messageArgs(messages, withPos)})
	}
	if guarded {
		// The lock makes a seal wait for the transaction, at any isolation level.
		add(`SELECT `+values+` FROM DUAL WHERE NOT EXISTS (`+closedQuery()+` LOCK IN SHARE MODE)`, messages[:1])
		messages = messages[1:]
	}
	for _, chunk := range sqlbase.Chunks(messages, enqueueRows, statementBytes, sqlbase.MessageSize) {
		add(`VALUES `+strings.Repeat(`,(`+values+`)`, len(chunk))[1:], chunk)
	}
	return inserts
}

func messageArgs(messages []entity.Message, withPos bool) (args []any) {
	for _, m := range messages {
		m.Body = bytes.Clone(m.Body) // a statement may outlive its caller
		at := sqlbase.NotBefore(&m)
		args = append(args, queueValues(queueRef(&m), &m, 0, at, at)...)
		if withPos {
			args = append(args, sqlbase.EnqueuedPos(&m))
		}
	}
	return args
}

// closedQuery returns a query that has a row if [sqlbase.ErrClosed] applies.
func closedQuery() string {
	literal := func(content string) string { return fmt.Sprintf("x'%x'", content) }
	return `SELECT 1 FROM {table} WHERE id = ` + literal(string(sqlbase.RowID(sqlbase.IDKind, sqlbase.IDKey))) + ` AND ` + sqlbase.ClosedCondition(literal)
}

// closed reports whether [sqlbase.ErrClosed] is known to apply. Like a host, the sender continues if it
// cannot find out, or all shards would depend on one.
func (s *Store) closed(ctx context.Context) bool {
	sh, err := s.shards.route(sqlbase.IDKind, sqlbase.IDKey)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, sealPatience)
	defer cancel()
	rows, _ := sqlbase.QueryAll(ctx, sh.db, sqlbase.ScanValue[int], s.engine.fill(closedQuery()))
	return len(rows) > 0
}
