// Command movestore copies the entities of a stopped service to another store.
//
//	go run ./examples/movestore entities.db "$DATABASE_URL"
//
// Each argument is a PostgreSQL URL or the path of an SQLite file. The command needs none of the
// service's types, so it works for any service that uses the default table name. If it is
// interrupted, run it again.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: movestore FROM TO, each a postgres:// URL or the path of an SQLite file")
		os.Exit(2)
	}
	if err := run(context.Background(), os.Stdout, os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "movestore:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, source, destination string) error {
	if !isPostgres(source) {
		// Opening a mistyped path would create the file.
		if _, err := os.Stat(source); err != nil {
			return fmt.Errorf("open the source: %w", err)
		}
	}
	from, fromDB, err := open(ctx, source)
	if err != nil {
		return fmt.Errorf("open the source: %w", err)
	}
	defer fromDB.Close()
	to, toDB, err := open(ctx, destination)
	if err != nil {
		return fmt.Errorf("open the destination: %w", err)
	}
	defer toDB.Close()

	copied, err := entity.CopyStore(ctx, entity.CopyConfig{From: from, To: to})
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "copied and verified", copied)
	return nil
}

// open returns the store at an address, and the database that the caller closes.
func open(ctx context.Context, address string) (store entity.Store, db *sql.DB, err error) {
	driver := "sqlite"
	if isPostgres(address) {
		driver = "pgx"
	}
	db, err = sql.Open(driver, address)
	if err != nil {
		return nil, nil, err
	}
	if isPostgres(address) {
		store, err = pgstore.NewTx(ctx, db, pgstore.Config{})
	} else {
		store, err = sqlitestore.New(ctx, db, sqlitestore.Config{})
	}
	if err != nil {
		return nil, nil, errors.Join(err, db.Close())
	}
	return store, db, nil
}

func isPostgres(address string) bool {
	return strings.HasPrefix(address, "postgres://") || strings.HasPrefix(address, "postgresql://")
}
