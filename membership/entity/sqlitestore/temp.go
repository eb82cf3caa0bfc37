package sqlitestore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// useMemoryTemp keeps a connection's intermediate results in memory. SQLite otherwise moves large ones
// to a temporary directory, and a container may have none that is writable.
//
// The application shares the connection, so the caller must call restore, outside a transaction. It is never nil.
func useMemoryTemp(conn *sql.Conn) (restore func(), _ error) {
	const memory = 2
	ctx, nothing := context.Background(), func() {}
	var previous int
	if err := conn.QueryRowContext(ctx, `PRAGMA temp_store`).Scan(&previous); err != nil || previous == memory {
		return nothing, err
	}
	// Any change of the setting would drop them.
	if found, err := hasTempObjects(conn); err != nil || found {
		return nothing, err
	}
	if _, err := conn.ExecContext(ctx, `PRAGMA temp_store = MEMORY`); err != nil {
		return nothing, err
	}
	return func() {
		if _, err := conn.ExecContext(ctx, fmt.Sprint(`PRAGMA temp_store = `, previous)); err != nil {
			sqlbase.Discard(conn)
		}
	}, nil
}

// hasTempObjects reports whether a connection has temporary tables, views or triggers.
func hasTempObjects(conn *sql.Conn) (found bool, _ error) {
	ctx := context.Background()
	// The last query would open the temporary database, and closing that makes SQLite parse every schema again.
	scan := func(rows *sql.Rows, name *string) error { return rows.Scan(new(int), name, new(any)) }
	names, err := sqlbase.Query(ctx, conn, scan, `PRAGMA database_list`)
	if err != nil || !slices.Contains(names, "temp") {
		return false, err
	}
	err = conn.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM sqlite_temp_master)`).Scan(&found)
	return found, err
}
