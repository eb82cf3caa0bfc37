// Package mysqlstore keeps the states, messages, alarms and documents of entities in MySQL, MariaDB, or a
// keyspace of Vitess, which may be sharded.
//
// It uses database/sql and imports no driver. It is tested with github.com/go-sql-driver/mysql, whose
// parameter interpolateParams saves a round trip for each statement:
//
//	db, err := sql.Open("mysql", "app:secret@tcp(db:3306)/shop?interpolateParams=true")
//	...
//	db.SetMaxIdleConns(16) // Config.MaxConns for each shard, or connections are reopened under load
//	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
//		return mysqlstore.New(ctx, db, mysqlstore.Config{})
//	})
//
// Pass store to [github.com/clusterluck/clusterluck/membership/service.Start].
//
// The writes that arrive while a transaction is in flight share the next one, and its fsync. Concurrent
// reads share a statement too. On Vitess each shard has its own batches, and a commit uses a second shard
// only to send it a message.
//
// Entities are linearizable only if the database never loses an acknowledged commit and never serves a
// stale read. [New] refuses the settings that prevent that. It cannot check these conditions:
//
//   - If a replica can be promoted, replicate to it semi-synchronously, with the wait point AFTER_SYNC and
//     a timeout that never expires. Stop the old primary first.
//   - Set read_only on every replica. Reads and writes fail on such a server.
//   - Do not put a proxy in between that caches reads, sends them to replicas, or repeats writes.
//
// The file schema.sql in this directory defines the tables, and [Migrate] upgrades them. See
// [the guide to MySQL].
//
// [the guide to MySQL]: https://github.com/clusterluck/clusterluck/blob/main/docs/entities/use-a-database.md#mysql
package mysqlstore
