package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/counter"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/history"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// callMax is the timeout of a call. It is shorter than a node's outage can be, so that the
// callers do not all block on one node.
const callMax = 2 * time.Second

// call increments the counters of random nodes until ctx ends.
func (r *Run) call(ctx context.Context) {
	for cli.Wait(ctx, rand.N(40*time.Millisecond)) == nil {
		r.ask(r.caller, r.ids[rand.IntN(len(r.ids))], counter.Add)
	}
}

// ask calls a node's counter, and records the outcome. The end of the run does not cancel
// the call, since its outcome would then be unknown.
func (r *Run) ask(k *transport.Kernel, id, event string) {
	c := &history.Call{Node: id, Read: event == counter.Total, Token: rand.Uint64() >> 12}
	ctx, cancel := context.WithTimeout(context.Background(), callMax)
	defer cancel()
	at := r.history.Now()
	got, err := genserver.Call[counter.Count](ctx, k, counter.Name+"@"+id, event, c.Token)
	c.Echo, c.Total = got.Token, got.Total
	c.Outcome, c.Error = outcome(err)
	r.history.Write(at, history.Line{Call: c})
	if !c.Read && c.Outcome == history.Done {
		r.acknowledged.Add(1)
	}
}

func outcome(err error) (history.Outcome, string) {
	switch {
	case err == nil:
		return history.Done, ""
	case transport.NotDelivered(err), errors.Is(err, errUnasked):
		return history.Refused, err.Error()
	}
	return history.Unknown, err.Error()
}

// watch polls a node for its view and its total until ctx ends, and records them.
func (r *Run) watch(ctx context.Context, id string) {
	for cli.Wait(ctx, 400*time.Millisecond) == nil {
		at := r.history.Now()
		v := r.look(id)
		r.history.Write(at, history.Line{View: &v})
		r.mu.Lock()
		r.latest[id] = look{at, v}
		r.mu.Unlock()
		r.ask(r.tool, id, counter.Total)
		if last, died := r.nodes[id].Died(); died {
			r.history.Note(history.Line{Life: &history.Life{Node: id, State: history.Died, Text: last}})
			return
		}
	}
}

// look fetches a node's view.
func (r *Run) look(id string) history.View {
	ctx, cancel := context.WithTimeout(context.Background(), callMax)
	defer cancel()
	o := membership.Operator{Kernel: r.tool, Node: id}
	state, err := o.State(ctx)
	for err == nil {
		var members []membership.Member
		members, err = o.Members(ctx)
		if err != nil {
			break
		}
		before := state
		if state, err = o.State(ctx); err != nil || state.Digest != before.Digest || state.Alone != before.Alone {
			continue // the state changed between the two requests
		}
		v := history.View{Node: id, Alone: state.Alone, Digest: state.Digest, Ring: make(map[string]int), Status: make(map[string]string)}
		for _, m := range members {
			v.Ring[m.ID] = m.Weight
			if m.Status != membership.StatusAlive {
				v.Status[m.ID] = string(m.Status)
			}
		}
		return v
	}
	return history.View{Node: id, Error: err.Error()}
}

// stallMin is the shortest pause of this process that is recorded as a machine stall.
// Nodes that get no CPU time cannot meet their time limits.
const stallMin = 300 * time.Millisecond

// stalls records each period in which this process got no CPU time.
func (r *Run) stalls(ctx context.Context) {
	const tick = 50 * time.Millisecond
	for last := r.history.Now(); cli.Wait(ctx, tick) == nil; last = r.history.Now() {
		if r.history.Now()-last < stallMin {
			continue
		}
		f := history.Fault{N: r.next(), Kind: history.Machine, Nodes: r.ids}
		r.history.Write(last, history.Line{Fault: &f})
		over := f
		over.Over = true
		r.history.Note(history.Line{Fault: &over})
	}
}

// count returns the number of faults so far.
func (r *Run) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.number
}

// next returns the number of the next fault.
func (r *Run) next() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.number++
	return r.number
}
