package database

import (
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestReadOnlyDatabaseIsNoFaultOfTheRole(t *testing.T) {
	for cause, want := range map[error]string{
		&pgconn.PgError{Code: "25006"}:  "is read-only",
		&pgconn.PgError{Code: "42501"}:  "needs a role",
		&mysql.MySQLError{Number: 1290}: "is read-only",
		&mysql.MySQLError{Number: 1142}: "needs a role",
		errors.New("readonly database"): "is read-only",
	} {
		err := new(DB).explain(t.Context(), cause, "entities")
		if cli.Code(err) != cli.ExitRefused || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %q, want a refusal with %q", cause, err, want)
		}
	}
}
