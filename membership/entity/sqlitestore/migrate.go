package sqlitestore

import (
	"context"
	"embed"
	"io/fs"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

//go:embed migrations
var migrationFiles embed.FS

// Migrations returns the numbered SQL files that define the tables, given the store's Config.Table.
// [New] applies them by itself. A tool such as goose or golang-migrate may run them before or after that.
// Earlier releases can still use a migrated file.
func Migrations(table string) (fs.FS, error) {
	name, err := checkTable(table)
	if err != nil {
		return nil, err
	}
	return sqlbase.Migrations(migrationFiles, name), nil
}

// schemaStatements holds the SQL that examines the tables.
type schemaStatements struct {
	hasStatus, detect string
	checkColumns      []string
}

func newSchemaStatements(fill func(string) string, table string) schemaStatements {
	hasStatus := `SELECT EXISTS (SELECT 1 FROM pragma_table_info('` + table + `_queue') WHERE name = 'pos')`
	has := func(suffix string) string {
		return `EXISTS (SELECT 1 FROM sqlite_schema WHERE name = '` + table + suffix + `')`
	}
	return schemaStatements{
		hasStatus: hasStatus,
		detect:    hasStatus + `, ` + has("_queue_pos") + `, ` + has("_requests"),

		// These fail if another table has the name.
		checkColumns: []string{
			fill(`SELECT kind, key, version, deleted, state, meta FROM {table} LIMIT 0`),
			fill(`SELECT kind, {message} FROM {queue} LIMIT 0`),
			fill(`SELECT home, name, content, moved, expires, result FROM {requests} LIMIT 0`),
		},
	}
}

// migrate applies the missing migrations in one transaction.
func (s *Store) migrate(ctx context.Context, table string) error {
	return s.update(ctx, func(tx *transaction) error {
		hasStatus, err := tx.test(s.sql.hasStatus)
		if err != nil {
			return err
		}
		for _, file := range []string{sqlbase.TablesFile, sqlbase.StatusFile, sqlbase.IndexFile, sqlbase.RequestsFile} {
			// Some drivers prepare only the first statement of a script.
			statements := strings.Split(sqlbase.Migration(migrationFiles, file, table), ";")
			statements = statements[:len(statements)-1]
			if file == sqlbase.StatusFile { // unlike a script, New knows the columns, and need not rebuild the queue
				statements = slices.DeleteFunc(statements, func(s string) bool { return hasStatus || !strings.Contains(s, "ADD COLUMN") })
			}
			if err := tx.execAll(statements); err != nil {
				return err
			}
		}
		return tx.execAll(s.sql.checkColumns)
	})
}

func (s *Store) detect(ctx context.Context) (has sqlbase.Schema, err error) {
	err = s.row(ctx, s.sql.detect, nil, &has.Status, &has.Index, &has.Requests)
	return has, err
}
