// Command move copies the stopped seats service from seats.db to DATABASE_URL.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

func main() {
	ctx := context.Background()
	url := os.Getenv("DATABASE_URL")
	if url == "" {
		log.Fatal("DATABASE_URL is not set")
	}
	from, err := sqlitestore.New(ctx, open("sqlite", "seats.db"), sqlitestore.Config{})
	if err != nil {
		log.Fatal(err)
	}
	to, err := pgstore.NewTx(ctx, open("pgx", url), pgstore.Config{})
	if err != nil {
		log.Fatal(err)
	}
	copied, err := entity.CopyStore(ctx, entity.CopyConfig{From: from, To: to})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("copied", copied)
}

func open(driver, address string) *sql.DB {
	db, err := sql.Open(driver, address)
	if err != nil {
		log.Fatal(err)
	}
	return db
}
