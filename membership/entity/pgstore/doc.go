// Package pgstore keeps the states of entities in PostgreSQL. [NewTx] returns a store
// for every kind, and needs PostgreSQL 12 or later.
//
// It uses database/sql and imports no driver. It is tested with github.com/lib/pq and
// github.com/jackc/pgx/v5/stdlib:
//
//	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
//	...
//	db.SetMaxIdleConns(16) // Config.MaxConns, or connections are reopened under load
//	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
//		return pgstore.NewTx(ctx, db, pgstore.Config{})
//	})
//
// Pass store to [github.com/clusterluck/clusterluck/membership/service.Start].
//
// A lone read or write is one statement. The writes that arrive while a statement is in
// flight share the next one, and its fsync. Concurrent reads share a statement too.
//
// If a connection is broken or silent, or reaches a server that takes no writes, the
// store tests the idle connections of db, including those that others have opened, and
// discards the ones that have such a fault. The db may come from stdlib.OpenDBFromPool.
//
// # Requirements
//
// Entities are linearizable only if the database never loses an acknowledged
// commit and never serves a stale read:
//
//   - Keep fsync and synchronous_commit enabled, as they are by default, and the
//     tables logged. NewTx fails otherwise; see [Config.AllowFsyncOff].
//   - Connect only to the primary. NewTx and the reads of a key fail on a standby.
//   - If a standby can be promoted, replicate to it synchronously, and stop the
//     old primary first. NewTx then refuses synchronous_commit=local.
//   - Do not cancel a write that waits for a standby, as pg_cancel_backend does.
//     The server then acknowledges a commit that the standby lacks.
//   - Do not put a proxy in between that caches reads, or repeats or cancels writes.
//
// One limit remains. If the primary restarts, or a session is terminated, while a
// commit waits for the standby, that commit becomes visible unreplicated. A read can
// return it, and a failover before the standby has caught up loses it. Acknowledged
// updates and fencing tokens are not affected.
//
// The file schema.sql in this directory defines the tables, and [Migrate] upgrades them. See
// [the guide to PostgreSQL] for privileges, pool sizes and PgBouncer, and
// [the reference of the stores] for the tables and their maintenance.
//
// [the guide to PostgreSQL]: https://github.com/clusterluck/clusterluck/blob/main/docs/entities/use-a-database.md#postgresql
// [the reference of the stores]: https://github.com/clusterluck/clusterluck/blob/main/docs/entities/stores.md
package pgstore
