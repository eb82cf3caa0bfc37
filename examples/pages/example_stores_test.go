package pages_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/service"
	_ "modernc.org/sqlite"
)

// This example is shown in docs/entities/use-a-database.md#sqlite.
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
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return sqlitestore.New(ctx, db, sqlitestore.Config{}) // creates its tables
	})

	opened, err := store.Open(ctx)
	fmt.Printf("%T %v\n", opened, err)
	// Output: *sqlitestore.Store <nil>
}

// This example, shown in docs/entities/use-a-database.md#postgresql, needs a database, so it is only compiled.
func Example_postgres() {
	ctx := context.Background()

	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL")) // import _ "github.com/jackc/pgx/v5/stdlib"
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxIdleConns(16)
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return pgstore.NewTx(ctx, db, pgstore.Config{}) // creates its tables
	})

	fmt.Println(store.Open(ctx))
}

// This example, shown in docs/entities/use-a-database.md#mysql, needs a database, so it is only compiled.
func Example_mysql() {
	ctx := context.Background()

	db, err := sql.Open("mysql", os.Getenv("MYSQL_DSN")) // import _ "github.com/go-sql-driver/mysql"
	if err != nil {
		log.Fatal(err)
	}
	db.SetMaxIdleConns(16)
	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return mysqlstore.New(ctx, db, mysqlstore.Config{}) // creates its tables
	})

	fmt.Println(store.Open(ctx))
}

var (
	welcomeUser = entity.Method[string, struct{}]{Kind: "user", Name: "welcome"}
	endTrial    = entity.Method[struct{}, struct{}]{Kind: "user", Name: "end-trial"}
)

// signUp is shown in docs/entities/enqueue-a-message.md.
func signUp(ctx context.Context, db *sql.DB, store *sqlitestore.Store, user string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, `INSERT INTO users (id) VALUES ($1)`, user); err != nil {
		return err
	}
	if err := welcomeUser.Enqueue(ctx, store.InTx(tx), user, "pro"); err != nil {
		return err
	}
	if err := endTrial.EnqueueAt(ctx, store.InTx(tx), user, struct{}{}, time.Now().AddDate(0, 0, 14)); err != nil {
		return err
	}
	return tx.Commit()
}

func TestSignUpEnqueuesOnce(t *testing.T) {
	ctx := t.Context()
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "app.db")+"?_pragma=busy_timeout(5000)&_txlock=immediate")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	store, err := sqlitestore.New(ctx, db, sqlitestore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec(`CREATE TABLE users (id TEXT PRIMARY KEY)`); err != nil {
		t.Fatal(err)
	}
	first, second := signUp(ctx, db, store, "user:42"), signUp(ctx, db, store, "user:42")
	rows, _, err := store.ReadQueue(ctx, "")
	if first != nil || second == nil || len(rows) != 2 {
		t.Errorf("got the errors %v and %v, and %d messages (%v), want only those of the first sign-up", first, second, len(rows), err)
	}
}
