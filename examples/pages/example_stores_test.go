package pages_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	_ "modernc.org/sqlite"
)

// This example is shown in docs/how-to/use-sqlite.md.
func Example_sqlite() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	db, err := sql.Open("sqlite", filepath.Join(dir, "entities.db")) // import _ "modernc.org/sqlite"
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	store, err := sqlitestore.New(ctx, db, sqlitestore.Config{}) // creates its tables

	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(store.Backlog(ctx, "cart"))
	// Output: {0 0 0s 0s} <nil>
}

// This example, shown in docs/how-to/use-postgresql.md, needs a database, so it is only compiled.
func Example_postgres() {
	ctx := context.Background()

	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL")) // import _ "github.com/jackc/pgx/v5/stdlib"
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxIdleConns(16)
	store, err := pgstore.NewTx(ctx, db, pgstore.Config{}) // creates its tables

	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(store.Backlog(ctx, "cart"))
}
