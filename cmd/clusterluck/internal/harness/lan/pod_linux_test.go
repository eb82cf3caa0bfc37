//go:build rollout

package lan_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file is the program that rollout_linux_test.go deploys.

// podEnv holds the podSpec of a child process, as JSON.
const podEnv = "ROLLOUT_POD"

// A podSpec configures one process.
type podSpec struct {
	ID, Addr, Cookie string
	Join             []string
	Client           bool
	Load             bool // it sends requests once it has joined
	Leave            bool // it leaves the ring before it closes
	Pool             bool // it serves and sends through a pool, and also casts
}

// A tally counts requests by their outcome. A process prints its own when it exits.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (t *tally) add(outcome string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[outcome]++
}

func TestMain(m *testing.M) {
	if os.Getenv(podEnv) == "" {
		testenv.Main(m)
		return
	}
	var spec podSpec
	if err := json.Unmarshal([]byte(os.Getenv(podEnv)), &spec); err != nil {
		log.Fatal(err)
	}
	if err := runPod(spec); err != nil {
		log.Fatal(err)
	}
}

// runPod runs a node until the standard input ends, and then stops it gracefully. Any input ends
// only its requests.
func runPod(spec podSpec) error {
	ctx := context.Background()
	running, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		os.Stdin.Read(make([]byte, 1))
		stop()
	}()

	node, err := membership.Start(ctx, membership.Config{
		ID: spec.ID, Addr: spec.Addr, Cookie: spec.Cookie, Join: spec.Join, Client: spec.Client,
		Logger: slog.New(slog.NewTextHandler(os.Stdout, nil)),
	})
	if err != nil {
		return err
	}
	go printMembers(node)
	outcomes := &tally{counts: make(map[string]int)}
	if spec.Pool {
		<-time.After(200 * time.Millisecond) // the node joins before its server exists
	}
	server, err := genserver.Start(node.Kernel(), "worker", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, n int) (int, error) { return n, nil })
		genserver.Handle(s, "count", func(_ context.Context, _ genserver.From, id string) (struct{}, error) {
			outcomes.add(handledPrefix + id)
			return struct{}{}, nil
		})
		return nil
	})
	if err != nil {
		return err
	}

	registers := spec.Pool && !spec.Client
	if spec.Load && node.WaitConverged(running) == nil {
		if registers {
			err = node.Pool("workers").Register(ctx)
		}
		send := request
		if spec.Pool {
			send = requestPool
		}
		fmt.Println("ready")
		sendLoad(running, func(n int) { send(node, n, outcomes) })
	}
	fmt.Println("idle")
	io.Copy(io.Discard, os.Stdin)

	if registers {
		err = errors.Join(err, node.Pool("workers").Drain(ctx))
	}
	if spec.Leave {
		_, leaveErr := node.Leave(ctx)
		err = errors.Join(err, leaveErr)
	}
	err = errors.Join(err, server.Stop(ctx), node.Close())
	text, _ := json.Marshal(outcomes.counts)
	fmt.Printf("tally %s\n", text)
	return err
}

// printMembers prints the addresses of the live members after each change.
func printMembers(node *membership.Cluster) {
	var last string
	for {
		updated := node.Updated()
		var addrs []string
		for _, m := range node.Members() {
			if m.Status == membership.StatusAlive {
				addrs = append(addrs, m.Addr)
			}
		}
		if line := strings.Join(addrs, " "); line != last {
			fmt.Println("alive:", line)
			last = line
		}
		select {
		case <-updated:
		case <-node.Kernel().Done():
			return
		}
	}
}

// sendLoad begins a request every 20 ms until running ends, and then waits for those in flight.
func sendLoad(running context.Context, send func(n int)) {
	var requests sync.WaitGroup
	defer requests.Wait()
	tick := time.Tick(20 * time.Millisecond)
	for n := 0; running.Err() == nil; n++ {
		requests.Go(func() { send(n) })
		<-tick
	}
}

// request makes one call, without a retry. Its timeout is shorter than that of a dial.
func request(node *membership.Cluster, n int, outcomes *tally) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	call := membership.KeyCall{Key: strconv.Itoa(n), Server: "worker", Event: "echo", Value: n, Copies: 3}
	outcomes.add("calls")
	if reply, err := membership.CallKey[int](ctx, node, call); err != nil || reply != n {
		outcomes.add("failed")
		node.Logger().Error("call failed", "sent", n, "reply", reply, "err", err)
	}
}

// handledPrefix, followed by the ID of a cast, is the outcome that counts the runs of its handler.
const handledPrefix = "handled "

// requestPool is like request, but sends one call and one cast to the pool.
func requestPool(node *membership.Cluster, n int, outcomes *tally) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	pool, id := node.Pool("workers"), rand.Text()
	outcomes.add("casts")
	castErr := pool.Cast(ctx, membership.KeyCall{Key: id, Server: "worker", Event: "count", Value: id})
	outcomes.add("calls")
	reply, callErr := membership.CallPool[int](ctx, pool, membership.KeyCall{Key: strconv.Itoa(n), Server: "worker", Event: "echo", Value: n})
	if err := errors.Join(castErr, callErr); err != nil || reply != n {
		outcomes.add("failed")
		node.Logger().Error("request failed", "sent", n, "reply", reply, "err", err)
	}
}
