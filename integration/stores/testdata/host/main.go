// Command host is one process of the tests in processes_postgres_test.go. They build it with
// this checkout and with a release, so it must keep to the released API.
//
// It hosts the kind "ledger", prints its address, and drains on SIGTERM. With -pool, it also
// serves the pool "relay", whose server passes its calls on to that kind.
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
	"github.com/clusterluck/clusterluck/transport/genserver"
	_ "github.com/jackc/pgx/v5/stdlib"
)

func main() {
	id := flag.String("id", "", "node ID")
	join := flag.String("join", "", "seed address")
	url := flag.String("store", "", "PostgreSQL URL; the default is memory mode")
	delay := flag.Duration("failover-delay", 0, "Kind.FailoverDelay")
	pooled := flag.Bool("pool", false, "serve the pool")
	flag.Parse()
	signaled, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	kind := entity.Kind[[]int]{Name: "ledger", Idle: time.Second, Init: func(_ context.Context, e *entity.Entity[[]int]) error {
		entity.Update(e, "append", func(_ context.Context, entries *[]int, n int) (struct{}, error) {
			*entries = append(*entries, n)
			return struct{}{}, nil
		})
		entity.Read(e, "read", func(_ context.Context, entries *[]int, _ struct{}) ([]int, error) { return *entries, nil })
		return nil
	}}
	kind.FailoverDelay = *delay
	if *url != "" {
		db, err := sql.Open("pgx", *url)
		check(err)
		db.SetMaxOpenConns(8)
		kind.Store, err = pgstore.NewTx(signaled, db, pgstore.Config{})
		check(err)
	}
	config := membership.Config{ID: *id, Addr: "127.0.0.1:0", Join: []string{*join}, Insecure: true, Logger: slog.Default()}
	node, err := membership.Start(context.Background(), config)
	check(err)
	host, err := entity.Start(signaled, node, kind)
	check(err)
	if *pooled {
		startRelay(node)
		check(node.Pool("relay").Register(signaled))
	}
	fmt.Println(node.Addr())

	<-signaled.Done()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if *pooled {
		check(node.Pool("relay").Drain(ctx))
	}
	check(host.Drain(ctx))
	check(node.Close())
}

// A relayed is the request of the pool's server.
type relayed struct {
	Key string
	N   int
}

func startRelay(node *membership.Cluster) {
	ledger := entity.NewClient(context.Background(), node, "ledger")
	_, err := genserver.Start(node.Kernel(), "relay", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "append", func(ctx context.Context, _ genserver.From, r relayed) (struct{}, error) {
			return entity.Call[struct{}](ctx, ledger, r.Key, "append", r.N)
		})
		return nil
	})
	check(err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
