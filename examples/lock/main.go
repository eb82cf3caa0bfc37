// Command lock implements a distributed lock and a semaphore, and shows how a fencing token
// stops a holder that was paused past the end of its lease.
//
//	go run ./examples/lock
//
// A semaphore is an entity in store mode whose state lists its leases; see semaphore.go and
// docs/entities/use-locks.md. A lock is a semaphore with one slot. Leases expire by the hosts' clocks,
// so that a crashed holder does not block the others. Expiry alone is not safe: the
// protected resource must check tokens, as resource.go does.
//
// The three nodes run in one process and share a temporary SQLite file, so the program needs
// no external service. Hosts on several machines need PostgreSQL: open db with a driver such
// as github.com/jackc/pgx/v5/stdlib, and replace the call of sqlitestore.New with:
//
//	store, err := pgstore.NewTx(ctx, db, pgstore.Config{})
package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	_ "modernc.org/sqlite"
)

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "lock: %v\n", err)
		os.Exit(1)
	}
}

// run starts three hosts on loopback, and uses a lock and a semaphore through them.
func run(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "lock")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	db, err := sql.Open("sqlite", filepath.Join(dir, "locks.db"))
	if err != nil {
		return err
	}
	defer db.Close()
	store, err := sqlitestore.New(ctx, db, sqlitestore.Config{})
	if err != nil {
		return err
	}
	var seeds []string
	var nodes []*membership.Cluster
	for _, id := range []string{"n1", "n2", "n3"} {
		node, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Join: seeds})
		if err != nil {
			return err
		}
		defer node.Close()
		if _, err := entity.Start(ctx, node, semaphores(store)); err != nil {
			return err
		}
		seeds, nodes = append(seeds, node.Addr()), append(nodes, node)
	}
	if err := showLock(ctx, out, nodes[0], nodes[1]); err != nil {
		return err
	}
	return showSemaphore(ctx, out, nodes[2])
}

// showLock lets client a stall while it holds a lock, until client b has taken it over.
func showLock(ctx context.Context, out io.Writer, a, b *membership.Cluster) error {
	const ttl = 500 * time.Millisecond
	lockA, lockB := semaphore{a, "report", 1, ttl}, semaphore{b, "report", 1, ttl}
	var report resource

	first, err := lockA.acquire(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "a holds the lock with token %d, and is paused\n", first.Token)

	second, err := lockB.acquire(ctx) // waits for the first lease to expire
	if err != nil {
		return err
	}
	if err := report.write(second, "written by b"); err != nil {
		return err
	}
	fmt.Fprintf(out, "b holds the lock with token %d, and writes\n", second.Token)

	fmt.Fprintf(out, "a resumes and writes: %v\n", report.write(first, "written by a"))
	if _, err := lockA.renew(ctx, first); err != nil {
		fmt.Fprintln(out, "a cannot renew its lease")
	}
	fmt.Fprintf(out, "the report is %q\n", report.read(0))
	return lockB.release(ctx, second)
}

// showSemaphore passes three workers through a semaphore with two slots.
func showSemaphore(ctx context.Context, out io.Writer, c *membership.Cluster) error {
	uploads := semaphore{c, "uploads", 2, time.Minute}
	var held []lease
	for worker := 1; worker <= 3; worker++ {
		if len(held) == uploads.slots {
			if err := uploads.release(ctx, held[0]); err != nil {
				return err
			}
			fmt.Fprintf(out, "worker 1 releases slot %d\n", held[0].Slot)
		}
		l, err := uploads.acquire(ctx)
		if err != nil {
			return err
		}
		held = append(held, l)
		fmt.Fprintf(out, "worker %d holds slot %d\n", worker, l.Slot)
	}
	return nil
}
