package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership"
)

// A witness is a member, and what it says itself.
type witness struct {
	ID      string            `json:"id"`
	Addr    string            `json:"addr"`
	Weight  int               `json:"weight"`          // as the first member that lists it reports
	Error   string            `json:"error,omitempty"` // why it says nothing
	Digest  string            `json:"digest,omitempty"`
	Members int               `json:"members"`
	Missed  []string          `json:"missed"`    // members that do not answer it
	Clock   map[string]uint64 `json:"clock"`     // how many changes of each process it has seen
	Differs []string          `json:"differs"`   // from what most members have, in words
	MissBy  []string          `json:"missed_by"` // members that it does not answer

	Entities []membership.EntityStats `json:"entities,omitempty"`

	state   membership.State
	members []membership.Member
	ask     membership.Operator
}

func newWitness(id, addr string) *witness {
	return &witness{ID: id, Addr: addr, Missed: []string{}, MissBy: []string{}, Differs: []string{}}
}

// A checkReply is what check prints.
type checkReply struct {
	Ring     string     `json:"ring"`
	Agree    bool       `json:"agree"` // all that answer have the same ring
	Degraded bool       `json:"degraded"`
	Nodes    []*witness `json:"nodes"`
	placement

	Handoffs []string `json:"handoffs,omitempty"` // the unfinished ones, in words
	Restart  *restart `json:"restart,omitempty"`
}

// A restart says whether a member can restart now.
type restart struct {
	Node  string   `json:"node"`
	Safe  bool     `json:"safe"`
	Risks []string `json:"risks"`
}

func newCheckCommand(e *env) *cobra.Command {
	format, node := new(cli.Format), ""
	cmd := &cobra.Command{
		Use:   "check",
		Short: "compare all members' views of the ring",
		Long: `check connects to every member and fetches its ring and its vector clock. It reports the
members that are unreachable or have a different ring, each difference, and when it arose.
It exits 6 if any member is unreachable or differs. It also reports unfinished handoffs of
entities, and drained hosts.

With --restart, it also exits 6 unless the node's process can end now without losing a state or
leaving a kind without a host: no handoff is unfinished, and each of the node's kinds is drained, or
has a store and another host. At least --min-members others must remain. A program that drains when
it stops needs only wait --settled.`,
		Example: "  clusterluck check\n  clusterluck check -o json\n  clusterluck check --restart ams-2",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				r, err := e.check(ctx, c)
				if err == nil && cmd.Flags().Changed("restart") {
					err = r.judgeRestart(node)
				}
				if err == nil {
					err = format.Answer(e.stdout, r, func(w io.Writer) error { return e.writeCheck(w, r) })
				}
				if err == nil && r.Degraded {
					err = cli.Errorf(cli.ExitDegraded, "the cluster is degraded")
				} else if err == nil && r.Restart != nil && !r.Restart.Safe {
					err = cli.Errorf(cli.ExitDegraded, "%s cannot restart safely now", cli.Safe(node))
				}
				return err
			})
		},
	}
	format.Flag(cmd.Flags(), cli.Table)
	restartFlag(cmd, &node, "`node` that must be safe to restart")
	return cmd
}

func restartFlag(cmd *cobra.Command, node *string, help string) {
	cmd.Flags().StringVar(node, "restart", "", help)
	settings.Own(cmd.Flags(), "restart")
}

func (r *checkReply) census() (c census) {
	for _, w := range r.Nodes {
		if len(w.Entities) > 0 {
			c = append(c, membership.MemberEntities{Node: w.ID, Kinds: w.Entities, Outdated: !w.state.Drains})
		}
	}
	return c
}

func (r *checkReply) judgeRestart(node string) error {
	if !slices.ContainsFunc(r.Nodes, func(w *witness) bool { return w.ID == node }) {
		return noMember(node)
	}
	risks := append([]string{}, r.census().restartRisks(node)...)
	minimum := 0
	for _, w := range r.Nodes {
		minimum = max(minimum, w.state.MinMembers)
	}
	risks = append(risks, minimumRisks(node, len(r.Nodes), minimum)...)
	if r.Degraded {
		risks = append(risks, "the cluster is degraded")
	}
	r.Restart = &restart{node, len(risks) == 0, risks}
	return nil
}

// writeEntityNotes reports handoffs, drains and the verdict on a restart.
func (r *checkReply) writeEntityNotes(notes *strings.Builder) {
	lines := r.Handoffs
	if drained := r.census().drained(); len(drained) > 0 {
		lines = append(slices.Clone(lines), "draining or drained: "+list(drained))
	}
	switch {
	case r.Restart == nil:
	case r.Restart.Safe:
		lines = append(lines, cli.Safe(r.Restart.Node)+" can restart now")
	default:
		lines = r.Restart.Risks
	}
	for _, line := range lines {
		fmt.Fprintln(notes, line)
	}
}

// check asks all members that the node knows, and those that these know.
func (e *env) check(ctx context.Context, c *client.Client) (r checkReply, err error) {
	first := newWitness(c.Node, c.Addr)
	first.ask = c.Operator
	if err := first.testify(ctx); err != nil {
		return r, err
	}
	r.Ring, r.placement = first.state.Ring, placementOf(first.state)
	known := map[string]*witness{first.ID: first}
	for next := []*witness{first}; len(next) > 0; {
		var more []*witness
		for _, w := range next {
			for _, m := range w.members {
				if known[m.ID] == nil {
					known[m.ID] = newWitness(m.ID, m.Addr)
					more = append(more, known[m.ID])
				}
				known[m.ID].Weight = cmp.Or(known[m.ID].Weight, m.Weight)
			}
		}
		interrogate(ctx, c, more, e.target.timeout/3)
		next = more
	}
	r.Nodes = slices.SortedFunc(maps.Values(known), func(a, b *witness) int { return strings.Compare(a.ID, b.ID) })
	r.judge(ctx, e, first)
	r.Handoffs = r.census().handoffs()
	if errors.Is(ctx.Err(), context.Canceled) {
		return r, ctx.Err()
	}
	return r, nil // what was found by the deadline is worth more than that it passed
}

// interrogateMax is how many members are asked at a time.
const interrogateMax = 64

// interrogate asks members side by side, for a part of the time that there is: one that
// does not answer must not use up all of it.
func interrogate(ctx context.Context, c *client.Client, list []*witness, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var wait sync.WaitGroup
	room := make(chan struct{}, interrogateMax)
	for _, w := range list {
		wait.Go(func() {
			room <- struct{}{}
			defer func() { <-room }()
			var err error
			if w.ask, err = c.At(ctx, w.Addr); err == nil && w.ask.Node != w.ID {
				err = fmt.Errorf("%s: connected to a different node, %s", w.Addr, cli.Safe(w.ask.Node))
			}
			if err == nil {
				err = w.testify(ctx)
			}
			if err != nil {
				w.Error = plainError(err)
			}
		})
	}
	wait.Wait()
}

// testify has a member say what it believes.
func (w *witness) testify(ctx context.Context) (err error) {
	if w.state, err = w.ask.State(ctx); err != nil {
		return err
	}
	if w.Clock, err = w.ask.Clock(ctx); err != nil {
		return err
	}
	if w.members, err = w.ask.Members(ctx); err != nil {
		return err
	}
	if w.Entities, err = entitiesOf(ctx, w.ask, w.state); err != nil {
		return err
	}
	w.Digest, w.Members = fmt.Sprintf("%016x", w.state.Digest), len(w.members)
	for _, m := range w.members {
		if m.Status != membership.StatusAlive {
			w.Missed = append(w.Missed, m.ID)
		}
	}
	return nil
}

// judge says who differs from what most have.
func (r *checkReply) judge(ctx context.Context, e *env, asked *witness) {
	votes := make(map[string]int)
	for _, w := range r.Nodes {
		if w.Error == "" {
			votes[w.Digest]++
		}
	}
	most := asked // on a tie, the ring of the node that was asked
	for _, w := range r.Nodes {
		if w.Error == "" && !w.state.Alone && votes[w.Digest] > votes[most.Digest] {
			most = w
		}
	}
	r.Agree = true
	for _, w := range r.Nodes {
		for _, id := range w.Missed {
			if i := slices.IndexFunc(r.Nodes, func(o *witness) bool { return o.ID == id }); i >= 0 {
				r.Nodes[i].MissBy = append(r.Nodes[i].MissBy, w.ID)
			}
		}
		if w.Error == "" && w.Digest != most.Digest {
			r.Agree = false
			w.Differs = e.differences(ctx, w, most)
		}
	}
	for _, w := range r.Nodes {
		r.Degraded = r.Degraded || w.Error != "" || len(w.Differs) > 0 || len(w.MissBy) > 0
	}
}

// sentence says in one line how the members are.
func (r checkReply) sentence() string {
	title := ringTitle(r.Ring)
	var silent, differ, missed []string
	for _, w := range r.Nodes {
		switch {
		case w.Error != "":
			silent = append(silent, w.ID)
		case len(w.Differs) > 0:
			differ = append(differ, w.ID)
		case len(w.MissBy) > 0:
			missed = append(missed, w.ID)
		}
	}
	if len(r.Nodes) == 1 && r.Nodes[0].state.Alone {
		return cli.Safe(r.Nodes[0].ID) + " is standalone: see clusterluck status for the reason"
	}
	answer := len(r.Nodes) - len(silent)
	text := fmt.Sprintf("%s: %d of %s responded", title, answer, cli.Count(len(r.Nodes), "member"))
	switch {
	case r.Agree && answer > 1:
		text += ", and they agree"
	case !r.Agree:
		text += "; different ring: " + list(differ)
	}
	if len(silent) > 0 {
		text += "; no response: " + list(silent)
	}
	if len(missed) > 0 {
		text += "; some members cannot reach each other"
	}
	return text
}

func (e *env) writeCheck(w io.Writer, r checkReply) error {
	grid := cli.NewGrid("NODE", "RING", ">MEMBERS", ">CHANGES SEEN", "CANNOT REACH", "ADDRESS")
	var notes strings.Builder
	var weights []int
	for _, m := range r.Nodes {
		weights = append(weights, m.Weight)
		if m.Error != "" {
			grid.Row(cli.Safe(m.ID), e.red("no response"), "-", "-", "-", cli.Line(m.Addr))
			fmt.Fprintf(&notes, "%s did not respond: %s\n", cli.Safe(m.ID), cli.Line(m.Error))
			continue
		}
		seen := uint64(0)
		for _, n := range m.Clock {
			seen += n
		}
		ring := m.Digest[:8]
		if len(m.Differs) > 0 {
			ring = e.red(ring)
		}
		grid.Row(cli.Safe(m.ID), ring, fmt.Sprint(m.Members), fmt.Sprint(seen), list(m.Missed), cli.Line(m.Addr))
		for _, d := range m.Differs {
			fmt.Fprintf(&notes, "%s differs: %s\n", cli.Safe(m.ID), d)
		}
	}
	if _, err := fmt.Fprintf(w, "%s\n\n", r.sentence()); err != nil {
		return err
	}
	r.writeEntityNotes(&notes)
	addWeights(grid, weights)
	if _, err := r.extend(grid).WriteTo(w); err != nil || notes.Len() == 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s", notes.String())
	return err
}
