package pgstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

var errStandby = errors.New("the server is a standby, want the primary")

// SQLSTATE codes, and the prefixes of their classes.
const (
	connectionException   = "08"
	divisionByZero        = "22012"
	readOnlyTransaction   = "25006"
	unknownStatement      = "26000"
	serializationFailure  = "40001"
	deadlockDetected      = "40P01"
	insufficientPrivilege = "42501"
	undefinedTable        = "42P01"
	duplicateStatement    = "42P05"
	insufficientResources = "53"
	lockNotAvailable      = "55P03"
	queryCanceled         = "57014"
	sessionTerminated     = "57P"
	documentRejected      = "P0D0C" // see documents.sql
)

// A serverError is an error from the server.
type serverError interface {
	error
	SQLState() string
}

// sqlState returns the code of an error from the server, or "" for any other error.
func sqlState(err error) string {
	if e, ok := errors.AsType[serverError](err); ok {
		return e.SQLState()
	}
	return ""
}

// lostRace reports whether a concurrent transaction rolled the statement back. That says
// nothing about the version: above read committed, it happens between distinct keys too.
func lostRace(err error) bool {
	code := sqlState(err)
	return code == serializationFailure || code == deadlockDetected
}

// readOnly reports whether the statement reached a standby or a read-only session.
func readOnly(err error) bool {
	return errors.Is(err, errStandby) || sqlState(err) == readOnlyTransaction
}

// unusable reports whether err is a fault of the connection, which a new one may not have.
func unusable(err error) bool {
	if err == nil {
		return false
	}
	if readOnly(err) || unsent(err) {
		return true
	}
	if code := sqlState(err); code != "" {
		return strings.HasPrefix(code, connectionException) || strings.HasPrefix(code, sessionTerminated)
	}
	return sqlbase.Disconnected(err) || closedByPgx(err)
}

// busy reports whether the server has refused or canceled a statement for a reason that passes by
// itself, such as the lock of a REINDEX.
func busy(err error) bool {
	code := sqlState(err)
	return code == lockNotAvailable || code == queryCanceled || lostRace(err) || strings.HasPrefix(code, insufficientResources)
}

// rolledBack reports whether an SQLSTATE proves that the statement had no effect. Others, such as
// a shutdown or a full disk, can also arrive after the commit record was written.
func rolledBack(code string) bool {
	switch code {
	case readOnlyTransaction, serializationFailure, deadlockDetected, queryCanceled:
		return true
	}
	// A trigger can raise any code, so only the doubtful classes can be listed: those of the connection, the
	// transaction, resources, an operator's intervention, the system and internal errors.
	return len(code) == 5 && !slices.Contains([]string{"08", "25", "40", "53", "57", "58", "F0", "XX"}, code[:2])
}

// explain adds the cause to the errors whose own text does not name it.
func explain(err error) error {
	switch code := sqlState(err); {
	case code == unknownStatement, code == duplicateStatement:
		return fmt.Errorf("%w; behind PgBouncer, set its max_prepared_statements, or default_query_exec_mode=exec for pgx", err)
	case code == "" && unusable(err) && !readOnly(err):
		return fmt.Errorf("lost the connection to the server: %w", err)
	}
	return err
}

func wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("pgstore: %s: %w", op, err)
}

// unwritable reports whether err shows that the server or the role allows no writes.
func unwritable(err error) bool { return readOnly(err) || sqlState(err) == insufficientPrivilege }
