package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/membership"
)

func newEntitiesCommand(e *env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "entities [NODE]",
		Short: "show the entity counts of a node, by kind",
		Long: `entities shows one row for each kind of entity that a node hosts. ACTIVE, DORMANT and MOVING are
current counts; the other columns are totals since the host started. IN and OUT count states moved
from and to other hosts. MERGED counts duplicate states and DISCARDED counts lost ones; both should
be 0. CONFLICTS counts lost compare-and-swaps in store mode, and REFUSED counts calls over a limit.
Lines below the table report delayed calls, handoffs, crashed and killed handlers, undelivered messages
and late alarms. For the whole cluster, and for single keys, see clusterluck entity.`,
		Example: "  clusterluck entities\n  clusterluck entities ams-2 -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			id := ""
			if len(args) > 0 {
				id = args[0]
			}
			return e.ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				o, err := at(ctx, c, id)
				if err != nil {
					return err
				}
				state, err := o.State(ctx)
				if err != nil {
					return err
				}
				kinds, err := entitiesOf(ctx, o, state)
				if err != nil {
					return err
				}
				return format.Answer(e.stdout, append([]membership.EntityStats{}, kinds...), func(w io.Writer) error {
					if len(kinds) == 0 {
						_, err := fmt.Fprintf(w, "%s hosts no entities\n", cli.Safe(state.ID))
						return err
					}
					return writeEntities(w, kinds)
				})
			})
		},
		ValidArgsFunction: e.completeNode,
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// entitiesOf returns the entity counts of the node that has the state s. It sends no request
// to a node that hosts none: an older release would reject it, and count it as a lost message.
func entitiesOf(ctx context.Context, o membership.Operator, s membership.State) ([]membership.EntityStats, error) {
	if s.EntityKinds == 0 {
		return nil, nil
	}
	return o.Entities(ctx)
}

// kindServers returns a row for the servers of each kind of entity, which a node does not list. An
// older release does not report their load.
func kindServers(s membership.State, kinds []membership.EntityStats) (servers []membership.Server) {
	for _, k := range kinds {
		if s.Drains {
			servers = append(servers, membership.Server{Name: "$" + k.Kind + "/*", Waiting: k.Waiting, Handled: k.Calls, Lost: k.Refused, Crashes: k.Crashed})
		}
	}
	return servers
}

// failures formats the failed requests of a server. Those of entities are not counted.
func failures(s membership.Server, count string) string {
	if strings.HasPrefix(s.Name, "$") && strings.HasSuffix(s.Name, "/*") {
		return "-"
	}
	return count
}

func writeEntities(w io.Writer, kinds []membership.EntityStats) error {
	grid := cli.NewGrid("KIND", ">ACTIVE", ">DORMANT", ">MOVING", ">IN", ">OUT", ">MERGED", ">DISCARDED", ">EXPIRED", ">CONFLICTS", ">REFUSED")
	for _, k := range kinds {
		grid.Row(cli.Safe(k.Kind), fmt.Sprint(k.Active), fmt.Sprint(k.Dormant), fmt.Sprint(k.Moving), fmt.Sprint(k.MovedIn), fmt.Sprint(k.MovedOut),
			fmt.Sprint(k.Merged), fmt.Sprint(k.Discarded), fmt.Sprint(k.Expired), fmt.Sprint(k.Conflicts), fmt.Sprint(k.Refused))
	}
	if _, err := grid.WriteTo(w); err != nil {
		return err
	}
	return writeEntityNotes(w, kinds, func(k membership.EntityStats) []string { return append(loadNotes(k), entityNotes(k)...) })
}

// slowHandler is the duration of a handler or commit from which it is reported as slow.
const slowHandler = time.Second

// loadNotes describes the load of a kind, if calls are delayed.
func loadNotes(k membership.EntityStats) []string {
	if k.Waiting == 0 && k.Slowest < slowHandler {
		return nil
	}
	return []string{fmt.Sprintf("%s waiting, and the slowest took %s: see clusterluck entity top", cli.Count(k.Waiting, "call"), brief(k.Slowest))}
}

func writeEntityNotes(w io.Writer, kinds []membership.EntityStats, notesOf func(membership.EntityStats) []string) error {
	for _, k := range kinds {
		if notes := notesOf(k); len(notes) > 0 {
			if _, err := fmt.Fprintf(w, "%s: %s\n", cli.Safe(k.Kind), strings.Join(notes, "; ")); err != nil {
				return err
			}
		}
	}
	return nil
}

// entityNotes describes the statistics that are normally zero, and have no column.
func entityNotes(k membership.EntityStats) (notes []string) {
	note := func(applies bool, format string, args ...any) {
		if applies {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	note(k.Draining, "draining or drained")
	note(k.Settling, "unfinished handoff")
	note(k.Crashed > 0, "crashed handlers: %d", k.Crashed)
	note(k.Killed > 0, "killed handlers: %d", k.Killed)
	note(k.Messages > 0, "undelivered messages: %d, the oldest for %v", k.Messages, k.OldestMessage.Round(time.Millisecond))
	note(k.LateAlarms > 0, "late alarms: %d, by up to %v", k.LateAlarms, k.OldestAlarm.Round(time.Millisecond))
	return notes
}
