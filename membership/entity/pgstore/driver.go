package pgstore

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// The package imports no driver, so this file recognizes their peculiarities by reflection and by text.

func isPgx(db *sql.DB) bool { return fmt.Sprintf("%T", db.Driver()) == "*stdlib.Driver" }

// usesPgxpool reports whether db comes from stdlib.OpenDBFromPool. After a false negative, the store
// only takes longer to replace silent connections.
func usesPgxpool(db *sql.DB) bool {
	pool := field(field(reflect.ValueOf(db), "connector"), "pool")
	return isPgx(db) && pool.Kind() == reflect.Pointer && !pool.IsNil()
}

// field returns a field of the struct that v holds or points to, or the zero Value.
func field(v reflect.Value, name string) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return v.FieldByName(name)
}

// discard closes a connection for good. Closing a connection of pgx only returns it to its pgxpool,
// if it has one, unless the pgx.Conn inside is closed first.
func discard(conn *sql.Conn) {
	conn.Raw(func(driverConn any) error {
		inner := reflect.ValueOf(driverConn).MethodByName("Conn")
		if !inner.IsValid() || inner.Type().NumIn() != 0 || inner.Type().NumOut() != 1 {
			return nil
		}
		if c, ok := inner.Call(nil)[0].Interface().(interface{ Close(context.Context) error }); ok {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			c.Close(ctx) // closes the socket even after an error
		}
		return nil
	})
	sqlbase.Discard(conn)
}

// unsent reports whether lib/pq has refused a statement, because the previous one never ended. That
// happens if a proxy sends an error and closes the connection, which the driver does not notice.
func unsent(err error) bool {
	return err != nil && sqlState(err) == "" && strings.Contains(err.Error(), "pq: there is already a query being processed")
}

// closedByPgx reports whether pgx has found a connection broken, and hides the cause.
func closedByPgx(err error) bool { return strings.HasSuffix(err.Error(), "conn closed") }
