package trial

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/counter"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// NewDemoCommand returns the command demo.
func NewDemoCommand(e *app.Env) *cobra.Command {
	var keep bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "run a short demo of cluster formation, failover and moving state",
		Long: `demo starts three nodes as separate processes on free local ports. It sends them requests, kills
one, and restarts it. Then it checks that entity counters keep their values while a fourth node joins
and another drains. It prints the time that each step takes, and cleans up when it exits.`,
		Example: "  clusterluck demo\n  clusterluck demo --keep",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return watched(cmd.Context(), e, func(ctx context.Context) error { return runDemo(ctx, e, keep) })
		},
	}
	cmd.Flags().BoolVar(&keep, "keep", false, "keep the nodes running until Ctrl-C, to explore the live page")
	return cmd
}

// NewStageCommand returns the hidden command that the child processes of demo, soak and
// chaos run.
func NewStageCommand(e *app.Env) *cobra.Command {
	return &cobra.Command{
		Use:    "stage-node SETUP",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			signal.Ignore(os.Interrupt) // the parent process handles Ctrl-C, and stops this one
			return stage.Play(cmd.Context(), args[0], e.Getenv(stage.CookieEnv), e.Stdin, e.Stdout, LivePage)
		},
	}
}

// watched runs f with a context that also ends when the terminal or the output pipe is closed. By
// default those would kill the process before f could remove its directories.
func watched(ctx context.Context, e *app.Env, f func(context.Context) error) error {
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE) // makes writes return an error instead
	defer signal.Stop(broken)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		open, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
		ctx = open
	}
	ctx, stop := cli.WhileRead(ctx, e.Stdout)
	defer stop()
	err := f(ctx)
	if err != nil && errors.Is(context.Cause(ctx), cli.ErrUnread) {
		return cli.ErrUnread
	}
	return err
}

// A show is a running demo.
type show struct {
	*app.Env
	stage *stage.Stage
	nodes []*stage.Node
	tool  *client.Client // connected to the first node
}

// runDemo runs the demo. Each step announces itself before it starts, so that the user is
// not left waiting without output.
func runDemo(ctx context.Context, e *app.Env, keep bool) error {
	s, remove, err := stage.NewTemp()
	if err != nil {
		return err
	}
	defer remove()
	d := &show{Env: e, stage: s}
	defer d.end()
	for _, step := range []func(context.Context) error{d.start, d.share, d.call, d.kill, d.restart, d.entities} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if !keep {
		d.end()
		d.say("\nAll nodes have stopped. Use --keep to leave them running and explore the live page.")
		return nil
	}
	cookie := filepath.Join(s.Dir, "cookie")
	if err := app.WriteNew(cookie, s.Cookie+"\n"); err != nil {
		return err
	}
	host, port, _ := strings.Cut(d.nodes[0].Addr, ":")
	d.say("\nThe nodes run until you press Ctrl-C. Open %s, or query them from another terminal:\n  clusterluck -H %s -p %s --cookie-file %s status", d.nodes[0].Page, host, port, cookie)
	<-ctx.Done()
	return nil
}

func (d *show) say(format string, args ...any) { fmt.Fprintf(d.Stdout, format+"\n", args...) }

// took returns the elapsed time, rounded for display.
func took(since time.Time) time.Duration {
	t := time.Since(since)
	switch {
	case t > 10*time.Second:
		return t.Round(time.Second)
	case t > 100*time.Millisecond:
		return t.Round(10 * time.Millisecond)
	case t > 10*time.Millisecond:
		return t.Round(time.Millisecond)
	}
	return t.Round(10 * time.Microsecond)
}

func (d *show) end() {
	if d.tool != nil {
		d.tool.Close()
	}
	for _, n := range d.nodes {
		n.Stop()
	}
}

// start starts the nodes, and waits until all know each other.
func (d *show) start(ctx context.Context) error {
	d.say("Starting three nodes, each in its own process.")
	began := time.Now()
	var first []string
	for _, id := range []string{"a", "b", "c"} {
		n, err := d.stage.Start(id, true, first...)
		if err != nil {
			return err
		}
		d.nodes = append(d.nodes, n)
		first = []string{d.nodes[0].Addr}
		d.say("  %s  at %s, process %d", id, n.Addr, n.PID())
	}
	var err error
	d.tool, err = client.Dial(ctx, client.Config{Addr: d.nodes[0].Addr, Cookie: d.stage.Cookie})
	if err != nil {
		return err
	}
	for _, n := range d.nodes[1:] {
		if _, err := d.tool.At(ctx, n.Addr); err != nil {
			return err
		}
	}
	if err := d.agree(ctx); err != nil {
		return err
	}
	d.say("  All three joined one ring in %v. The live page is at %s", took(began), d.nodes[0].Page)
	return nil
}

// at returns an Operator for one of the nodes.
func (d *show) at(n *stage.Node) membership.Operator {
	return membership.Operator{Kernel: d.tool.Operator.Kernel, Node: n.ID}
}

// until polls ok until it returns true, for at most 30 seconds. On failure, the error
// starts with what.
func until(ctx context.Context, what string, ok func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for !ok(ctx) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", what, context.Cause(ctx))
		case <-time.After(500 * time.Microsecond):
		}
	}
	return nil
}

// agree waits until all nodes have the same ring, with every node in it and none down.
func (d *show) agree(ctx context.Context) error {
	return until(ctx, "the nodes do not agree", func(ctx context.Context) bool {
		var digests []uint64
		for _, n := range d.nodes {
			s, err := d.at(n).State(ctx)
			if err != nil || s.Alone || s.Members != len(d.nodes) || s.Down > 0 {
				return false
			}
			digests = append(digests, s.Digest)
		}
		return len(slices.Compact(digests)) == 1
	})
}

// share prints how the ring distributes keys among the nodes.
func (d *show) share(ctx context.Context) error {
	const keys = 3000
	owned := make(map[string]int)
	for i := range keys {
		owners, err := d.tool.Owners(ctx, fmt.Sprint("user:", i), 1)
		if err != nil {
			return err
		}
		owned[owners[0]]++
	}
	var parts []string
	for _, n := range d.nodes {
		parts = append(parts, fmt.Sprintf("%s %.0f %%", n.ID, 100*float64(owned[n.ID])/keys))
	}
	d.say("\nEach key has one owner, and all nodes agree on it. Distribution of %d keys: %s.", keys, strings.Join(parts, ", "))
	return nil
}

// count calls the counter on the owner of some keys.
func (d *show) count(ctx context.Context, calls int) (answered map[string]int, median time.Duration, err error) {
	answered = make(map[string]int)
	var times []time.Duration
	for i := range calls {
		owners, err := d.tool.Owners(ctx, fmt.Sprint("user:", i), 2)
		if err != nil {
			return nil, 0, err
		}
		for _, id := range owners { // fail over to the next replica
			began := time.Now()
			if _, err = genserver.Call[counter.Count](ctx, d.tool.Operator.Kernel, counter.Name+"@"+id, counter.Add, uint64(i)); err == nil {
				times = append(times, time.Since(began))
				answered[id]++
				break
			}
		}
		if err != nil {
			return nil, 0, err
		}
	}
	slices.Sort(times)
	return answered, times[len(times)/2], nil
}

func (d *show) call(ctx context.Context) error {
	const calls = 300
	answered, median, err := d.count(ctx, calls)
	if err != nil {
		return err
	}
	d.say("\nSending %d calls, each to the owner of a key. Every node has its own counter, which it saves to disk before replying:", calls)
	d.say("  %s answered; median latency %v.", d.tally(answered), median.Round(time.Microsecond))
	return nil
}

func (d *show) tally(answered map[string]int) string {
	var parts []string
	for _, n := range d.nodes {
		parts = append(parts, fmt.Sprint(n.ID, " ", answered[n.ID]))
	}
	return strings.Join(parts, ", ")
}

// kill kills the last node, and waits until the others report it down.
func (d *show) kill(ctx context.Context) error {
	victim := d.nodes[len(d.nodes)-1]
	d.say("\nKilling process %d, node %s, without warning.", victim.PID(), victim.ID)
	began := time.Now()
	victim.Kill()
	err := until(ctx, "the killed node was not detected as down", func(ctx context.Context) bool {
		for _, n := range d.nodes[:len(d.nodes)-1] {
			if s, err := d.at(n).State(ctx); err != nil || s.Down != 1 {
				return false
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	d.say("  Both other nodes detected the failure in %v. The node stays in the ring: a failure does not reassign keys.", took(began))
	answered, _, err := d.count(ctx, 300)
	if err != nil {
		return err
	}
	d.say("  Calls for its keys fail over to the next node on the ring (routing only; data is not replicated): %s answered.", d.tally(answered))
	return nil
}

// restart restarts the killed node from its data directory.
func (d *show) restart(ctx context.Context) error {
	back := d.nodes[len(d.nodes)-1]
	d.say("\nRestarting node %s from its data directory.", back.ID)
	began := time.Now()
	if err := back.Start(); err != nil {
		return err
	}
	if err := d.agree(ctx); err != nil {
		return err
	}
	total, err := genserver.Call[counter.Count](ctx, d.tool.Operator.Kernel, counter.Name+"@"+back.ID, counter.Total, 0)
	if err != nil {
		return err
	}
	d.say("  All nodes agreed again after %v, and its counter resumes from %d.", took(began), total.Total)
	return nil
}
