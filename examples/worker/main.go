// Command worker demonstrates supervision. A bad job crashes a server, the supervisor
// restarts it, and the next job succeeds. Further crashes then exceed the restart
// limit, and the supervisor terminates.
//
//	go run ./examples/worker
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() { os.Exit(run(context.Background(), os.Stdout, os.Stderr)) }

// run is the program. It returns the exit code: 0, or 1 for a failure.
func run(ctx context.Context, stdout, stderr io.Writer) int {
	if err := work(ctx, stdout, "2", "3", "four", "5"); err != nil {
		fmt.Fprintf(stderr, "worker: %v\n", err)
		return 1
	}
	return 0
}

// A result is the reply to a job.
type result struct {
	Job    string `cbor:"job"`
	Square int    `cbor:"square"`
	Start  int    `cbor:"start"` // the instance of the worker that ran it, counted from 1
}

// square runs a job.
var square = genserver.Method[string, result]{Server: "worker", Name: "square"}

// worker returns the server's init function, which runs again at each restart.
func worker(starts *int) func(ctx context.Context, s *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		*starts++
		start := *starts
		square.Handle(s, func(_ context.Context, _ genserver.From, job string) (result, error) {
			n, err := strconv.Atoi(job)
			if err != nil {
				panic(err) // a deliberate bug: invalid jobs are not handled
			}
			return result{job, n * n, start}, nil
		})
		return nil
	}
}

// work sends jobs to a supervised worker, and prints the outcome of each.
func work(ctx context.Context, out io.Writer, jobs ...string) error {
	k, err := transport.Start(ctx, transport.Config{ID: "here", Cookie: transport.NewCookie()})
	if err != nil {
		return err
	}
	defer k.Close()
	starts := 0
	sup, err := genserver.Start(k, "supervisor", genserver.Supervise(genserver.Group{
		Strategy:  genserver.OneForOne,
		Intensity: 2,
		Period:    time.Minute,
		Children:  []genserver.Child{{Name: square.Server, Init: worker(&starts)}},
	}))
	if err != nil {
		return err
	}
	downs := make(chan genserver.Down, 1)
	watch := func() { genserver.Monitor(k, square.Server, func(d genserver.Down) { downs <- d }) }
	watch()

	for _, job := range jobs {
		r, err := square.Call(ctx, k, k.ID(), job)
		switch {
		case errors.Is(err, transport.ErrCrashed):
			fmt.Fprintf(out, "job %s crashed the worker\n", job)
			fmt.Fprintf(out, "monitor: %s is down\n", (<-downs).Ref)
			watch() // a monitor reports only one crash, so renew it
		case err != nil:
			return err
		default:
			fmt.Fprintf(out, "job %s: %d, from worker instance %d\n", job, r.Square, r.Start)
		}
	}

	var children []genserver.ChildStatus
	if children, err = genserver.Call[[]genserver.ChildStatus](ctx, k, "supervisor", "children", nil); err != nil {
		return err
	}
	for _, c := range children {
		fmt.Fprintf(out, "%s running: %v, restarts: %d\n", c.Name, c.Running, c.Restarts)
	}

	for range 2 { // exceed the restart limit
		if _, err := square.Call(ctx, k, k.ID(), "x"); err == nil {
			return errors.New("a non-numeric job succeeded")
		}
	}
	<-sup.Done()
	fmt.Fprintf(out, "supervisor: %v\n", sup.Err())
	return nil
}
