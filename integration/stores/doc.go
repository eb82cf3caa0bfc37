// Package stores tests entities in store mode, and packages pgstore, mysqlstore and sqlitestore.
// The tests are in this unreleased module because they need a linearizability checker
// (porcupine) and database drivers.
//
//	go test ./integration/stores                                 in memory and on SQLite
//	go test -tags postgres -run Postgres ./integration/stores    on PostgreSQL
//	go test -tags mysql -run MySQL ./integration/stores          on MySQL and MariaDB
//	go test -tags vitess -run Vitess ./integration/stores        on Vitess; add -timeout 1h
//
// The second command needs Linux, PgBouncer and PostgreSQL's programs, on the PATH
// or where Debian installs them. It starts its own servers on loopback, in
// temporary directories. It also builds the last release from the git history,
// to test hosts as processes. The last two start their servers in the same way, from
// the programs that the steps mysql and vitess of .ci/run install.
package stores
