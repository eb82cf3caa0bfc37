package mysqlstore

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

var (
	errReplica = errors.New("read_only or innodb_read_only is set on the server, want the primary")

	// errRaced reports that another transaction has created a row since this one looked for it.
	errRaced = errors.New("another transaction has created the row")
)

// The numbers of the server's errors.
const (
	duplicateEntry  = 1062
	syntaxError     = 1064
	commandDenied   = 1142
	noSuchTable     = 1146
	unknownVariable = 1193
	lockWaitTimeout = 1205
	deadlock        = 1213
)

// fromServer returns the struct of the first error from the server that err wraps. The driver's error has
// no methods for its fields, and its text can contain a user's data.
func fromServer(err error) (_ reflect.Value, found bool) {
	switch wrapper := err.(type) {
	case interface{ Unwrap() error }:
		return fromServer(wrapper.Unwrap())
	case interface{ Unwrap() []error }:
		for _, err := range wrapper.Unwrap() {
			if v, found := fromServer(err); found {
				return v, true
			}
		}
	}
	v := reflect.Indirect(reflect.ValueOf(err))
	return v, v.Kind() == reflect.Struct && v.FieldByName("Number").CanUint()
}

// number returns the number of an error from the server, or 0 for any other.
func number(err error) int {
	v, found := fromServer(err)
	if !found {
		return 0
	}
	return int(v.FieldByName("Number").Uint())
}

// stateClass returns the first two characters of the SQLSTATE of an error from the server, or "" if it has none.
func stateClass(err error) string {
	v, found := fromServer(err)
	if !found {
		return ""
	}
	if field := v.FieldByName("SQLState"); field.IsValid() {
		if state, ok := field.Interface().([5]byte); ok {
			return string(state[:2])
		}
	}
	return ""
}

// A commitError is the failure of a COMMIT, whose outcome is unknown. It hides the server's number: Vitess
// can return any error of one shard after another has committed.
type commitError struct{ cause error }

func (e commitError) Error() string { return "commit: " + e.cause.Error() }

// transient reports whether a concurrent transaction has failed a statement.
func transient(err error) bool {
	return number(err) == deadlock || number(err) == lockWaitTimeout || errors.Is(err, errRaced)
}

var tablePlaceholder = regexp.MustCompile(`\{(table|queue|docs|requests)\}`)

// blameLock turns a lock timeout into a [sqlbase.LockError] for the tables that a statement names.
func (e *engine) blameLock(statement string, err error) error {
	if number(err) != lockWaitTimeout {
		return err
	}
	lock := &sqlbase.LockError{Err: err}
	var names []string
	for _, match := range tablePlaceholder.FindAllStringSubmatch(statement, -1) {
		lock.Suffix = strings.TrimPrefix("_"+match[1], "_table")
		if name := e.config.Table + lock.Suffix; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) > 1 {
		lock.Suffix = ""
	}
	lock.Table = strings.Join(names, " or ")
	return lock
}

// rowLock returns the reason to postpone a write whose row in t is locked.
func (e *engine) rowLock(t table) error {
	return &sqlbase.LockError{Table: e.config.Table + t.suffix, Suffix: t.suffix}
}

// unsent reports whether the driver has not sent a statement, or has hidden its refusal because of
// rejectReadOnly. Other drivers may return the same error after a statement has run.
func (e *engine) unsent(err error) bool { return errors.Is(err, driver.ErrBadConn) && e.knownDriver() }

// readOnly reports whether a statement has reached a server or a session that takes no writes.
func readOnly(err error) bool {
	const byOption, byTransaction, byMode = 1290, 1792, 1836
	const cannotLock, byTable = 1015, 1036 // with innodb_read_only, from MySQL and MariaDB
	return errors.Is(err, errReplica) || slices.Contains([]int{byOption, byTransaction, byMode, cannotLock, byTable}, number(err))
}

// refused reports whether err shows that a statement outside a transaction has had no effect. Other errors
// can come from its commit.
func refused(err error) bool {
	// A commit evaluates no SQL, so these come from the statement or the application's triggers and constraints.
	const syntaxOrAccess, noCase, routine = "42", "20", "2F"
	if slices.Contains([]string{syntaxOrAccess, noCase, routine}, stateClass(err)) {
		return true
	}
	const invalidView, noDefault, tableInUse, noDefiner = 1356, 1364, 1442, 1449
	known := []int{commandDenied, noSuchTable, invalidView, noDefault, tableInUse, noDefiner}
	return badRow(err) || transient(err) || readOnly(err) || slices.Contains(known, number(err))
}

// badRow reports whether the content of a row can cause err, so that other rows may succeed.
func badRow(err error) bool {
	const warning, cardinality, data, integrity, userDefined = "01", "21", "22", "23", "45"
	const columnCount = 1136 // of the class cardinality, from a trigger that is out of date
	switch stateClass(err) {
	case warning, cardinality, data, integrity, userDefined:
		return number(err) != columnCount
	}
	// Some such errors have a general class, and a driver may report none.
	switch number(err) {
	case duplicateEntry, 3819, 4025: // a constraint
	case 1643, 1644: // SIGNAL
	case 1265, 1300, 1366, 1411, 1525, 1977, 3854: // a conversion
	case 1118, 1301, 1526, 3905, 3906: // the limits of a row, a result, the partitions or a multi-valued index
	case 4035, 4036, 4037, 4038, 4039, 4040: // JSON on MariaDB
	default:
		return false
	}
	return true
}

// unusable reports whether err is a fault of the connection, which a new one may not have.
func unusable(err error) bool {
	if commit, ok := errors.AsType[commitError](err); ok {
		err = commit.cause
	}
	if err == nil {
		return false
	}
	const shutdown, packetTooLarge, killed, idleTimeout = 1053, 1153, 1927, 4031
	switch number(err) {
	case shutdown, packetTooLarge, killed, idleTimeout:
		return true
	case 0:
		return readOnly(err) || sqlbase.Disconnected(err) || strings.HasSuffix(err.Error(), "invalid connection")
	}
	return readOnly(err)
}

// passing reports a fault of the database that may end by itself, whatever the statement and its data.
func passing(err error) bool {
	if commit, ok := errors.AsType[commitError](err); ok {
		err = commit.cause
	}
	n := number(err)
	switch n {
	case 3, 1021, 1026, 1030, 1114, 1180, 1197, 1598: // the disk, or the binary log
	case 1037, 1038, 1040, 1041, 1203, 1206, 1226, 1461: // memory, connections and other resources
	case 1317, 1969, 3024: // an interruption, or a time limit
	case 1412: // a concurrent change of the table
	case 1105: // Vitess, for an unavailable shard among others
	default:
		const firstClientError, lastClientError = 2000, 2999 // Vitess forwards those of its own connections
		return transient(err) || unusable(err) || firstClientError <= n && n <= lastClientError
	}
	return true
}

// startError returns the error of a method that prepares tables.
func startError(err error) error {
	if passing(err) {
		err = sqlbase.Unavailable(err)
	}
	return fmt.Errorf("mysqlstore: %w", err)
}

// explain adds the cause to the errors whose own text does not name it.
func explain(err error) error {
	if number(err) == 0 && unusable(err) && !readOnly(err) {
		return fmt.Errorf("lost the connection to the server: %w", err)
	}
	return err
}

func wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("mysqlstore: %s: %w", op, err)
}

// unwritable reports whether err shows that the server or the user allows no writes.
func unwritable(err error) bool { return readOnly(err) || number(err) == commandDenied }
