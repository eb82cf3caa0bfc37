package pgstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// The tests that need a server are in integration/stores, so that this module requires no driver.

func TestNewValidatesTableName(t *testing.T) {
	longest := strings.Repeat("a", 63)
	for table, valid := range map[string]bool{
		"": true, "_a1": true, "app.states": true, longest + "." + longest: true,
		longest + "a": false, // the server would truncate it
		"States":      false, // the server would fold it in unquoted queries
		"1a":          false, "a.": false, ".a": false, "a.b.c": false, "a b": false, "a\n": false, `a"; --`: false,
	} {
		want := map[bool]string{true: "nil database", false: "invalid Config.Table"}[valid]
		if _, err := OpenStates(t.Context(), nil, Config{Table: table}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("table %q: got error %v, want %q", table, err, want)
		}
	}
}

func TestNewValidatesLimits(t *testing.T) {
	for c, want := range map[Config]string{
		{Table: "app." + strings.Repeat("a", 53)}: "nil database",
		{Table: strings.Repeat("a", 54)}:          "exceeds the limit of 53", // the server would truncate the queue's names
		{MaxConns: 2}:                             "nil database",
		{MaxConns: 1}:                             "invalid Config.MaxConns",
		{MaxConns: -1}:                            "invalid Config.MaxConns",
		{ConnectTimeout: -1}:                      "invalid Config.ConnectTimeout",
	} {
		if _, err := NewTx(t.Context(), nil, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got error %v, want %q", c, err, want)
		}
	}
}

func TestSwapDoesNotRepeatAWrite(t *testing.T) {
	for old := range uint64(2) {
		conn := new(lossyConn)
		db := sql.OpenDB(conn)
		defer db.Close()
		pool, locks := newPool(db, Config{MaxConns: 2}, new(atomic.Bool))
		_, err := newStore(pool, locks, table{}, (*statements).swap).Swap(t.Context(), "kind", "key", old, []byte("state"))
		if !errors.Is(err, driver.ErrBadConn) || errors.Is(err, entity.ErrConflict) || errors.Is(err, entity.ErrStore) || conn.writes != 1 {
			t.Errorf("version %d: got error %v after %d writes, want ErrBadConn after 1", old, err, conn.writes)
		}
	}
}

// A lossyConn answers pings, and reports a bad connection after each write.
type lossyConn struct {
	driver.Conn
	writes int
}

func (c *lossyConn) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (c *lossyConn) Driver() driver.Driver                        { return nil }
func (c *lossyConn) Close() error                                 { return nil }

func (c *lossyConn) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return driver.ResultNoRows, nil
}

func (c *lossyConn) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	c.writes++
	return nil, driver.ErrBadConn
}
