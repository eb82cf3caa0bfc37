package pages_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
)

// The code of this file is shown in docs/entities/write-a-script.md.

func upgradeAll(ctx context.Context, store *service.Store, names []string) error {
	queue, err := store.Enqueuer(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := openAccount.EnqueueWithID(ctx, queue, name, "spring-upgrade", "pro"); err != nil {
			return err
		}
	}
	return nil
}

func printPlan(ctx context.Context, out io.Writer, store *service.Store, name string) error {
	app, err := service.Start(ctx, store, service.Config{Node: membership.Config{Client: true}})
	if err != nil {
		return err
	}
	defer app.Close()

	plan, err := readPlan.Call(ctx, app.Node(), name, struct{}{})
	if err != nil {
		return err
	}
	fmt.Fprintln(out, plan)
	return nil
}

func newAdmin(node *membership.Cluster, kind string) (entity.Admin, error) {
	for _, m := range node.Members() {
		if m.Status == membership.StatusAlive && m.Hosts(kind) {
			return entity.Admin{Kernel: node.Kernel(), Node: m.ID}, nil
		}
	}
	return entity.Admin{}, fmt.Errorf("no live instance hosts %s", kind)
}

func retryParked(ctx context.Context, out io.Writer, admin entity.Admin, kind string) error {
	rows, err := admin.Pending(ctx, kind, 100)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if !row.Parked {
			continue
		}
		fmt.Fprintf(out, "retrying %s, which failed with: %s\n", row.Key, row.Error)
		if _, err := admin.Retry(ctx, kind, row.ID); err != nil {
			return err
		}
	}
	return nil
}

func TestScriptEnqueuesAndCalls(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	file := filepath.Join(t.TempDir(), "app.db")
	if err := upgradeAll(ctx, fileStore(t, file), []string{"ada"}); err != nil {
		t.Fatal(err)
	}

	sent := make(chan string, 10)
	mail := mailer(func(_ context.Context, _, text string) error {
		sent <- text
		return nil
	})
	store := fileStore(t, file)
	startInstance(t, store, service.HostWithStore(accounts, store), service.HostWithStore(mail, store))
	wantMail(t, sent, "welcome, ada")

	var out strings.Builder
	if err := printPlan(ctx, &out, fileStore(t, file), "ada"); err != nil || out.String() != "pro\n" {
		t.Errorf("printed %q with the error %v, want the plan pro", &out, err)
	}
}

func TestScriptRetriesAParkedMessage(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var repaired atomic.Bool
	sent := make(chan string, 10)
	mail := mailer(func(_ context.Context, _, text string) error {
		if !repaired.Load() {
			return errors.New("the provider is down")
		}
		sent <- text
		return nil
	})
	mail.MaxAttempts = 1
	file := filepath.Join(t.TempDir(), "app.db")
	store := fileStore(t, file)
	app := startInstance(t, store, service.HostWithStore(accounts, store), service.HostWithStore(mail, store))
	if _, err := openAccount.Call(ctx, app.Node(), "ada", "pro"); err != nil {
		t.Fatal(err)
	}

	admin := entity.Admin{Kernel: app.Node().Kernel(), Node: app.Node().ID()}
	for tick := time.Tick(20 * time.Millisecond); ; <-tick {
		rows, err := admin.Pending(ctx, "mail", 1)
		if err != nil {
			t.Fatal(err)
		}
		if len(rows) == 1 && rows[0].Parked {
			break
		}
	}
	repaired.Store(true)

	client, err := service.Start(ctx, fileStore(t, file), service.Config{Node: membership.Config{Client: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	remote, err := newAdmin(client.Node(), "mail")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := retryParked(ctx, &out, remote, "mail"); err != nil || !strings.Contains(out.String(), "the provider is down") {
		t.Fatalf("printed %q with the error %v, want the cause of the failure", &out, err)
	}
	wantMail(t, sent, "welcome, ada")
}
