package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

const pageSize = 50

// A database holds both the table of customers and the entities.
type database struct {
	pool    *sql.DB
	store   *service.Store
	driver  string
	dialect dialect
}

// A Customer is a row of the table, joined with the subscription's document.
type Customer struct {
	Email, Name string
	Summary
}

// newDatabase does not connect yet, so the service can start while the database is down.
func newDatabase(o options) (*database, error) {
	db := &database{driver: "sqlite", dialect: postgresDialect}
	source := o.sqlite + "?_pragma=busy_timeout(5000)&_txlock=immediate"
	switch {
	case o.postgres != "" && o.mysql != "":
		return nil, errors.New("got both -postgres and -mysql, want at most one")
	case o.postgres != "":
		db.driver, source = "pgx", o.postgres
	case o.mysql != "":
		db.driver, source = "mysql", o.mysql
		db.dialect = mysqlDialect
	}
	pool, err := sql.Open(db.driver, source)
	if err != nil {
		return nil, err
	}
	pool.SetMaxIdleConns(16)
	db.pool = pool
	db.store = service.NewStore(db.open)
	return db, nil
}

// open creates the store's tables, and then those of this program.
func (db *database) open(ctx context.Context) (entity.Store, error) {
	var store entity.DocumentStore
	var err error
	switch db.driver {
	case "pgx":
		store, err = pgstore.NewTx(ctx, db.pool, pgstore.Config{})
	case "mysql":
		store, err = mysqlstore.New(ctx, db.pool, mysqlstore.Config{})
	default:
		store, err = sqlitestore.New(ctx, db.pool, sqlitestore.Config{})
	}
	if err != nil {
		return nil, err
	}
	if err := store.EnableDocuments(ctx); err != nil {
		return nil, err
	}
	// MySQL has no ADD COLUMN IF NOT EXISTS, so every start after the first gets these errors.
	duplicateColumn, duplicateIndex := &mysql.MySQLError{Number: 1060}, &mysql.MySQLError{Number: 1061}
	for _, statement := range db.dialect.schema {
		_, err := db.pool.ExecContext(ctx, statement)
		if err != nil && !errors.Is(err, duplicateColumn) && !errors.Is(err, duplicateIndex) {
			// With ErrStore the service tries again: another instance may be creating the same table.
			return nil, fmt.Errorf("%w: creating the schema: %w", entity.ErrStore, err)
		}
	}
	return store, nil
}

// signUp adds a customer and starts the subscription, or does neither. It returns false if the
// customer exists.
func (db *database) signUp(ctx context.Context, email, name, card string) (bool, error) {
	sender, err := db.store.Enqueuer(ctx)
	if err != nil {
		return false, err
	}
	tx, err := db.pool.BeginTx(ctx, nil)
	if err != nil {
		return false, err
	}
	defer tx.Rollback()
	if err := start.Enqueue(ctx, sender.InTx(tx), email, card); err != nil {
		return false, err
	}
	result, err := tx.ExecContext(ctx, db.dialect.insert, email, name)
	if err != nil {
		return false, err
	}
	if n, err := result.RowsAffected(); err != nil || n == 0 {
		return false, err // the rollback discards the message too
	}
	return true, tx.Commit()
}

// customers returns the page of customers that follows an address. An empty status matches all.
func (db *database) customers(ctx context.Context, status, after string) ([]Customer, error) {
	query, args := db.dialect.selectAll, []any{after, pageSize}
	if status != "" {
		query, args = db.dialect.selectByStatus, []any{status, after, pageSize}
	}
	rows, err := db.pool.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var page []Customer
	for rows.Next() {
		var c Customer
		var document []byte
		if err := rows.Scan(&c.Email, &c.Name, &document); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(document, &c.Summary); err != nil {
			return nil, err
		}
		page = append(page, c)
	}
	return page, rows.Err()
}
