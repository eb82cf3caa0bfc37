//go:build postgres && linux

package stores_test

import (
	"database/sql"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestPostgresBackupGuide(t *testing.T) {
	s := newServer(t)
	admin := s.open(t)
	execute(t, admin, fmt.Sprintf(`CREATE ROLE keeper LOGIN PASSWORD '%s'; CREATE ROLE app LOGIN PASSWORD '%[1]s'`, s.password))
	checkBackupGuide(t, func(name string) guideDatabase {
		execute(t, admin, `CREATE DATABASE `+name+` OWNER keeper`)
		url := func(role string) string {
			return fmt.Sprintf("postgres://%s:%s@127.0.0.1:%d/%s?sslmode=disable", role, s.password, s.port, name)
		}
		owner := s.open(t, func(c *pgx.ConnConfig) { c.User, c.Database = "keeper", name })
		run := func(dir, prefix string) {
			runScript(t, dir, manualBlock(t, "sh", prefix), "DATABASE_URL="+url("keeper"), "PATH="+s.bin+":"+os.Getenv("PATH"))
		}
		return guideDatabase{
			owner:    owner,
			hostArgs: []string{"-driver", "pgx", "-store", url("app")},
			create: func() {
				must(t, openTx(t, owner, pgstore.Config{}).EnableDocuments(t.Context()))
				execute(t, owner, manualBlock(t, "sql", "GRANT"))
				execute(t, owner, `GRANT SELECT, INSERT, UPDATE, DELETE ON clusterluck_entities_docs TO app`)
			},
			backUp: func(dir string) { run(dir, "pg_dump") },
			restore: func(dir string) {
				run(dir, "pg_restore")
				execute(t, owner, manualBlock(t, "sql", "UPDATE clusterluck_entities SET version = greatest"))
			},
		}
	})
}

// An Enqueue in such a transaction would not see the seal.
func TestPostgresCopyWaitsForAnOlderSnapshot(t *testing.T) {
	db := newServer(t).open(t)
	from := openTx(t, db, newTable())
	must(t, greet.Enqueue(t.Context(), from, "committed", ""))
	tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	must(t, err)
	defer tx.Rollback()
	must(t, errorOf(tx.Exec(`SELECT 1`)))
	_, err = entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: storetest.NewMemory(), StoreTimeout: 5 * time.Second})
	wantError(t, err, "open transaction")
}
