//go:build postgres && linux

package stores_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/jackc/pgx/v5"
)

func TestPostgresLocks(t *testing.T) {
	const (
		index     = `BEGIN; LOCK TABLE {t} IN SHARE MODE`
		exclusive = `BEGIN; LOCK TABLE {t}`
		reader    = `BEGIN; SELECT FROM {t} LIMIT 1`
		alter     = `ALTER TABLE {t} ADD extra int`
	)
	rows := func(kind string) string { return `BEGIN; SELECT FROM {t} WHERE kind = '` + kind + `' FOR UPDATE` }
	// The server has no gap locks, but uncommitted rows are as invisible.
	const newIDs = `sha256(int8send(6) || ('create' || i)::bytea) FROM generate_series(50, 999) AS i ON CONFLICT DO NOTHING`
	checkLocks(t, []lockCase{
		{"states read-only", "", index, "", needWrites},
		{"states exclusive", "", exclusive, "", needStates},
		{"states waiting ALTER", "", reader, alter, needStates},
		{"states rows", "", rows("update"), "", "update"},
		{"states new rows", "", `BEGIN; INSERT INTO {t} (kind, key, version, state, id) SELECT '', '', 1, '', ` + newIDs, "", "create"},
		{"queue read-only", "_queue", index, "", needQueue},
		{"queue exclusive", "_queue", exclusive, "", needQueue},
		{"queue waiting ALTER", "_queue", reader, alter, needQueue},
		{"queue rows", "_queue", rows("alarm"), "", "alarm"},
		{"requests read-only", "_requests", index, "", "request"},
		{"requests exclusive", "_requests", exclusive, "", "request"},
		{"documents read-only", "_docs", index, "", needDocuments},
		{"documents exclusive", "_docs", exclusive, "", needDocuments},
		{"documents waiting ALTER", "_docs", reader, alter, needDocuments},
		{"documents rows", "_docs", rows("document"), "", "document"},
		{"documents new rows", "_docs", `BEGIN; INSERT INTO {t} (kind, key, doc, id) SELECT '', '', '1', ` + newIDs, "", "create"},
	}, newServer(t).lockDatabase)
}

func TestPostgresGuidesUnderLoad(t *testing.T) {
	var script string
	for _, start := range []string{"CREATE INDEX CONCURRENTLY carts", "CREATE INDEX CONCURRENTLY ON", "SET lock_timeout", "SELECT encode(kind"} {
		script += manualBlock(t, "sql", start)
	}
	checkGuide(t, newServer(t).lockDatabase(t), script)
}

func (s *server) lockDatabase(t *testing.T) lockDatabase {
	name := newTable().Table
	execute(t, s.open(t), `CREATE DATABASE `+name)
	selected := func(c *pgx.ConnConfig) { c.Database = name }
	return lockDatabase{
		store:    openTx(t, s.open(t, selected, setting("application_name", name)), pgstore.Config{}),
		admin:    s.open(t, selected),
		sessions: `SELECT count(*) FROM pg_stat_activity WHERE application_name = '` + name + `'`,
		release:  `ROLLBACK`,
	}
}
