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
	Pool             bool // it serves and sends through pools, and also casts
	CastSize         int  // if positive, it sends only casts of that many bytes, one at a time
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
	servers := make(map[string]*genserver.Server)
	for _, name := range stages {
		servers[name], err = genserver.Start(node.Kernel(), name, serveStage(node, outcomes))
		if err != nil {
			return err
		}
	}

	registers := spec.Pool && !spec.Client
	if spec.Load && node.WaitConverged(running) == nil {
		if registers {
			err = errors.Join(node.Pool(secondStage).Register(ctx), node.Pool(firstStage).Register(ctx))
		}
		fmt.Println("ready")
		switch {
		case spec.CastSize > 0:
			produce(running, node, spec.CastSize, outcomes)
		case spec.Pool:
			sendLoad(running, func(n int) { requestPool(node, n, outcomes) })
		default:
			sendLoad(running, func(n int) { request(node, n, outcomes) })
		}
	}
	fmt.Println("idle")
	io.Copy(io.Discard, os.Stdin)

	if registers {
		for _, name := range stages {
			err = errors.Join(err, node.Pool(name).Drain(ctx), servers[name].Stop(ctx))
		}
	}
	if spec.Leave {
		_, leaveErr := node.Leave(ctx)
		err = errors.Join(err, leaveErr)
	}
	err = errors.Join(err, servers[firstStage].Stop(ctx), node.Close())
	text, _ := json.Marshal(outcomes.counts)
	fmt.Printf("tally %s\n", text)
	return err
}

// The servers of a pod, and their pools. The first passes each cast on to the second.
const firstStage, secondStage = "worker", "counter"

var stages = []string{firstStage, secondStage}

// A parcel is the request of a cast.
type parcel struct {
	ID      string
	Padding []byte
}

// serveStage returns the init function of both servers. Their Async functions stand for I/O.
func serveStage(node *membership.Cluster, outcomes *tally) func(context.Context, *genserver.Server) error {
	wait := func(ctx context.Context) error {
		select {
		case <-time.After(30 * time.Millisecond):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	return func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, n int) (int, error) { return n, nil })
		genserver.Handle(s, "fetch", func(ctx context.Context, from genserver.From, size int) ([]byte, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) ([]byte, error) { return make([]byte, size), wait(ctx) })
		})
		genserver.Handle(s, "count", func(ctx context.Context, from genserver.From, p parcel) (struct{}, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (none struct{}, _ error) {
				if err := wait(ctx); err != nil {
					return none, err
				}
				if s.Name() == firstStage {
					return none, castParcel(ctx, node, secondStage, parcel{ID: p.ID})
				}
				outcomes.add(handledPrefix + p.ID)
				return none, nil
			})
		})
		return nil
	}
}

func castParcel(ctx context.Context, node *membership.Cluster, stage string, p parcel) error {
	return node.Pool(stage).Cast(ctx, membership.KeyCall{Key: stage + p.ID, Server: stage, Event: "count", Value: p})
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
	call := membership.KeyCall{Key: strconv.Itoa(n), Server: firstStage, Event: "echo", Value: n, Copies: 3}
	outcomes.add("calls")
	if reply, err := membership.CallKey[int](ctx, node, call); err != nil || reply != n {
		outcomes.add("failed")
		node.Logger().Error("call failed", "sent", n, "reply", reply, "err", err)
	}
}

// handledPrefix, followed by the ID of a cast, is the outcome that counts the runs of its handler.
const handledPrefix = "handled "

// requestPool is like request, but sends one call and one cast to the pool. Every tenth reply has 300 KiB.
func requestPool(node *membership.Cluster, n int, outcomes *tally) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	outcomes.add("casts")
	castErr := castParcel(ctx, node, firstStage, parcel{ID: rand.Text()})

	size := 1
	if n%10 == 0 {
		size = 300 << 10
	}
	outcomes.add("calls")
	call := membership.KeyCall{Key: strconv.Itoa(n), Server: firstStage, Event: "fetch", Value: size}
	reply, callErr := membership.CallPool[[]byte](ctx, node.Pool(firstStage), call)
	if err := errors.Join(castErr, callErr); err != nil || len(reply) != size {
		outcomes.add("failed")
		node.Logger().Error("request failed", "want", size, "got", len(reply), "err", err)
	}
}

// produce casts without a deadline until running ends. It prints the duration of a cast that was blocked.
func produce(running context.Context, node *membership.Cluster, size int, outcomes *tally) {
	padding := make([]byte, size)
	for tick := time.Tick(10 * time.Millisecond); running.Err() == nil; <-tick {
		began := time.Now()
		outcomes.add("casts")
		if err := castParcel(context.Background(), node, firstStage, parcel{rand.Text(), padding}); err != nil {
			outcomes.add("failed")
			node.Logger().Error("cast failed", "err", err)
		}
		if took := time.Since(began); took > time.Second {
			fmt.Println("resumed after", took)
		}
	}
}
