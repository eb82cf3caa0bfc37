package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/history"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/membership"
)

// kinds returns the kinds of fault that this system and network support.
func (r *Run) kinds() []Kind {
	kinds := []Kind{Kill, Kill, Off, Deaf, Mute, Way, Split, Loss, Delay, Flip}
	if r.Net.Packets() {
		kinds = append(kinds, Twice)
	}
	return append(kinds, processKinds...)
}

// fault injects the step's fault, and records its start and end. An error ends the run.
func (r *Run) fault(ctx context.Context, s Step) error {
	f := history.Fault{N: r.next(), Kind: string(s.Kind), Nodes: r.concerned(s), Text: s.String()}
	if s.Kind == Kill || s.Kind == Stop || s.Kind == Off {
		f.Dead = s.Node
	}
	r.history.Note(history.Line{Fault: &f})
	err := r.inject(ctx, s)
	over := f
	over.Over = true
	r.history.Note(history.Line{Fault: &over})
	if err != nil {
		return fmt.Errorf("%v: %w", s, err)
	}
	return nil
}

// concerned returns the nodes whose processes or links a fault affects.
func (r *Run) concerned(s Step) []string {
	switch s.Kind {
	case Split:
		return r.ids
	case Way:
		return append([]string{s.Node}, s.Others...)
	}
	return []string{s.Node}
}

// inject applies a fault, and returns when it is over.
func (r *Run) inject(ctx context.Context, s Step) error {
	n := r.nodes[s.Node]
	switch {
	case s.Kind == Kill:
		return r.kill(ctx, n, s.For)
	case s.Kind == Disk && n.Host().Disk:
		return r.fill(ctx, n, s.For)
	case slices.Contains(processKinds, s.Kind):
		return hamper(ctx, n.PID(), s)
	}
	for _, t := range s.troubles(r.ids) {
		defer r.Net.Disturb(t)()
	}
	_ = cli.Wait(ctx, s.For)
	return nil
}

// hamper applies a process fault for the duration of the step. If the process exits meanwhile,
// that is not an error here, since the history records it.
func hamper(ctx context.Context, pid int, s Step) error {
	if pid == 0 {
		return nil // the node is still starting, and PID 0 would target this process
	}
	end, err := limit(pid, s.Kind)
	if err == nil {
		_ = cli.Wait(ctx, s.For)
		err = end()
	}
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// kill kills a node and restarts it. On a slow machine the restart may last until the node's
// next kill is due, which then waits.
func (r *Run) kill(ctx context.Context, n *stage.Node, away time.Duration) error {
	r.kills[n.ID].Lock()
	defer r.kills[n.ID].Unlock()
	if last, died := n.Died(); died {
		r.history.Note(history.Line{Life: &history.Life{Node: n.ID, State: history.Died, Text: last}})
		return nil
	}
	n.Kill()
	r.history.Note(history.Line{Life: &history.Life{Node: n.ID, State: history.Killed}})
	_ = cli.Wait(ctx, away)
	at := r.history.Now()
	if err := n.Start(); err != nil {
		r.history.Note(history.Line{Life: &history.Life{Node: n.ID, State: history.Fails, Text: err.Error()}})
		return err
	}
	r.history.Write(at, history.Line{Life: &history.Life{Node: n.ID, State: history.Up}})
	return nil
}

// fill fills the disk of a node for the given time.
func (r *Run) fill(ctx context.Context, n *stage.Node, long time.Duration) (err error) {
	path := filepath.Join(n.Folder(), "ballast")
	n.Host().Do(func() {
		f, cerr := os.Create(path)
		if err = cerr; err != nil {
			return
		}
		defer f.Close()
		for size := 1 << 20; size > 0; { // down to the last byte
			if _, err := f.Write(make([]byte, size)); err != nil {
				size /= 2
			}
		}
	})
	if err != nil {
		return err
	}
	_ = cli.Wait(ctx, long)
	n.Host().Do(func() { err = os.Remove(path) })
	return err
}

// troubles returns the network faults that implement the step.
func (s Step) troubles(all []string) []lan.Trouble {
	t := lan.Trouble{}
	self := []string{s.Node}
	switch s.Kind {
	case Deaf:
		return []lan.Trouble{{To: self, Cut: true}}
	case Mute:
		return []lan.Trouble{{From: self, Cut: true}}
	case Way:
		return []lan.Trouble{{From: self, To: s.Others, Cut: true}}
	case Split:
		side := append(self, s.Others...)
		far := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return slices.Contains(side, id) })
		return []lan.Trouble{{From: side, To: far, Cut: true}, {From: far, To: side, Cut: true}}
	case Off:
		t.Cut = true
	case Loss:
		t.Loss = s.Share
	case Twice:
		t.Twice = s.Share
	case Flip:
		t.Flip = s.Share
	case Delay:
		t.Delay = 100 * time.Millisecond
	}
	from, to := t, t
	from.From, to.To = self, self
	return []lan.Trouble{from, to}
}

// order executes an operator's order. It tries the members in turn until one confirms it.
func (r *Run) order(ctx context.Context, o Order) {
	for at := o.Via; ctx.Err() == nil; at++ {
		via := r.ids[at%len(r.ids)]
		if via == o.Node || r.ring[via] == 0 {
			continue
		}
		c := &history.Change{Node: o.Node, Weight: o.Weight, Via: via}
		began := r.history.Now()
		err := r.command(o, c)
		c.Outcome, c.Error = outcome(err)
		r.history.Write(began, history.Line{Change: c})
		if err == nil {
			r.mu.Lock()
			r.ring[o.Node] = c.Weight
			if c.Weight == 0 {
				delete(r.ring, o.Node)
			}
			r.mu.Unlock()
			return
		}
		_ = cli.Wait(ctx, 100*time.Millisecond)
	}
}

// command sends an order to the member c.Via, and records the kind of change in c.
func (r *Run) command(o Order, c *history.Change) error {
	ctx, cancel := context.WithTimeout(context.Background(), callMax)
	defer cancel()
	switch {
	case o.Meet:
		c.Do, c.Weight = "meet", membership.DefaultWeight
	case o.Weight == 0:
		c.Do = "remove"
	default:
		c.Do = "update"
	}
	member := membership.Operator{Kernel: r.tool, Node: c.Via}
	known, err := member.Members(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnasked, err)
	}
	was := 0
	if i := slices.IndexFunc(known, func(m membership.Member) bool { return m.ID == o.Node }); i >= 0 {
		was = known[i].Weight
	}
	if c.Idle = was == c.Weight || o.Meet && was > 0; c.Idle {
		c.Weight = was
	}
	switch c.Do {
	case "meet":
		return member.Meet(ctx, r.nodes[o.Node].Addr)
	case "remove":
		return member.Apply(ctx, membership.Changes{Remove: []string{o.Node}})
	}
	return member.Apply(ctx, membership.Changes{Update: []membership.Node{{ID: o.Node, Weight: o.Weight}}})
}

// errUnasked reports that a member did not answer the preliminary query, so the change was
// not sent.
var errUnasked = errors.New("the member does not respond")
