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
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const limit, period = 5, time.Minute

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

func handler(node *membership.Cluster) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch used, err := take.Call(r.Context(), node, r.URL.Path, struct{}{}); {
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case used.Count > limit:
			w.Header().Set("Retry-After", fmt.Sprint(int(time.Until(used.End).Seconds())+1))
			http.Error(w, "too many requests", http.StatusTooManyRequests)
		default:
			fmt.Fprintln(w, limit-used.Count, "left")
		}
	}
}

func main() {
	config := membership.Config{ID: fmt.Sprint(os.Getpid()), Addr: "127.0.0.1:0", Insecure: true}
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
	signaled, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	node, err := membership.Start(context.Background(), config) // the node must outlive the signal in order to drain
	if err != nil {
		return err
	}
	defer node.Close()
	host, err := entity.Start(signaled, node, limiter)
	if err != nil {
		return err
	}
	for _, other := range others {
		child := exec.CommandContext(signaled, os.Args[0], "-join", node.Addr(), other)
		child.Stderr, child.Cancel = os.Stderr, func() error { return child.Process.Signal(syscall.SIGTERM) }
		if err := child.Start(); err != nil {
			return err
		}
		defer func() { stop(); child.Wait() }()
	}
	server := &http.Server{Handler: handler(node), ReadHeaderTimeout: 10 * time.Second}
	go server.Serve(listener)
	log.Printf("process %s serves http://%s", node.ID(), listener.Addr())
	<-signaled.Done()
	if shutDown(server.Shutdown) != nil {
		server.Close() // a client is slow or silent
	}
	if err := shutDown(host.Drain); !errors.Is(err, entity.ErrNoHost) {
		return err
	}
	return nil // all processes are stopping, so none can take the counts
}

// shutDown runs one step of the shutdown. Each step has its own deadline, because one silent
// connection makes Shutdown use up all of its time.
func shutDown(step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return step(ctx)
}
