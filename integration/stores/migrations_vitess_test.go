//go:build vitess && linux

package stores_test

import (
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
)

func TestVitessMigrations(t *testing.T) {
	v := newVitess(t)
	ctx, db := t.Context(), v.open(t)

	// The VSchema of an earlier release still suffices for a new store.
	v.applyVSchema(strings.Replace(mysqlstore.VSchema(""), "clusterluck_entities_requests", "unrelated", 1))
	awaitMySQLStore(t, db, "")

	// An interrupted migration has reached only one shard.
	files, err := mysqlstore.Migrations("")
	must(t, err)
	script, err := fs.ReadFile(files, "0001_tables.up.sql")
	must(t, err)
	behind := v.shard(highShard).open(t)
	execute(t, behind, `DROP TABLE clusterluck_entities_queue`)
	execute(t, behind, strings.Split(string(script), ";")[1])
	enqueue := func(want int) {
		store := awaitMySQLStore(t, db, "")
		for key := range strings.SplitSeq("abcdefgh", "") {
			must(t, greet.Enqueue(ctx, store, key, ""))
		}
		wantMessages(t, store, want)
	}
	enqueue(8)

	// The new columns must not block the queue while they wait for a transaction.
	report, err := behind.Begin()
	must(t, err)
	defer report.Rollback()
	must(t, errorOf(report.Exec(`SELECT count(*) FROM clusterluck_entities_queue`)))
	done := make(chan error, 1)
	go func() { done <- mysqlstore.Migrate(ctx, db, mysqlstore.Config{}) }()
	eventually(t, time.Minute, func() error {
		return behind.QueryRow(`SELECT 1 FROM information_schema.processlist WHERE state LIKE '%metadata lock'`).Scan(new(int))
	})
	enqueue(16)
	must(t, report.Commit()) // it fails if the tablet has had to end the transaction
	wantError(t, <-done, "mysqlstore.VSchema")

	v.applyVSchema(mysqlstore.VSchema(""))
	eventually(t, time.Minute, func() error { return mysqlstore.Migrate(ctx, db, mysqlstore.Config{}) })
	enqueue(24)
	for shard := range v.shards {
		execute(t, v.shard(shard).open(t), `SELECT last_error, expires FROM clusterluck_entities_queue FORCE INDEX (by_pos), clusterluck_entities_requests`)
	}
}
