package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	_ "github.com/jackc/pgx/v5/stdlib"
)

// openStore opens the PostgreSQL database in DATABASE_URL. Without that variable it returns nil,
// which selects memory mode.
func openStore() entity.Store {
	url := os.Getenv("DATABASE_URL")
	if url == "" {
		return nil
	}
	db, err := sql.Open("pgx", url)
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxIdleConns(16)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store, err := pgstore.NewTx(ctx, db, pgstore.Config{})
	if err != nil {
		log.Fatal(err)
	}
	return store
}
