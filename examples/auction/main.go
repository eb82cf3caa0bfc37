// Command auction runs an auction on three processes, and kills one of them during the bidding.
// It then checks that every accepted bid counted once, every lot closed on time, and every winner
// paid exactly once. If not, it exits with code 1.
//
//	go run ./examples/auction
//	go run ./examples/auction -postgres postgres://localhost/test
//	go run ./examples/auction -mysql 'app:secret@tcp(localhost)/test'
//
// The application is auction.go, which you can copy; docs/entities/concepts.md explains it. This file
// starts the processes, and sale.go bids and checks from a fourth member, which hosts nothing.
// The default store is a temporary SQLite file. On a server, the program leaves its rows in
// the tables auction_example and auction_example_queue.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

type options struct {
	postgres, mysql  string
	late             time.Duration
	id, join, sqlite string // of a host process
}

func main() {
	var o options
	flag.StringVar(&o.postgres, "postgres", "", "`URL` of a PostgreSQL database to use instead of SQLite")
	flag.StringVar(&o.mysql, "mysql", "", "data source `name` of a MySQL database to use instead of SQLite")
	flag.DurationVar(&o.late, "late", 3*time.Second, "longest delay with which a lot still closes on time")
	flag.StringVar(&o.id, "id", "", "node `ID` of a host process (set by the program)")
	flag.StringVar(&o.join, "join", "", "seed `address` of a host process (set by the program)")
	flag.StringVar(&o.sqlite, "sqlite", "", "SQLite `file` of a host process (set by the program)")
	flag.Parse()
	twoStores := o.postgres != "" && o.mysql != ""
	if flag.NArg() > 0 || twoStores || o.late <= 0 || (o.id == "") != (o.join == "") || o.id == "" && o.sqlite != "" {
		flag.Usage()
		os.Exit(2)
	}
	role := run
	if o.id != "" {
		role = serve
	}
	if err := role(context.Background(), o, os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "auction: %v\n", err)
		os.Exit(1)
	}
}

// openStore is the only code that depends on the database.
func openStore(ctx context.Context, o options) (*sql.DB, entity.TxStore, error) {
	driver, source := "sqlite", o.sqlite
	if o.postgres != "" {
		driver, source = "pgx", o.postgres
	} else if o.mysql != "" {
		driver, source = "mysql", o.mysql
	}
	db, err := sql.Open(driver, source)
	if err != nil {
		return nil, nil, err
	}
	db.SetMaxIdleConns(16)
	var store entity.TxStore
	switch driver {
	case "pgx":
		store, err = pgstore.NewTx(ctx, db, pgstore.Config{Table: "auction_example"})
	case "mysql":
		store, err = mysqlstore.New(ctx, db, mysqlstore.Config{Table: "auction_example"})
	default:
		store, err = sqlitestore.New(ctx, db, sqlitestore.Config{})
	}
	if err != nil {
		db.Close()
		return nil, nil, err
	}
	return db, store, nil
}

func startNode(ctx context.Context, id string, join ...string) (*membership.Cluster, error) {
	return membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Join: join, Profile: membership.Local})
}

// serve is a host process. It prints a line when it is ready, and runs until its input ends, so
// that it cannot outlive its parent.
func serve(ctx context.Context, o options, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	db, store, err := openStore(ctx, o)
	if err != nil {
		return err
	}
	defer db.Close()
	node, err := startNode(ctx, o.id, o.join)
	if err != nil {
		return err
	}
	defer node.Close()
	if err := hostAuction(ctx, node, store); err != nil {
		return err
	}
	fmt.Fprintln(out, "ready")
	<-ctx.Done()
	return nil
}

// run starts three host processes, and holds a sale on them.
func run(ctx context.Context, o options, out io.Writer) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, time.Minute+o.late)
	defer cancel()
	dir, err := os.MkdirTemp("", "auction")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o.sqlite = filepath.Join(dir, "auction.db")
	db, store, err := openStore(ctx, o)
	if err != nil {
		return err
	}
	defer db.Close()
	node, err := startNode(ctx, "bidders")
	if err != nil {
		return err
	}
	defer node.Close()

	hosts := make(map[string]*exec.Cmd)
	for _, id := range []string{"n1", "n2", "n3"} {
		host, err := startHost(ctx, "-id", id, "-join", node.Addr(), "-sqlite", o.sqlite, "-postgres", o.postgres, "-mysql", o.mysql)
		if err != nil {
			return fmt.Errorf("start %s: %w", id, err)
		}
		defer func() { host.Process.Kill(); host.Wait() }()
		hosts[id] = host
		fmt.Fprintf(out, "%s is process %d\n", id, host.Process.Pid)
	}
	return sell(ctx, out, node, store, o.late, func(id string) error { return hosts[id].Process.Kill() })
}

// startHost runs this program as a host process, and waits until it is ready.
func startHost(ctx context.Context, args ...string) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = os.Stderr
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if !bufio.NewScanner(stdout).Scan() {
		return nil, fmt.Errorf("the process ended before it was ready: %v", cmd.Wait())
	}
	return cmd, nil
}
