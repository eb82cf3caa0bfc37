package trial

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/chaos"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/history"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
)

const chaosLong = `chaos runs nodes in separate processes and injects overlapping faults: kill -9, SIGSTOP, full
disks, file descriptor exhaustion, one-way and two-way partitions, and lost, delayed, duplicated
or corrupted packets. Meanwhile, clients increment a durable counter on each node, and an
operator changes the ring. After each round of faults, the cluster must recover without
intervention before the next round starts.

chaos records a history of the run and checks it against the cluster's invariants. If any is
violated, chaos reports the invariant, the time and the details, keeps the history and the node
logs, and exits 1.

As root on Linux, each node runs in its own network namespace and chaos forwards the packets.
Otherwise, nodes run on loopback and chaos relays their TCP streams. It prints the mode in use.

To test only kills, over hours and with a check for memory growth, see soak.`

// NewChaosCommand returns the command chaos.
func NewChaosCommand(e *app.Env) *cobra.Command {
	c := chaos.Config{Callers: 6}
	var path string
	var loopback bool
	var format cli.Format
	cmd := &cobra.Command{
		Use:         "chaos",
		Short:       "inject process, disk and network faults, and check the invariants",
		Long:        chaosLong,
		Annotations: map[string]string{app.OtherForm: "chaos check FILE"},
		Example:     "  clusterluck chaos\n  clusterluck chaos --for 30s --seed 7 -o json\n  clusterluck chaos --for 30s --history run.ndjson\n  clusterluck chaos check run.ndjson",
		Args:        cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return watched(cmd.Context(), e, func(ctx context.Context) error { return runChaos(ctx, e, c, path, loopback, format) })
		},
	}
	f := cmd.Flags()
	f.DurationVar(&c.For, "for", 10*time.Minute, "duration of the run")
	f.IntVar(&c.Nodes, "nodes", 5, "number of nodes")
	f.Uint64Var(&c.Seed, "seed", 0, "random seed for the faults; 0 picks a new seed for each run")
	f.StringVar(&path, "history", "", "`file` to save the history in")
	f.BoolVar(&loopback, "loopback", false, "use loopback even if network namespaces are available")
	format.Flag(f, cli.Table)
	cmd.AddCommand(newChaosCheckCommand(e))
	return cmd
}

func newChaosCheckCommand(e *app.Env) *cobra.Command {
	var format cli.Format
	cmd := &cobra.Command{
		Use:     "check FILE",
		Short:   "check a saved history against the invariants",
		Example: "  clusterluck chaos check run.ndjson",
		Args:    cobra.ExactArgs(1),
		RunE:    func(_ *cobra.Command, args []string) error { return judgeHistory(e, args[0], format) },
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

func runChaos(ctx context.Context, e *app.Env, c chaos.Config, path string, loopback bool, format cli.Format) error {
	if c.Nodes < 3 || c.Nodes > 32 || c.For < time.Second {
		return cli.Usagef("--nodes must be 3 to 32, and --for must be at least 1s")
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64() >> 40
	}
	keep := path != ""
	if !keep {
		dir, err := os.MkdirTemp("", "clusterluck-chaos-")
		if err != nil {
			return err
		}
		path = filepath.Join(dir, "history.ndjson")
		defer func() {
			if !keep {
				_ = os.RemoveAll(dir)
			}
		}()
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return cli.Usagef("--history: %w", err)
	}
	defer f.Close()
	c.Log, c.Say = path, e.Note
	err = recordChaos(ctx, e, c, f, loopback)
	if ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	if err == nil {
		err = judgeHistory(e, path, format)
	}
	if err != nil {
		keep = true
		e.Note("saved the history in %s; the node logs are in the same directory", path)
	}
	return err
}

// recordChaos runs the cluster under faults, and writes its history.
func recordChaos(ctx context.Context, e *app.Env, c chaos.Config, to io.Writer, loopback bool) (err error) {
	var why error
	if loopback {
		c.Net, err = lan.Loopback()
	} else {
		c.Net, why, err = lan.Open()
	}
	if err != nil {
		return err
	}
	defer c.Net.Close()
	if why != nil {
		e.Note("network namespaces are unavailable: %v", why)
	}
	e.Note("seed %d, %d nodes on %s", c.Seed, c.Nodes, c.Net.Kind())
	s, remove, err := stage.NewTemp()
	if err != nil {
		return err
	}
	defer remove()
	w := history.NewWriter(to)
	run, err := chaos.New(ctx, c, s, w)
	if err != nil {
		return err
	}
	defer run.Close()
	return errors.Join(run.Storm(ctx), w.Flush())
}

// judgeHistory prints the totals of a history, and the invariants that it violates.
func judgeHistory(e *app.Env, path string, format cli.Format) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return cli.Errorf(cli.ExitNotFound, "%w", err)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	lines, err := history.Read(f)
	if err != nil {
		return cli.Usagef("%s: %w", path, err)
	}
	found, count, err := history.Check(lines)
	if err != nil {
		return cli.Usagef("%s: %w", path, err)
	}
	t := history.Sum(lines)
	t.Violations = count
	if err := format.Answer(e.Stdout, t, func(w io.Writer) error { return tellTotals(w, t) }); err != nil {
		return err
	}
	for _, v := range found {
		e.Note("%v", v)
	}
	if count > 0 {
		return fmt.Errorf("found %s of %s; the times above are relative to the start of the run",
			cli.Count(count, "violation"), cli.Count(promises(found), "invariant"))
	}
	return nil
}

// promises returns the number of distinct invariants that were violated.
func promises(found []history.Violation) int {
	broken := make(map[history.Promise]bool)
	for _, v := range found {
		broken[v.Promise] = true
	}
	return len(broken)
}

func tellTotals(w io.Writer, t history.Totals) error {
	_, err := fmt.Fprintf(w, `%d nodes for %.0f s on %s, seed %d
faults      %d: %d kills, %d stops, %d full disks, %d descriptor limits, %d cuts, %d splits, %d loss, %d delay, %d duplication, %d corruption
increments  %d acknowledged, %d unanswered, %d refused
operator    %d changes confirmed; %d views collected
violations  %d
`, t.Nodes, t.Seconds, t.Network, t.Seed,
		t.Faults, t.Kills, t.Stops, t.Disks, t.Files, t.Cuts, t.Splits, t.Losses, t.Delays, t.Repeats, t.BitFlips,
		t.Acknowledged, t.Unanswered, t.Refused, t.Changes, t.Views, t.Violations)
	return err
}
