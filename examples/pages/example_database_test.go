//go:build postgres

package pages_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/service"
	_ "github.com/jackc/pgx/v5/stdlib"
)

// The code of this file is shown in docs/entities/test-entities.md#test-with-a-real-database. TestPostgresGuides in
// integration/stores supplies the server.

func newTestStore(t *testing.T) *service.Store {
	url := os.Getenv("TEST_DATABASE_URL")
	if url == "" {
		t.Fatal("TEST_DATABASE_URL is not set")
	}
	db, err := sql.Open("pgx", url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })

	schema := "test_" + strings.ToLower(rand.Text())
	if _, err := db.Exec("CREATE SCHEMA " + schema); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := db.Exec("DROP SCHEMA " + schema + " CASCADE"); err != nil {
			t.Error(err)
		}
	})
	return service.NewStore(func(ctx context.Context) (entity.Store, error) {
		return pgstore.NewTx(ctx, db, pgstore.Config{Table: schema + ".entities", MaxConns: 4})
	})
}

func TestNewAccountGetsAMail(t *testing.T) {
	t.Parallel()
	sent := make(chan string, 10)
	mail := mailer(func(_ context.Context, _, text string) error {
		sent <- text
		return nil
	})
	store := newTestStore(t)
	app := startInstance(t, store, service.HostWithStore(accounts, store), service.HostWithStore(mail, store))

	if _, err := openAccount.Call(t.Context(), app.Node(), "ada", "pro"); err != nil {
		t.Fatal(err)
	}
	select {
	case text := <-sent:
		if text != "welcome, ada" {
			t.Errorf("sent %q, want a welcome", text)
		}
	case <-time.After(time.Minute):
		t.Error("no mail was sent")
	}
}
