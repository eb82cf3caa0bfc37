// Package pgstore keeps the states of entities in PostgreSQL.
//
// It uses database/sql and imports no driver. It is tested with
// github.com/jackc/pgx/v5/stdlib:
//
//	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
//	...
//	store, err := pgstore.New(ctx, db, pgstore.Config{})
//
// Each load or swap is one statement. Every entity with a call in progress can
// use a connection, so limit the pool with [sql.DB.SetMaxOpenConns]. Raise
// [sql.DB.SetMaxIdleConns] to the same number, or connections are reopened
// constantly under load.
//
// # Requirements
//
// Entities are linearizable only if the database never loses an acknowledged
// commit and never serves a stale read:
//
//   - Keep fsync and synchronous_commit enabled, as they are by default. [New]
//     fails if either is off.
//   - Connect only to the primary. New and [Store.Load] fail on a standby.
//   - If a standby can be promoted, replicate to it synchronously, and stop the
//     old primary first.
//   - Do not put a proxy in between that caches reads or repeats writes.
//
// Restoring a backup moves versions backward, so fencing tokens repeat. Stop all
// hosts first, and raise every version above the highest token issued.
//
// # Table
//
// New creates this table unless it exists. If you create it yourself, the role
// needs only the SELECT, INSERT and UPDATE privileges on it.
//
//	CREATE TABLE clusterluck_entities (
//		id      bytea PRIMARY KEY,
//		kind    bytea NOT NULL,
//		key     bytea NOT NULL,
//		version bigint NOT NULL,
//		state   bytea NOT NULL
//	)
//
// An index entry is limited to about 2,700 bytes and a key is not, so id is a
// SHA-256 hash: of the kind's length as 8 big-endian bytes, the kind and the key.
// The kind and key columns are for inspection. Clusters that use the same kind
// names need separate tables.
//
// A deleted entity keeps its row, with an empty state, so that its version
// continues to grow. Delete such a row only if its key will never be used again.
package pgstore
