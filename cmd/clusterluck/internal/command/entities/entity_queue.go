package entities

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A queueRow is an [entity.Pending] in JSON.
type queueRow struct {
	ID   string `json:"id"`
	Kind string `json:"kind"`
	jsonKey
	Alarm     bool      `json:"alarm"`
	Method    string    `json:"method,omitempty"`
	Request   any       `json:"request,omitempty"`
	Created   time.Time `json:"created"`
	Attempts  int       `json:"attempts"`
	Status    string    `json:"status,omitempty"`
	Parked    bool      `json:"parked,omitempty"`
	Postponed bool      `json:"postponed,omitempty"`
	Error     string    `json:"error,omitempty"`
}

func newQueueRow(p entity.Pending) queueRow {
	row := queueRow{
		ID: p.ID, Kind: p.Kind, jsonKey: newJSONKey(p.Key), Alarm: p.Method == "", Method: p.Method,
		Created: p.Created, Attempts: p.Attempts, Status: p.Status, Parked: p.Parked, Postponed: p.Postponed, Error: p.Error,
	}
	if request := bodyToJSON(p.Request); string(request) != "null" {
		row.Request = request
	}
	return row
}

func newEntityQueueCommand(e *app.Env) *cobra.Command {
	format, limit := new(cli.Format), 20
	var delayed bool
	cmd := &cobra.Command{
		Use:   "queue KIND",
		Short: "list late alarms and undelivered messages, with their errors",
		Long: `queue lists the late alarms and undelivered messages that entity kinds counts for a kind:
in store mode the messages to it, and in memory mode the messages from it. A parked row runs again only
after entity retry. The JSON also has the request of a message, if it is short. queue exits 6 if a
host is missing from the result. With --delayed, it lists the next messages whose time has not come.

The oldest rows come first. If they exceed --limit, queue prefers the parked and failing ones.`,
		Example: "  clusterluck entity queue cart",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			list, write := storeAdmin.Pending, writeQueue
			shown := "these are the %d most urgent rows; see --limit"
			if delayed {
				list, write = storeAdmin.Delayed, writeDelayed
				shown = "these are the next %d; see --limit"
			}
			var pending []entity.Pending
			err := askStoreRepeatably(cmd.Context(), e, func(ctx context.Context, a storeAdmin) (err error) {
				pending, err = list(a, ctx, args[0], limit)
				return err
			})
			rows := []queueRow{}
			for _, p := range pending {
				rows = append(rows, newQueueRow(p))
			}
			if len(rows) == limit && limit > 0 {
				defer e.Note(shown, limit)
			}
			return answerPartly(e, *format, rows, len(rows), err, func(w io.Writer) error { return write(e, w, rows) })
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	limitFlag(cmd, &limit, "`number` of rows")
	cmd.Flags().BoolVar(&delayed, "delayed", false, "list the messages that are scheduled for later")
	settings.Own(cmd.Flags(), "delayed")
	return cmd
}

func writeQueue(e *app.Env, w io.Writer, rows []queueRow) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintln(w, "no late alarms or undelivered messages")
		return err
	}
	grid := cli.NewGrid("ID", "KIND", "KEY", "METHOD", ">AGE", ">ATTEMPTS", "LAST ERROR")
	for _, r := range rows {
		attempts := fmt.Sprint(r.Attempts)
		switch {
		case r.Parked:
			attempts += " (parked)"
		case r.Postponed:
			attempts += " (postponed)"
		case r.Status == "running" || r.Status == "blocked" || r.Status == "crashed":
			attempts += " (" + r.Status + ")"
		}
		grid.Row(cli.Line(r.ID), cli.Line(r.Kind), cli.Escape(r.Key), cmp.Or(cli.Line(r.Method), "(alarm)"), report.Brief(max(e.Now().Sub(r.Created), 0)),
			attempts, cli.Reason(r.Error))
	}
	_, err := grid.WriteTo(w)
	return err
}

func writeDelayed(e *app.Env, w io.Writer, rows []queueRow) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintln(w, "no delayed messages")
		return err
	}
	grid := cli.NewGrid("ID", "KIND", "KEY", "METHOD", ">DUE IN")
	for _, r := range rows {
		grid.Row(cli.Line(r.ID), cli.Line(r.Kind), cli.Escape(r.Key), cli.Line(r.Method), report.Brief(max(r.Created.Sub(e.Now()), 0)))
	}
	_, err := grid.WriteTo(w)
	return err
}

func newEntityRetryCommand(e *app.Env) *cobra.Command {
	all := false
	cmd := &cobra.Command{
		Use:   "retry KIND [ID]",
		Short: "end the backoff of a message or an alarm, or of all that have failed",
		Long: `retry takes an ID from entity queue KIND, and exits 5 if that no longer exists. With --all, it
retries every message and late alarm of the kind that has failed, and --timeout is 1m by default.
A parked row starts over, with no attempts.`,
		Example: "  clusterluck entity retry cart 6f1c0a52d3b94e7f8a10c4e5b2d79a36\n  clusterluck entity retry cart --all",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch hasID := len(args) == 2; {
			case hasID == all:
				return cli.Usagef("want either an ID or --all")
			case hasID:
				return repairRow(cmd.Context(), e, args[0], args[1], storeAdmin.Retry, "is due now")
			}
			return askStore(cmd.Context(), e, askPatiently, func(ctx context.Context, a storeAdmin) error {
				n, err := a.RetryAll(ctx, args[0])
				return reportCount(e, n, err, "retried "+cli.Count(n, "row"))
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "every message and alarm of the kind that has failed")
	settings.Own(cmd.Flags(), "all")
	return cmd
}

func newEntityDropCommand(e *app.Env) *cobra.Command {
	var key string
	cmd := &cobra.Command{
		Use:   "drop KIND [ID]",
		Short: "delete a message or an alarm, or all messages to a key",
		Long: `drop takes an ID from entity queue KIND, and exits 5 if that no longer exists. With --to, it deletes
every message to a key while none of the key's handlers runs, which stops a key that keeps sending to
itself. In memory mode, that covers the messages that the kind itself has sent.

A dropped message is lost. In memory mode, a handler that is already running can still commit one
that is dropped by its ID. An alarm follows from the state, so a dropped one returns when its time
changes, or after entity set.`,
		Example: "  clusterluck entity drop cart 6f1c0a52d3b94e7f8a10c4e5b2d79a36\n  clusterluck entity drop cart --to user:42",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch hasID := len(args) == 2; {
			case hasID == (key != ""):
				return cli.Usagef("want either an ID or --to")
			case hasID:
				return repairRow(cmd.Context(), e, args[0], args[1], storeAdmin.Drop, "was dropped")
			}
			return askStore(cmd.Context(), e, askPatiently, func(ctx context.Context, a storeAdmin) error {
				n, err := a.DropMessages(ctx, args[0], key)
				return reportCount(e, n, err, fmt.Sprintf("dropped %s to %q", cli.Count(n, "message"), key))
			})
		},
	}
	cmd.Flags().StringVar(&key, "to", "", "`key` whose messages are all deleted")
	settings.Own(cmd.Flags(), "to")
	return cmd
}

// repairRow applies repair to one row, and prints its ID with the result.
func repairRow(ctx context.Context, e *app.Env, kind, id string, repair func(storeAdmin, context.Context, string, string) (bool, error), result string) error {
	return askStore(ctx, e, askEntities, func(ctx context.Context, a storeAdmin) error {
		switch found, err := repair(a, ctx, kind, id); {
		case err != nil:
			return err
		case !found:
			return cli.Errorf(cli.ExitNotFound, "kind %s has no message or late alarm %q: see clusterluck entity queue %s", kind, id, cli.Operands(kind))
		}
		_, err := fmt.Fprintln(e.Stdout, cli.Line(id), result)
		return err
	})
}

// reportCount prints the summary of a change to n rows, unless err has prevented any, and returns the first error.
func reportCount(e *app.Env, n int, err error, summary string) error {
	if err != nil && n == 0 {
		return err
	}
	_, failed := fmt.Fprintln(e.Stdout, summary)
	return cmp.Or(err, failed)
}
