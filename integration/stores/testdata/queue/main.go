// Command queue is one process of the test in upgrade_postgres_test.go. The test builds it with this
// checkout and with a release, so it must keep to the released API.
//
// It hosts the kind "inbox", prints its address, and drains on SIGTERM.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os/signal"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	_ "github.com/jackc/pgx/v5/stdlib"
)

// A letter mirrors the type of that name in the test.
type letter struct {
	N        int
	To       string
	At       time.Time
	Work     time.Duration
	Failures int
	Guarded  bool
}

type inbox struct {
	Received []int // negated if a letter was early
	Opened   bool
	Held     letter
}

type (
	none = struct{}
	tx   = entity.Tx[inbox]
)

func method(name string) entity.Method[letter, none] {
	return entity.Method[letter, none]{Kind: "inbox", Name: name}
}

func receive(_ context.Context, tx *tx, l letter) (none, error) {
	if tx.Attempt() <= l.Failures || l.Guarded && !tx.State.Opened {
		return none{}, fmt.Errorf("letter %d was refused", l.N)
	}
	if time.Now().Before(l.At) {
		l.N = -l.N
	}
	time.Sleep(l.Work)
	tx.State.Received = append(tx.State.Received, l.N)
	return none{}, nil
}

func inboxes(store entity.Store) entity.Kind[inbox] {
	return entity.Kind[inbox]{
		Name: "inbox", Store: store, Idle: time.Second, MaxDeliveries: 8, MaxAttempts: 3,
		Handlers: []entity.Handler[inbox]{
			entity.Handle(method("receive"), receive),
			entity.Handle(method("send"), func(_ context.Context, tx *tx, l letter) (none, error) {
				method("receive").SendAt(tx, l.To, l, l.At)
				return none{}, nil
			}),
			entity.Handle(method("hold"), func(_ context.Context, tx *tx, l letter) (none, error) {
				tx.State.Held = l
				return none{}, nil
			}),
			entity.Alarm(func(in *inbox) time.Time { return in.Held.At }, func(_ context.Context, tx *tx) error {
				method("receive").Send(tx, tx.State.Held.To, tx.State.Held)
				tx.State.Held = letter{}
				return nil
			}),
			entity.Handle(method("open"), func(_ context.Context, tx *tx, _ letter) (none, error) {
				tx.State.Opened = true
				return none{}, nil
			}),
			entity.HandleView(entity.View[none, []int]{Kind: "inbox", Name: "read"}, func(_ context.Context, in *inbox, _ none) ([]int, error) {
				return in.Received, nil
			}),
		},
	}
}

func main() {
	id := flag.String("id", "", "node ID")
	join := flag.String("join", "", "seed address")
	url := flag.String("store", "", "PostgreSQL URL")
	flag.Parse()
	signaled, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	db, err := sql.Open("pgx", *url)
	check(err)
	db.SetMaxOpenConns(8)
	db.SetMaxIdleConns(8)
	store, err := pgstore.NewTx(signaled, db, pgstore.Config{})
	check(err)
	config := membership.Config{ID: *id, Addr: "127.0.0.1:0", Join: []string{*join}, Insecure: true, Logger: slog.Default()}
	node, err := membership.Start(context.Background(), config)
	check(err)
	host, err := entity.Start(signaled, node, inboxes(store))
	check(err)
	fmt.Println(node.Addr())

	<-signaled.Done()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check(host.Drain(ctx))
	check(node.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
