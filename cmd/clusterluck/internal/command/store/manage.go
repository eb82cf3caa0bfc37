package store

// This file has the commands that act on a whole store.

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership"
)

const (
	createTimeout = time.Minute // the default of --timeout for create
	createPause   = 500 * time.Millisecond
)

// A creation is the output of create.
type creation struct {
	Store   string `json:"store"`
	Copies  int    `json:"copies"`
	Created bool   `json:"created"` // it did not exist before
}

func newCreateCommand(e *app.Env) *cobra.Command {
	format, copies := new(cli.Format), 0
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "create the empty store on a new cluster",
		Long: `create creates the store that the members run, unless it exists, so it is safe to repeat. It needs
a member for each copy, and all members must answer. It waits for them, and for the node itself, up
to --timeout or 1m.

Run it when you set up a cluster, and not at every start of a node: nodes that have lost their disks
and cannot reach the others would create a second store.`,
		Example: "  clusterluck store create kv\n  clusterluck store create kv --copies 1   # for development",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			result, err := awaitCreation(cmd.Context(), e, args[0], copies)
			if err != nil {
				return err
			}
			return format.Answer(e.Stdout, result, result.write)
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	cmd.Flags().IntVar(&copies, "copies", 3, "`number` of replicas of each key: 3 to 7, or 1 for development")
	settings.Own(cmd.Flags(), "copies")
	return cmd
}

func (c creation) write(w io.Writer) error {
	text := "store %s already exists, with %s of each key\n"
	if c.Created {
		text = "created store %s, with %s of each key\n"
	}
	_, err := fmt.Fprintf(w, text, cli.Line(c.Store), report.Copies(c.Copies))
	return err
}

// awaitCreation repeats the creation of a store for as long as it fails for a reason that may pass.
func awaitCreation(ctx context.Context, e *app.Env, name string, copies int) (result creation, _ error) {
	ctx, cancel := e.ContextWithDefault(ctx, createTimeout)
	defer cancel()

	var obstacle error // of the last attempt that had its time
	noted, nextNote := "", time.Now().Add(report.ProgressInterval)
	for {
		err := ask(ctx, e, name, func(ctx context.Context, t target) (err error) {
			result, err = create(ctx, t, copies)
			return err
		})
		if code := cli.Code(err); code == cli.ExitOK || code == cli.ExitUsage || code == cli.ExitRefused {
			return result, err
		}
		if ctx.Err() == nil || obstacle == nil {
			obstacle = err
		}
		if cli.Wait(ctx, createPause) != nil {
			return result, cli.Errorf(cli.Code(obstacle), "gave up after %v: %w", e.Target.Timeout, obstacle)
		}
		if obstacle.Error() != noted && time.Now().After(nextNote) {
			noted, nextNote = obstacle.Error(), time.Now().Add(report.ProgressInterval)
			e.Note("waiting: %s", noted)
		}
	}
}

func create(ctx context.Context, t target, copies int) (creation, error) {
	census, err := t.member.Census(ctx)
	if err != nil {
		return creation{}, err
	}
	existed := false
	for _, m := range census {
		existed = existed || statsIn(m.Replicated, t.name).ID != ""
	}

	if err := t.Create(ctx, copies); err != nil {
		return creation{}, err
	}
	stores, err := t.member.Replicated(ctx)
	stats := statsIn(stores, t.name)
	return creation{t.name, max(stats.Copies, stats.NextCopies), !existed}, err
}

// statsIn returns the statistics of the store with the given name, which are zero if there is none.
func statsIn(stores []membership.ReplicatedStats, name string) membership.ReplicatedStats {
	for _, s := range stores {
		if s.Name == name {
			return s
		}
	}
	return membership.ReplicatedStats{}
}

func newCopiesCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "copies NAME N",
		Short: "change the number of replicas of each key",
		Long: `copies sets the number of replicas to 3 to 7, or to 1 for development. The ring needs a member for
each. Requests continue while the data moves, and wait --settled waits for that.`,
		Example: "  clusterluck store copies kv 5",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			copies, err := strconv.Atoi(args[1])
			if err != nil {
				return cli.Usagef("got %q, want a number of copies", args[1])
			}
			return askOnce(cmd.Context(), e, args[0], func(ctx context.Context, t target) error {
				if _, err := command[string](ctx, t, "copies", copies); err != nil {
					return err
				}
				result := struct {
					Store  string `json:"store"`
					Copies int    `json:"copies"`
				}{t.name, copies}
				return format.Answer(e.Stdout, result, func(w io.Writer) error {
					const text = "store %s will keep %s of each key; clusterluck wait --settled waits for the data\n"
					_, err := fmt.Fprintf(w, text, cli.Line(t.name), report.Copies(copies))
					return err
				})
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// A lossPlan is a store's reply to the event "plan-loss".
type lossPlan struct {
	Needed bool   `json:"needed"`
	Text   string `json:"text"`
}

// A lossResult is the output of accept-loss.
type lossResult struct {
	Store    string `json:"store"`
	Accepted bool   `json:"accepted"` // otherwise there was no loss to accept
	Text     string `json:"text"`     // its wording may change
}

func newAcceptLossCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	var yes *bool
	cmd := &cobra.Command{
		Use:   "accept-loss NAME",
		Short: "serve the keys that have lost a majority of their replicas for good",
		Long: `accept-loss shows what would be lost, asks for confirmation, and then serves every key from its
remaining replicas. The writes that only the lost nodes had are gone, and values that those writes
replaced can return. First remove the lost nodes, or start them empty: all members must answer.
It changes nothing if every key has a quorum.`,
		Example: "  clusterluck store accept-loss kv",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return ask(cmd.Context(), e, args[0], func(ctx context.Context, t target) error {
				result, err := acceptLoss(ctx, e, t, *yes)
				if err != nil {
					return err
				}
				return format.Answer(e.Stdout, result, func(w io.Writer) error {
					text := cli.Message(result.Text)
					if result.Accepted {
						text = "accepted the loss in store " + cli.Line(t.name) + ": " + text
					}
					_, err := fmt.Fprintln(w, text)
					return err
				})
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	yes = app.YesFlag(cmd.Flags())
	return cmd
}

func acceptLoss(ctx context.Context, e *app.Env, t target, yes bool) (lossResult, error) {
	planning, cancel := e.ContextWithDefault(ctx, requestTimeout)
	defer cancel()
	plan, err := command[lossPlan](planning, t, "plan-loss", nil)
	if err != nil || !plan.Needed {
		return lossResult{Store: t.name, Text: plan.Text}, err
	}

	e.Note("%s", plan.Text)
	if err := e.Confirm(ctx, yes, "Accept this loss in store "+cli.Line(t.name)); err != nil {
		return lossResult{}, err
	}

	// The operator may have taken longer to answer than the request has.
	accepting, cancel := e.ContextWithDefault(ctx, requestTimeout)
	defer cancel()
	text, err := command[string](accepting, t, "accept-loss", nil)
	return lossResult{t.name, true, text}, err
}
