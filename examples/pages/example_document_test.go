package pages_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
)

// This example, shown in docs/entities/query-entities.md, finds the large carts.
func Example_documents() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	db, err := sql.Open("sqlite", filepath.Join(dir, "entities.db")+"?_pragma=busy_timeout(10000)")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	store, err := sqlitestore.New(ctx, db, sqlitestore.Config{})
	if err != nil {
		log.Fatal(err)
	}
	node, carts := startNode(ctx, "a"), carts
	defer node.Close()

	carts.Document = func(c *Cart) any {
		return struct{ Size int }{len(c.Items)}
	}

	startHost(ctx, node, carts, store)
	for _, user := range []string{"user:1", "user:2", "user:2"} {
		if _, err := add.Call(ctx, node, user, "tea"); err != nil {
			log.Fatal(err)
		}
	}

	rows, err := db.QueryContext(ctx, `SELECT key FROM clusterluck_entities_docs
		WHERE kind = 'cart' AND doc->>'Size' >= ? ORDER BY key LIMIT 50`, 2)

	if err != nil {
		log.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		var key string
		err := rows.Scan(&key)
		fmt.Println(key, err)
	}
	if err := rows.Err(); err != nil {
		log.Fatal(err)
	}
	// Output: user:2 <nil>
}
