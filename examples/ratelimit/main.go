// Command ratelimit is an HTTP rate limiter whose three processes share one limit: five
// requests per key per minute. Start it, and send requests to any of the three ports:
//
//	go run ./examples/ratelimit
//	curl -i http://127.0.0.1:8002/alice
//
// Each key's count is an entity. If you kill the second or third process with SIGTERM, it
// hands its counts to the others. Ctrl-C stops all three. Arguments replace the addresses.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
)

const limit, period = 5, time.Minute

// callTimeout limits a client's wait.
const callTimeout = 10 * time.Second

// A window counts the requests of one key until it ends.
type window struct {
	Count int
	End   time.Time
}

var take = entity.Method[struct{}, window]{Kind: "limiter", Name: "take"}

var limiter = entity.Kind[window]{Name: "limiter", Idle: period, Expire: 2 * period,
	FailoverDelay: -1, // a count is not worth waiting for if its host is down
	Handlers: []entity.Handler[window]{
		entity.Handle(take, func(_ context.Context, tx *entity.Tx[window], _ struct{}) (window, error) {
			if now := time.Now(); now.After(tx.State.End) {
				*tx.State = window{End: now.Add(period)}
			}
			tx.State.Count++
			return *tx.State, nil
		}),
	},
}

func handler(node *membership.Cluster) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		switch used, err := take.Call(ctx, node, r.URL.Path, struct{}{}); {
		case errors.Is(err, entity.ErrKey):
			http.Error(w, "invalid key", http.StatusBadRequest)
		case err != nil:
			log.Printf("request failed: %q", err) // not for the client: it can name internal addresses
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		case used.Count > limit:
			w.Header().Set("Retry-After", fmt.Sprint(int(time.Until(used.End).Seconds())+1))
			http.Error(w, "too many requests", http.StatusTooManyRequests)
		default:
			fmt.Fprintln(w, limit-used.Count, "left")
		}
	})
}

func main() {
	config := membership.Config{ID: fmt.Sprint(os.Getpid()), Addr: "127.0.0.1:0", Insecure: true}
	// Warnings would report the insecure mode, and the counts that Ctrl-C discards.
	config.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	flag.Func("join", "seed `address`", func(s string) error { config.Join = []string{s}; return nil })
	flag.Parse()
	addrs := flag.Args()
	if len(addrs) == 0 {
		addrs = []string{"127.0.0.1:8001", "127.0.0.1:8002", "127.0.0.1:8003"}
	}
	if err := run(config, addrs[0], addrs[1:]); err != nil {
		log.Fatal(err)
	}
	log.Printf("process %s has stopped", config.ID)
}

// run serves HTTP on addr until a signal arrives, and starts a process for each of others.
func run(config membership.Config, addr string, others []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var children sync.WaitGroup
	defer children.Wait()
	defer stop()
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	err = service.Run(ctx, service.Config{
		Node: config, Kinds: []service.Kind{service.Host(limiter)}, Handler: handler, Listener: listener,
		StopTimeout: 2 * time.Second, DrainTimeout: 2 * time.Second,
		OnReady: func(node *membership.Cluster) {
			log.Printf("process %s serves http://%s", node.ID(), listener.Addr())
			for _, other := range others {
				child := exec.CommandContext(ctx, os.Args[0], "-join", node.Addr(), other)
				child.Stderr, child.Cancel = os.Stderr, func() error { return child.Process.Signal(syscall.SIGTERM) }
				children.Go(func() {
					if err := child.Run(); child.Process == nil {
						log.Print(err)
					}
				})
			}
		},
	})
	if errors.Is(err, entity.ErrNoHost) {
		return nil // all processes are stopping, so none can take the counts
	}
	return err
}
