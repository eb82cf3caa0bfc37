// Package sqlitestore keeps the states, messages and alarms of entities in an SQLite
// file, which the processes of one machine share.
//
// It uses database/sql and imports no driver. It needs SQLite 3.35 or later, and is
// tested with modernc.org/sqlite, which needs no cgo:
//
//	db, err := sql.Open("sqlite", "entities.db")
//	...
//	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
//		return sqlitestore.New(ctx, db, sqlitestore.Config{})
//	})
//
// Pass store to [github.com/clusterluck/clusterluck/membership/service.Start].
//
// Every host of a kind must open the same file, on a local file system. Hosts on
// several machines need package pgstore, which has the same semantics.
//
// [New] switches the file to write-ahead logging. The synchronous pragma must be FULL,
// which is SQLite's default, or EXTRA. It applies per connection, so the store checks it
// before every batch of writes. No busy timeout is needed, because the store repeats a
// statement that finds the database locked. The store needs no temporary directory, except
// on a connection that has temporary tables, and whose temp_store pragma is not MEMORY.
//
// Versions of SQLite before 3.51.3, except 3.44.6 and 3.50.7, can in rare cases corrupt
// a file that has several writers. New logs a warning on those.
//
// The writes that arrive during a transaction share the next one, and its fsync. See
// [the reference of the stores] for the tables and their maintenance.
//
// [the reference of the stores]: https://github.com/clusterluck/clusterluck/blob/main/docs/entities/stores.md
package sqlitestore
