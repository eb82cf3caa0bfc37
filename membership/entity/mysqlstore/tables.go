package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

//go:embed schema.sql
var schemaSQL string

//go:embed vschema.json
var vschemaJSON string

// VSchema returns the VSchema of a sharded Vitess keyspace that holds only the tables of a store, given
// its Config.Table. It keeps a state on one shard with its alarm, its document and its incoming messages.
func VSchema(table string) string {
	return strings.ReplaceAll(vschemaJSON, defaultTable, cmp.Or(table, defaultTable))
}

// A table describes one of the tables in schema.sql.
type table struct {
	name    string // a placeholder
	suffix  string // follows Config.Table
	home    string // the column that selects the shard
	columns string // those that an INSERT sets
	replace string // makes an INSERT replace the content of an existing row
}

var (
	statesTable = table{
		name: "{table}", home: "id", columns: `id, kind_id, kind, {key}, version, deleted, state, meta`,
		replace: replacing("version", "deleted", "state", "meta"),
	}
	queueTable = table{
		name: "{queue}", suffix: "_queue", home: "home", columns: `id, home, kind, {key}, alarm, method, size, body, attempts, created, due`,
		replace: replacing("created", "due", "attempts"),
	}
	docsTable = table{
		name: "{docs}", suffix: "_docs", home: "id", columns: `id, kind, {key}, raw_key, size, doc`,
		replace: replacing("size", "doc"),
	}
)

func replacing(columns ...string) string {
	var assignments []string
	for _, column := range columns {
		assignments = append(assignments, column+` = VALUES(`+column+`)`)
	}
	return ` ON DUPLICATE KEY UPDATE ` + strings.Join(assignments, ", ")
}

func kindID(kind string) []byte { return sqlbase.RowID(kind, "")[:16] }

func stateValues(id []byte, r *entity.StoredRecord) []any {
	var deleted any
	if !r.Deleted.IsZero() {
		deleted = r.Deleted.UnixMicro()
	}
	return []any{id, kindID(r.Kind), []byte(r.Kind), []byte(r.Key), int64(r.Version), deleted, blob(r.State), blob(r.Meta)}
}

func queueRef(m *entity.Message) ref {
	return ref{id: sqlbase.QueueID(m), home: string(sqlbase.RowID(m.Kind, m.Key))}
}

func queueValues(r ref, m *entity.Message, attempts int, created, due int64) []any {
	return []any{
		[]byte(r.id), []byte(r.home), []byte(m.Kind), []byte(m.Key), m.Method == "", []byte(m.Method), len(m.Body), blob(m.Body),
		attempts, created, due,
	}
}

// prepare creates tables unless they exist, and checks that the store can use them.
func (s *Store) prepare(ctx context.Context, tables ...table) error {
	for _, t := range tables {
		if err := s.create(ctx, t); err != nil {
			return fmt.Errorf("prepare table %s%s: %w", s.engine.config.Table, t.suffix, err)
		}
	}
	err := s.tryWrites(ctx, tables)
	switch {
	case err == nil, s.engine.config.AllowReadOnly && unwritable(err):
		return nil
	case number(err) == syntaxError:
		return fmt.Errorf("the server lacks SKIP LOCKED, which came with MySQL 8.0 and MariaDB 10.6: %w", err)
	case s.engine.vitess() && errors.As(err, new(commitError)):
		return fmt.Errorf("try a two-phase commit, which needs the durability policy semi_sync, and tablets that use --db-socket: %w", err)
	}
	return fmt.Errorf("try a transaction: %w", err)
}

func (s *Store) create(ctx context.Context, t table) error {
	db := s.shards.all()[0].db
	// CREATE TABLE IF NOT EXISTS needs the CREATE privilege even if the table exists.
	exists, err := s.exists(ctx, t)
	if err == nil && !exists {
		start := strings.Index(schemaSQL, "CREATE TABLE IF NOT EXISTS `"+defaultTable+t.suffix+"`")
		statement, _, _ := strings.Cut(schemaSQL[start:], ";")
		_, err = db.Exec(ctx, strings.Replace(statement, quote(defaultTable+t.suffix), s.engine.quoted(t.suffix), 1))
	}
	if err != nil {
		return err
	}
	return s.checkEngine(ctx, t)
}

// checkEngine fails if an existing table has no transactions.
func (s *Store) checkEngine(ctx context.Context, t table) error {
	name, err := s.storageEngine(ctx, s.shards.all()[0].db, t)
	if name != "" && name != "InnoDB" {
		return fmt.Errorf("its ENGINE is %s, want InnoDB: commits would not be atomic", name)
	}
	return err
}

// storageEngine returns the ENGINE of a table, or "" if the server does not report it.
func (s *Store) storageEngine(ctx context.Context, db *sqlbase.DB, t table) (string, error) {
	if !s.engine.vitess() { // some SQL modes omit the engine from the table's definition
		const statement = `SELECT COALESCE(engine, '') FROM information_schema.tables WHERE table_schema = ? AND table_name = ?`
		return sqlbase.QueryOne(ctx, db, sqlbase.ScanValue[string], statement, s.engine.database, s.engine.config.Table+t.suffix)
	}
	definition, err := sqlbase.QueryOne(ctx, db, func(rows *sql.Rows, definition *string) error {
		return rows.Scan(new(string), definition)
	}, s.engine.fill(`SHOW CREATE TABLE `+t.name))
	_, options, _ := strings.Cut(definition, "\n) ENGINE=")
	name, _, _ := strings.Cut(options, " ")
	return name, err
}

// exists reports whether every shard has a table. It fails if the table has other columns.
func (s *Store) exists(ctx context.Context, t table) (bool, error) {
	_, err := s.shards.askAll(ctx, reading(func(c conn) ([]struct{}, error) {
		return c.find(t, t.columns, []ref{c.shard.unusedRef()}, noLock, func(*sql.Rows, *struct{}) error { return nil })
	}))
	switch {
	case err != nil && s.engine.vitess() && strings.Contains(err.Error(), s.engine.config.Table+t.suffix+" not found"):
		return false, fmt.Errorf("add the tables of mysqlstore.VSchema to the VSchema of the keyspace %s: %w", s.engine.keyspace, err)
	case number(err) == noSuchTable:
		return false, nil
	}
	return err == nil, err
}

// tryWrites commits a transaction on all shards that leaves no row.
func (s *Store) tryWrites(ctx context.Context, tables []table) error {
	shards := s.shards.all()
	// The first shard of a two-phase commit is not prepared, so a second attempt starts with another.
	for first := range min(len(shards), 2) {
		order := slices.Concat(shards[first:], shards[:first])
		_, err := order[0].change(ctx, func(c conn) (struct{}, error) {
			for _, sh := range order {
				for _, t := range tables {
					if err := c.tryWrite(t, sh.unusedRef()); err != nil {
						return struct{}{}, err
					}
				}
			}
			return struct{}{}, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// tryWrite inserts, locks and deletes a row. It inserts no document, which the application's triggers would see.
func (c conn) tryWrite(t table, r ref) error {
	var rows [][]any
	switch t {
	case statesTable:
		rows = append(rows, stateValues([]byte(r.id), &entity.StoredRecord{Kind: sqlbase.IDKind}))
	case queueTable:
		rows = append(rows, queueValues(r, &entity.Message{Kind: sqlbase.IDKind}, 0, 0, 0))
	}
	if err := c.insert(t, rows, t.replace); err != nil {
		return err
	}
	if _, err := c.findMap[int](t, `size`, []ref{r}, skipLocked); err != nil {
		return err
	}
	_, err := c.remove(t, []ref{r})
	return err
}
