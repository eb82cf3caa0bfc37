package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// An engine describes the database of a store. It is immutable.
type engine struct {
	dialect
	db       *sql.DB
	config   Config
	database string              // the one that the data source name selects
	keyspace string              // empty unless the engine is Vitess
	fill     func(string) string // expands the placeholders of a statement
}

// A dialect holds the SQL in which a single server and Vitess differ.
type dialect struct {
	// begin returns the statements that start a transaction, which may be idle for the given time.
	begin func(idle time.Duration) []string

	// restore undoes the settings of begin, because the application shares the connections.
	restore []string

	// read replaces the keyword SELECT.
	read string

	// bound limits the time for which a statement outside a transaction waits for locks.
	bound func(statement string) string

	// replica is true on a server that takes no writes. Its privileged users could write nevertheless.
	replica string

	// lookup follows FROM in a query for states, and precedes its condition.
	lookup string

	// delete is the format of a DELETE up to its condition, given the table with and without its database.
	// A scan of a small table would wait for the locks of other rows, so it must use the primary key.
	delete string

	// loneWrites reports that a write outside a transaction is sent at most once.
	loneWrites bool
}

// replicaCondition allows for the versions of MariaDB in which read_only is a string. Some managed
// replicas set only innodb_read_only.
const replicaCondition = `(CONCAT(@@global.read_only) NOT IN ('0', 'OFF') OR @@global.innodb_read_only)`

// unguarded precedes a statement with the syntax for several tables, which MariaDB mistakes for a change of all rows.
const unguarded = `/*M! SET STATEMENT sql_safe_updates = 0 FOR */ `

// serverDialect returns the dialect of a single MySQL or MariaDB server.
func serverDialect(s settings) dialect {
	isolation := "transaction_isolation"
	if s[isolation] == "" {
		isolation = "tx_isolation" // the variable's name in MariaDB before 11.1
	}

	// A transaction changes four session variables. The application shares the connection, and may have its own values
	// in them. Three lists of assignments preserve those values: save copies them to user variables, restore copies them
	// back, and forget clears the user variables.
	var save, restore, forget string
	for _, name := range []string{isolation, "wait_timeout", "innodb_lock_wait_timeout", "lock_wait_timeout"} {
		save += fmt.Sprintf(`@clusterluck_%[1]s = @@session.%[1]s, `, name)
		restore += fmt.Sprintf(`%[1]s = @clusterluck_%[1]s, `, name)
		forget += fmt.Sprintf(`, @clusterluck_%s = NULL`, name)
	}

	// Turning autocommit off starts the transaction, so no separate BEGIN is needed. The %d is the time in seconds after
	// which the server closes an idle connection. That frees the locks of a host that is paused or cut off before its
	// COMMIT.
	begin := `SET ` + save + `SESSION ` + isolation + ` = 'READ-COMMITTED', wait_timeout = %d, ` + lockTimeouts + `, autocommit = 0`

	bound := boundMySQL
	if strings.Contains(s["version"], "MARIADB") {
		bound = boundMariaDB
	}
	return dialect{
		begin:   func(idle time.Duration) []string { return []string{fmt.Sprintf(begin, int(idle.Seconds()))} },
		restore: []string{`SET SESSION ` + restore + `autocommit = 1` + forget},
		bound:   bound,
		read:    `SELECT `,
		replica: replicaCondition,
		// The outer join yields a row even if no key is found, so the query can still report a replica. Otherwise a key
		// that a replica has not received yet would look absent.
		lookup:     `(SELECT 1) AS one LEFT JOIN {table} FORCE INDEX (PRIMARY) ON`,
		delete:     unguarded + `DELETE %[1]s FROM %[1]s FORCE INDEX (PRIMARY)`,
		loneWrites: true,
	}
}

// lockTimeouts sets [sqlbase.LockWait] for rows and for tables.
const lockTimeouts = `innodb_lock_wait_timeout = 1, lock_wait_timeout = 1`

// boundMySQL adds a hint after the first keyword. No hint limits the wait for a row.
func boundMySQL(statement string) string {
	return strings.Replace(statement, " ", ` /*+ SET_VAR(lock_wait_timeout = 1) */ `, 1)
}

// boundMariaDB includes the setting of unguarded, since a statement takes only one such prefix.
func boundMariaDB(statement string) string {
	return `SET STATEMENT sql_safe_updates = 0, ` + lockTimeouts + ` FOR ` + statement
}

// twoPhase replaces the default of Vitess, which commits on one shard after the other.
const twoPhase = `SET transaction_mode = 'TWOPC'`

// vitessDialect takes the transaction_mode of the application.
func vitessDialect(mode string) dialect {
	return dialect{
		// Setting the isolation level would ask an arbitrary shard. The tablets end idle transactions.
		begin:   func(time.Duration) []string { return []string{twoPhase, `BEGIN`} },
		restore: []string{`SET transaction_mode = '` + mode + `'`},
		// The tablets limit the sessions of their servers, and the duration of statements.
		bound: func(statement string) string { return statement },
		// By default, equal reads share one result, which may precede an acknowledged write.
		read:    `SELECT /*vt+ CONSOLIDATOR=disabled */ `,
		replica: `0`, // the gateway finds the primaries
		lookup:  `{table} FORCE INDEX (PRIMARY) WHERE`,
		delete:  `DELETE /*+ INDEX(%[2]s PRIMARY) */ FROM %[1]s`,
		// In a failover the gateway can repeat such a write, which would then look like a conflict.
		loneWrites: false,
	}
}

// examine finds out whether db is a single server or Vitess, and checks its settings. It also returns the range of row
// IDs that each shard holds. A single server counts as one shard.
func examine(ctx context.Context, db *sql.DB, c Config) (*engine, []idRange, error) {
	e := &engine{db: db, config: c}
	pool := e.newPool()
	database, err := sqlbase.QueryOne(ctx, pool, sqlbase.ScanValue[sql.NullString], `SELECT DATABASE()`)
	if err != nil {
		return nil, nil, err
	}
	if database.String == "" {
		return nil, nil, errors.New("the data source name selects no database")
	}
	s, err := readSettings(ctx, pool, `SHOW VARIABLES`)
	if err != nil {
		return nil, nil, err
	}
	if err := s.check(c); err != nil {
		return nil, nil, err
	}

	// A Vitess gateway can report any version, so it is identified by transaction_mode, a variable that other servers
	// lack.
	ranges := []idRange{allIDs()}
	mode, err := sqlbase.QueryOne(ctx, pool, sqlbase.ScanValue[string], `SELECT @@transaction_mode`)
	switch {
	case err == nil: // Vitess, where the database's name is that of a keyspace, optionally followed by "@primary"
		e.dialect = vitessDialect(mode)
		e.keyspace = strings.TrimSuffix(database.String, "@primary")
		ranges, err = readRanges(ctx, pool, e.keyspace)
	case number(err) == unknownVariable: // a single server, so the error is expected
		e.dialect, err = serverDialect(s), nil
	}
	if err != nil {
		return nil, nil, err
	}

	e.database = cmp.Or(e.keyspace, database.String)
	e.fill = e.filler()
	return e, ranges, nil
}

// filler returns the function that expands the placeholders of a statement for this engine.
func (e *engine) filler() func(string) string {
	stale := e.replica // fails a read of a key
	if e.config.AllowReadOnly {
		stale = `0`
	}
	return strings.NewReplacer(
		"{table}", e.quoted(""), "{queue}", e.quoted("_queue"), "{docs}", e.quoted("_docs"), "{key}", "`key`",
		"{requests}", e.quoted("_requests"),
		"SELECT ", e.read, "{replica}", e.replica, "{stale}", stale,
		// UNIX_TIMESTAMP(NOW(6)) is ambiguous when daylight saving time ends.
		"{now}", `TIMESTAMPDIFF(MICROSECOND, '1970-01-01 00:00:00', UTC_TIMESTAMP(6))`,
	).Replace
}

func (e *engine) vitess() bool { return e.keyspace != "" }

// quoted returns the name of the table that has a suffix. It includes the database, because the application
// may select another on a shared connection.
func (e *engine) quoted(suffix string) string {
	return quote(e.database) + "." + quote(e.config.Table+suffix)
}

func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// knownDriver reports whether the driver is github.com/go-sql-driver/mysql.
func (e *engine) knownDriver() bool { return fmt.Sprintf("%T", e.db.Driver()) == "*mysql.MySQLDriver" }

func (e *engine) newPool() *sqlbase.DB {
	return sqlbase.NewDB(sqlbase.DBConfig{
		DB:             e.db,
		MaxConns:       e.config.MaxConns,
		ConnectTimeout: e.config.ConnectTimeout,
		Prompt:         e.knownDriver(),
		Unusable:       unusable,
		Check:          checkWritable(cmp.Or(e.replica, `0`)),
		Discard:        sqlbase.Discard,
		Transient:      transient,
		Misdirected:    func(err error) bool { return readOnly(err) || e.unsent(err) },
		Lingers:        !e.vitess(),
		Around:         func(_ context.Context, _ *sqlbase.Session, f func() error) error { return explain(f()) },
	})
}

// checkWritable returns a function that fails for a connection on which the condition replica holds.
func checkWritable(replica string) func(context.Context, *sql.Conn) error {
	return func(ctx context.Context, conn *sql.Conn) error {
		return conn.QueryRowContext(ctx, `SELECT `+replica).Scan(primary{})
	}
}

// primary is the destination of the column {replica} or {stale}. It fails the scan on a replica.
type primary struct{}

func (primary) Scan(value any) error {
	var replica sql.NullBool
	err := replica.Scan(value)
	if replica.Bool {
		return errReplica
	}
	return err
}
