//go:build vitess && linux

package stores_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
)

func TestVitessBesideApplicationTables(t *testing.T) {
	v := newVitess(t)
	wantError(t, errorOf(mysqlstore.New(t.Context(), v.open(t), mysqlstore.Config{})), "mysqlstore.VSchema")
	v.applyVSchema(mysqlstore.VSchema(""))
	ctx, db := t.Context(), v.open(t)
	var store *mysqlstore.Store
	eventually(t, time.Minute, func() (err error) {
		store, err = mysqlstore.New(ctx, db, mysqlstore.Config{})
		return err
	})
	for target, want := range map[string]string{":" + lowShard: "whole keyspace", "@replica": "want the primar"} {
		part := v.endpoint
		part.database += target
		wantError(t, errorOf(mysqlstore.New(ctx, part.open(t), mysqlstore.Config{})), want)
	}
	checkEnqueueInTransactions(t, store, db)
	// A unique index would cover only its own shard.
	checkRejectedDocuments(t, store, db,
		"ALTER TABLE clusterluck_entities_docs ADD CHECK (`key` = 'first' OR doc->>'$.name' NOT IN ('taken', 'refused', 'dangling'))")

	var mode string
	single := v.open(t)
	single.SetMaxOpenConns(1)
	must(t, errorOf(mysqlstore.New(ctx, single, mysqlstore.Config{})))
	must(t, single.QueryRow(`SELECT @@transaction_mode`).Scan(&mode))
	if mode == "TWOPC" {
		t.Error("the store's own transactions have left their mode on the connection")
	}
	sender, err := mysqlstore.NewEnqueuer(ctx, single, mysqlstore.Config{})
	must(t, err)
	must(t, greet.EnqueueMany(ctx, sender, greetings(1500)))
	wantMessages(t, store, 1502)

	// The store has not used the connections of a new pool.
	tx, err := v.open(t).Begin()
	must(t, err)
	defer tx.Rollback()
	must(t, greet.Enqueue(ctx, store.In(tx), "key", ""))
	must(t, tx.QueryRow(`SELECT @@transaction_mode`).Scan(&mode))
	if mode != "TWOPC" {
		t.Errorf("the application's transaction has the mode %s, which is not atomic across shards", mode)
	}
}
