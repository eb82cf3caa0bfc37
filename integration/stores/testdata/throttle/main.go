// Command throttle is one process of the test in throttle_postgres_test.go. It hosts the kind of
// docs/entities/throttle-a-service.md, prints its address, and drains on SIGTERM.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	_ "github.com/jackc/pgx/v5/stdlib"
)

var post = entity.Method[string, struct{}]{Kind: "webhook", Name: "post"}

func webhooks(client *http.Client, url string) entity.Kind[struct{}] {
	return entity.Kind[struct{}]{
		Name:          "webhook",
		MaxRate:       20, // per second, in the whole cluster
		MaxDeliveries: 8,  // at the same time, on each host
		Handlers: []entity.Handler[struct{}]{
			entity.Handle(post, func(ctx context.Context, tx *entity.Tx[struct{}], body string) (struct{}, error) {
				return struct{}{}, request(ctx, client, url, tx.Key(), body)
			}),
		},
	}
}

func request(ctx context.Context, client *http.Client, url, id, body string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", id)
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusTooManyRequests:
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // 0 if it is missing or a date
		return entity.RetryAfter(time.Duration(max(seconds, 1)) * time.Second)
	case resp.StatusCode >= 300:
		return fmt.Errorf("got the status %s", resp.Status)
	}
	return nil
}

var fanOut = entity.Method[[]string, struct{}]{Kind: "webhook", Name: "fan-out"}

func sendToEach(_ context.Context, tx *entity.Tx[struct{}], keys []string) (struct{}, error) {
	for _, key := range keys {
		post.Send(tx, key, key)
	}
	return struct{}{}, nil
}

func main() {
	id := flag.String("id", "", "node ID")
	join := flag.String("join", "", "seed address")
	store := flag.String("store", "", "PostgreSQL URL")
	service := flag.String("service", "", "URL of the service")
	flag.Parse()
	signaled, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	kind := webhooks(http.DefaultClient, *service)
	kind.Handlers = append(kind.Handlers, entity.Handle(fanOut, sendToEach))
	db, err := sql.Open("pgx", *store)
	check(err)
	db.SetMaxOpenConns(8)
	db.SetMaxIdleConns(8)
	kind.Store, err = pgstore.NewTx(signaled, db, pgstore.Config{})
	check(err)
	config := membership.Config{ID: *id, Addr: "127.0.0.1:0", Join: []string{*join}, Insecure: true, Logger: slog.Default()}
	node, err := membership.Start(context.Background(), config)
	check(err)
	host, err := entity.Start(signaled, node, kind)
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
