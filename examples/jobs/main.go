// Command jobs is a distributed work queue that uses leases, so that no job is lost
// when a worker crashes or its node dies.
//
//	go run ./examples/jobs
//
// Node n1 runs the queue; see queue.go. Nodes n2, n3 and n4 each run a worker, which
// pulls a job from the queue whenever it is idle. A job is leased to the worker for a
// limited time, and is requeued if the lease expires without a result.
//
// The run includes two failures. One job crashes every worker that takes it: a
// supervisor restarts the worker each time, and the queue abandons the job after three
// attempts. Node n2 is also killed in the middle of a job. The queue is held in memory,
// so all jobs and results would be lost if n1 died.
//
// The four nodes run in one process and connect over loopback without a cookie (the
// shared cluster secret). To run them as separate processes, set Cookie instead of
// Insecure, and give each node a fixed Addr that later nodes pass to Meet to join the
// cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	queueNode = "n1"
	jobTime   = 50 * time.Millisecond // the duration of a job
	idleTime  = 5 * time.Millisecond  // the polling interval of an idle worker
)

func main() { os.Exit(run(context.Background(), os.Stdout, os.Stderr)) }

// run is the program. It returns the exit code: 0, or 1 for a failure.
func run(ctx context.Context, stdout, stderr io.Writer) int {
	nodes, err := startNodes(ctx, queueNode, "n2", "n3", "n4")
	defer func() {
		for _, c := range nodes {
			c.Close()
		}
	}()
	if err == nil {
		err = work(ctx, stdout, nodes[0], nodes[1].Kernel().Abort) // Abort acts like kill -9
	}
	if err != nil {
		fmt.Fprintf(stderr, "jobs: %v\n", err)
		return 1
	}
	return 0
}

// startNodes starts nodes that form one ring, and their servers. On failure it also
// returns the nodes that it has started, so that the caller can close them.
func startNodes(ctx context.Context, ids ...string) ([]*membership.Cluster, error) {
	var nodes []*membership.Cluster
	for _, id := range ids {
		c, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Profile: membership.Local})
		if err != nil {
			return nodes, err
		}
		nodes = append(nodes, c)
		if len(nodes) > 1 {
			if err := c.Meet(ctx, nodes[0].Addr()); err != nil {
				return nodes, err
			}
		}
		if _, err := startServer(c); err != nil {
			return nodes, err
		}
	}
	return nodes, nodes[0].WaitConverged(ctx)
}

// startServer starts the queue on the queue's node, and a supervised worker on any other.
func startServer(c *membership.Cluster) (*genserver.Server, error) {
	if c.ID() == queueNode {
		return genserver.Start(c.Kernel(), "queue", startQueue)
	}
	return genserver.Start(c.Kernel(), "supervisor", genserver.Supervise(genserver.Group{
		Intensity: 1000, // restarts per 5 s; high, because triesMax already limits the crashes of a bad job
		Children:  []genserver.Child{{Name: "worker", Init: startWorker}},
	}))
}

// startWorker is the worker's init function. It runs again after each crash, so the worker
// resumes pulling jobs.
func startWorker(_ context.Context, s *genserver.Server) error {
	const queue = "queue@" + queueNode
	genserver.Handle(s, "pull", func(ctx context.Context, _ genserver.From, _ struct{}) (struct{}, error) {
		for {
			l, err := genserver.Call[lease](ctx, s.Kernel(), queue, "take", nil)
			if err != nil {
				return struct{}{}, err // no job, or the queue is unreachable; the next tick retries
			}
			r := result{Lease: l, Factor: largestFactor(l.Number)}
			_, err = genserver.Call[struct{}](ctx, s.Kernel(), queue, "done", r)
			if err != nil && !errors.Is(err, errLate) {
				return struct{}{}, err
			}
		}
	})
	s.Every(idleTime, "pull", nil)
	return nil
}

// largestFactor returns the largest prime factor of n. It has a deliberate bug: it panics
// for 1, which has no prime factor.
func largestFactor(n int) int {
	time.Sleep(jobTime) // simulates slow work
	var factors []int
	for f := 2; n > 1; f++ {
		for ; n%f == 0; n /= f {
			factors = append(factors, f)
		}
	}
	return factors[len(factors)-1]
}

// work submits jobs, kills a node while they run, and prints which node completed each.
func work(ctx context.Context, out io.Writer, c *membership.Cluster, kill func()) error {
	numbers := []int{360, 97, 1001, 64, 2026, 8191, 30030, 1, 77, 121, 5040, 65537}
	if _, err := genserver.Call[struct{}](ctx, c.Kernel(), "queue", "add", numbers); err != nil {
		return err
	}
	time.Sleep(jobTime * 3 / 2) // each worker is at its second job now
	kill()

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	records, err := genserver.Call[[]record](ctx, c.Kernel(), "queue", "wait", nil)
	if err != nil {
		return err
	}
	for _, r := range records {
		if r.By == "" {
			fmt.Fprintf(out, "%5d: abandoned after timing out on %s\n", r.Number, strings.Join(r.Tries, ", "))
			continue
		}
		fmt.Fprintf(out, "%5d: largest factor %d, by %s", r.Number, r.Factor, r.By)
		if lost := r.Tries[:len(r.Tries)-1]; len(lost) > 0 {
			fmt.Fprintf(out, " after timing out on %s", strings.Join(lost, ", "))
		}
		fmt.Fprintln(out)
	}

	for _, m := range c.Members() {
		if m.ID == queueNode {
			continue
		}
		children, err := genserver.Call[[]genserver.ChildStatus](ctx, c.Kernel(), "supervisor@"+m.ID, "children", nil)
		if err != nil {
			fmt.Fprintf(out, "%s does not respond; status: %s\n", m.ID, m.Status)
			continue
		}
		fmt.Fprintf(out, "restarts of the worker on %s: %d\n", m.ID, children[0].Restarts)
	}
	return nil
}
