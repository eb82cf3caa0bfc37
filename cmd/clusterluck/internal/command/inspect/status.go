package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/preview"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// A memberStatus is one row of the output of status.
type memberStatus struct {
	ID          string            `json:"id"`
	Addr        string            `json:"addr"`
	State       membership.Status `json:"state"`
	Weight      int               `json:"weight"`
	Owns        float64           `json:"owns"`                    // the fraction of all keys, 0 to 1
	RoundTrip   float64           `json:"round_trip_ms,omitempty"` // measured from the connected node
	Queued      int               `json:"queued"`                  // casts queued until it connects
	Silent      time.Time         `json:"silent_since,omitzero"`   // set if it is unresponsive
	Linked      bool              `json:"linked"`                  // it has a link to the connected node
	Via         string            `json:"via,omitempty"`           // the member that relays that link
	Unreachable bool              `json:"unreachable,omitempty"`   // it is alive, but the connected node cannot reach it
	Pools       []string          `json:"pools,omitempty"`         // those in which it serves
	drainStatus
}

// A statusReply is the output of status.
type statusReply struct {
	Node    string                   `json:"node"` // the connected node
	Ring    string                   `json:"ring"`
	Alone   bool                     `json:"alone"`
	Why     string                   `json:"why,omitempty"` // the reason that it is standalone
	Agree   bool                     `json:"agree"`         // all members that replied have the same ring
	Behind  []string                 `json:"behind"`
	Members []memberStatus           `json:"members"`
	Pools   []report.PoolShares      `json:"pools,omitempty"`
	Stores  []clusterhttp.StoreStats `json:"stores,omitempty"`
	report.Placement

	Settings report.Settings `json:"settings"`

	report.Diagnosis
}

// NewStatusCommand returns the command status.
func NewStatusCommand(e *app.Env) *cobra.Command {
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "status",
		Short: "show the status of each member, and whether the ring has converged",
		Long: `status shows one node's view of the cluster. The first line reports whether the live members
have the same ring. OWNS is the share of the keys of which the member is the first owner, RTT is the
ping time from the connected node, and QUEUE is the number of casts queued for the member. LAST SEEN
names the relay if the direct path to a member is broken. STATE also shows whether a member is
draining or drained.
If there are pools, POOLS lists those of each live member, and a second table has each pool's shares.
Another table lists the replicated stores. Their sizes are estimates, which can be a minute old, and
are left out during a fault or a handoff that would distort them.
To compare the views of all members, use check.`,
		Example: "  clusterluck status\n  clusterluck -H 10.0.0.7:7022 status -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				s, err := status(ctx, e, c)
				if err != nil {
					return err
				}
				return format.Answer(e.Stdout, s, func(w io.Writer) error { return writeStatus(e, w, s) })
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

func status(ctx context.Context, e *app.Env, c *client.Client) (s statusReply, err error) {
	o := c.Operator
	v, err := report.FetchView(ctx, o)
	if err != nil {
		return s, err
	}
	noteSeparated(e, c, v.Listed)
	links, err := o.Links(ctx)
	if err != nil {
		return s, err
	}
	settings, err := o.Settings(ctx)
	if err != nil {
		return s, err
	}
	stores, err := report.SomeStores(ctx, o, v)
	if err != nil {
		return s, err
	}
	settings.Layout.Copies = preview.Copies(settings.Layout.Copies, stores)
	s = statusReply{
		Node: o.Node, Ring: v.Ring, Alone: v.Alone, Behind: []string{},
		Placement: report.PlacementOf(v.State), Settings: report.SettingsOf(settings),
	}

	// A hung member delays both the census and the check for agreement, so they run together.
	var drains map[string]drainStatus
	var census report.Census
	var fetching sync.WaitGroup
	fetching.Go(func() { drains, census = fetchDrains(ctx, o, v.Listed) })
	var late []string
	if v.Alone {
		s.Why, err = whyAlone(ctx, o)
	} else {
		late, err = report.Behind(ctx, o, v.Listed)
	}
	fetching.Wait()
	if err != nil {
		return s, err
	}
	s.Behind = append(s.Behind, late...)
	s.Agree = len(s.Behind) == 0
	s.Diagnosis, s.Stores = census.Diagnose(v.Listed), clusterhttp.Stores(v.Listed, census)
	if s.Has("replicated-unavailable") && preview.Copies(0, stores) == 0 {
		s.Settings.Replicas = 0 // the store's factor is unknown, and that of the layout would mislead
	}
	if s.Pools, err = v.PoolShares(); err != nil {
		return s, err
	}
	shares := v.Shares()
	if v.State.Out {
		clear(shares) // its ring has only itself, but it serves no key
	}
	for _, m := range v.Listed {
		row := memberStatus{ID: m.ID, Addr: m.Addr, State: m.Status, Weight: m.Weight, Owns: shares[m.ID], Linked: m.ID == o.Node}
		row.drainStatus, row.Pools = drains[m.ID], m.Pools()
		if i := slices.IndexFunc(links, func(l membership.Link) bool { return l.Node == m.ID }); i >= 0 {
			row.Linked, row.Queued = links[i].Connected, links[i].Queued
			row.Via, row.Unreachable = links[i].Via, links[i].Unreachable
			row.RoundTrip = float64(links[i].RoundTrip) / float64(time.Millisecond)
		}
		s.Members = append(s.Members, row)
	}
	return s, s.missed(ctx, o)
}

// whyAlone explains why a node is standalone, based on the events of its current process.
func whyAlone(ctx context.Context, o membership.Operator) (string, error) {
	why, err := o.Why(ctx, o.Node)
	for _, e := range slices.Backward(why.Evidence) {
		switch e.Kind {
		case membership.Ousted:
			return fmt.Sprintf("%s removed it from the ring; if that was a mistake, run meet on it to rejoin", cli.Safe(e.By)), err
		case membership.Left:
			return "it left its ring", err
		}
	}
	return "it has not joined a cluster since it started; if it has seeds (--meet), see its log for the reason", err
}

// missed sets Silent for each unresponsive member, with a bounded number of concurrent
// requests.
func (s statusReply) missed(ctx context.Context, o membership.Operator) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wait sync.WaitGroup
	room := make(chan struct{}, report.MaxQueries)
	for i := range s.Members {
		m := &s.Members[i]
		if m.State == membership.StatusAlive || m.State == membership.StatusUnheard {
			continue
		}
		room <- struct{}{}
		wait.Go(func() {
			defer func() { <-room }()
			why, err := o.Why(ctx, m.ID)
			if err != nil {
				cancel(err)
			}
			m.Silent = silentSince(why.Evidence)
		})
	}
	wait.Wait()
	return context.Cause(ctx)
}

func writeStatus(e *app.Env, w io.Writer, s statusReply) error {
	if _, err := fmt.Fprintf(w, "%s\n\n", s.sentence()); err != nil {
		return err
	}
	grid := cli.NewGrid("NODE", "STATE", ">WEIGHT", ">OWNS", ">RTT", ">QUEUE", "LAST SEEN", "ADDRESS")
	for _, m := range s.Members {
		rtt := "-"
		if m.RoundTrip > 0 {
			rtt = fmt.Sprintf("%.1f ms", m.RoundTrip)
		}
		grid.Row(cli.Safe(m.ID), stateCell(e, m.State, m.drainStatus), fmt.Sprint(m.Weight), cli.Percent(m.Owns), rtt, fmt.Sprint(m.Queued), lastSeen(e, s.Node, m), cli.Line(m.Addr))
	}
	if slices.ContainsFunc(s.Members, func(m memberStatus) bool { return len(m.Pools) > 0 }) {
		grid.Column("POOLS", func(row int) string { return cmp.Or(cli.Line(strings.Join(s.Members[row].Pools, ", ")), "-") })
	}
	if _, err := s.AddLayout(grid).WriteTo(w); err != nil {
		return err
	}
	if err := report.WritePools(w, s.Pools); err != nil {
		return err
	}
	if err := report.WriteStores(w, s.Stores); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nOWNS counts only the first owner of each key, not its other replicas.\nThe cluster has %s.\n", s.Settings)
	return err
}

func lastSeen(e *app.Env, asked string, m memberStatus) string {
	switch {
	case m.ID == asked:
		return "this node"
	case m.State == membership.StatusUnheard:
		return "never"
	case m.State != membership.StatusAlive:
		return e.Ago(m.Silent)
	case m.RoundTrip > 0 && m.Via != "":
		return "now, via " + cli.Safe(m.Via)
	case m.RoundTrip > 0:
		return "now"
	case m.Unreachable:
		return "unreachable"
	case m.Linked:
		return "no ping reply"
	}
	return "indirectly" // a sparse mesh has no link to most members
}

// sentence returns the first line of status, which reports whether the members agree.
func (s statusReply) sentence() string {
	ring := report.RingTitle(s.Ring)
	if s.Alone {
		where := ""
		if s.Ring != "" {
			where = " in " + ring
		}
		return fmt.Sprintf("%s is standalone%s: %s", cli.Safe(s.Node), where, strings.Join(slices.Concat([]string{s.Why}, s.MemberFailures(), s.PoolFailures(), s.StoreProblems()), "; "))
	}
	var quiet []string // "down: d, e"
	silent := make(map[string]bool)
	for _, state := range []membership.Status{membership.StatusSuspect, membership.StatusDown, membership.StatusStopped, membership.StatusUnheard} {
		var ids []string
		for _, m := range s.Members {
			if m.State == state {
				ids, silent[m.ID] = append(ids, m.ID), true
			}
		}
		if len(ids) > 0 {
			quiet = append(quiet, fmt.Sprintf("%s: %s", state, report.List(ids)))
		}
	}
	late := slices.DeleteFunc(slices.Clone(s.Behind), func(id string) bool { return silent[id] })
	n := len(s.Members)
	text := fmt.Sprintf("%s: all %d members agree", ring, n)
	switch {
	case n == 1:
		text = fmt.Sprintf("%s: %s is the only member", ring, cli.Safe(s.Node))
	case len(late) > 0:
		text = fmt.Sprintf("%s: members may differ: the ring of %s is not confirmed by %s (see clusterluck check)",
			ring, cli.Safe(s.Node), report.List(late))
	case len(quiet) > 0 && n-len(silent) == 1:
		text = fmt.Sprintf("%s: none of the %d members except %s is responding", ring, n, cli.Safe(s.Node))
	case len(quiet) > 0:
		text = fmt.Sprintf("%s: %d of %d members are up, and they agree", ring, n-len(silent), n)
	}
	parts := slices.Concat([]string{text}, quiet, s.brokenPaths(), s.drains())
	if len(s.Unhosted) > 0 {
		parts = append(parts, "kinds without a host: "+report.List(s.Unhosted))
	}
	if len(s.Parked) > 0 {
		parts = append(parts, "kinds with parked messages or alarms: "+report.List(slices.Sorted(maps.Keys(s.Parked))))
	}
	if len(s.Undeliverable) > 0 {
		parts = append(parts, "kinds with undeliverable messages: "+report.List(slices.Sorted(maps.Keys(s.Undeliverable))))
	}
	if nodes := s.NodesWith("overload"); len(nodes) > 0 {
		parts = append(parts, "overloaded: "+report.List(nodes))
	}
	if nodes := s.NodesWith("unsaved"); len(nodes) > 0 {
		parts = append(parts, "cannot save their state: "+report.List(nodes))
	}
	if len(s.Paused) > 0 {
		parts = append(parts, "paused kinds: "+report.List(s.Paused))
	}
	parts = slices.Concat(parts, s.StoreFaults, s.PoolFailures(), s.StoreProblems())
	return strings.Join(parts, "; ")
}

// drains lists the members by the state of their drain, as in "drained: b, c".
func (s statusReply) drains() (parts []string) {
	const unknown = "drain unknown"
	ids := make(map[membership.DrainState][]string)
	for _, m := range s.Members {
		state := m.Drain
		if m.Unknown {
			state = unknown
		}
		ids[state] = append(ids[state], m.ID)
	}
	for _, state := range []membership.DrainState{membership.Draining, membership.Drained, unknown} {
		if len(ids[state]) > 0 {
			parts = append(parts, fmt.Sprintf("%s: %s", state, report.List(ids[state])))
		}
	}
	return parts
}

// brokenPaths lists the members that the node cannot reach directly, as in "relayed: b, c".
func (s statusReply) brokenPaths() (parts []string) {
	var relayed, unreachable []string
	for _, m := range s.Members {
		switch {
		case m.Via != "":
			relayed = append(relayed, m.ID)
		case m.Unreachable:
			unreachable = append(unreachable, m.ID)
		}
	}
	if len(relayed) > 0 {
		parts = append(parts, "relayed: "+report.List(relayed))
	}
	if len(unreachable) > 0 {
		parts = append(parts, "unreachable: "+report.List(unreachable))
	}
	return parts
}

// silentSince returns the start of a member's current outage according to its events, or
// the zero time if they show none.
func silentSince(events []membership.Event) (t time.Time) {
	for _, e := range slices.Backward(events) {
		switch e.Kind {
		case membership.Suspected, membership.Down, membership.Stopped:
			t = e.Time
		case membership.Up:
			return t
		}
	}
	return t
}

func milliseconds(d time.Duration) string {
	if d <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
}
