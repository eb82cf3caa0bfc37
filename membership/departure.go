package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// ErrStatesAtRisk reports that an operator's request was refused because it would lose the
// states of entities. The error names the nodes, kinds and counts. See Operator.Discard.
var ErrStatesAtRisk = genserver.NewError("states-at-risk", "entity states would be lost")

// A Holding describes the entities of one kind on one member.
type Holding struct {
	// Node is the member's ID.
	Node string `json:"node"`
	// Kind is the name of the kind.
	Kind string `json:"kind"`
	// States is the number of active, dormant and moving entities, or -1 if the member is
	// down or did not reply. It is then listed with the kinds that it may hold.
	States int `json:"states"`
	// Store reports whether the kind is known to be in store mode.
	Store bool `json:"store,omitempty"`
	// Risk is the reason why a removal of the member would fail with [ErrStatesAtRisk], or
	// empty if it would not. Its wording may change.
	Risk string `json:"risk,omitempty"`
}

// Holdings returns the entities on the members with the given IDs, sorted by member and kind,
// and the risks of removing those members together. It changes nothing.
func (o Operator) Holdings(ctx context.Context, ids ...string) ([]Holding, error) {
	s, err := o.State(ctx)
	if err != nil {
		return nil, err
	}
	if !s.Drains {
		return o.departure(ids).holdings(ctx)
	}
	return genserver.Call[[]Holding](ctx, o.Kernel, o.ref(), cmdHoldings, ids)
}

// guard runs change, a request that takes the members ids out of the ring. A node of an older
// release would not drain them, so the client then does that.
func (o Operator) guard(ctx context.Context, what string, ids []string, change func() error) error {
	if len(ids) == 0 {
		return change()
	}
	s, err := o.State(ctx)
	switch {
	case err != nil:
		return err
	case s.Drains, what != cmdLeave && slices.Contains(ids, o.Node): // the latter fails with ErrSelf
		return change()
	}
	return o.departure(ids).run(ctx, what, change)
}

// leaveRequest and applyRequest extend the released requests. Older nodes ignore Discard.
type (
	leaveRequest struct {
		Discard bool `cbor:"discard,omitempty"`
	}
	applyRequest struct {
		Changes
		Discard bool `cbor:"discard,omitempty"`
	}
)

// drainAndLeave serves [Operator.Leave].
func (c *Cluster) drainAndLeave(ctx context.Context, q leaveRequest) (confirmed int, err error) {
	if len(c.entities.load()) == 0 || c.Out() {
		return c.Leave(ctx)
	}
	d := c.departure([]string{c.cfg.ID}, q.Discard)
	err = d.run(ctx, cmdLeave, func() error {
		confirmed, err = c.Leave(ctx)
		return err
	})
	if c.Out() {
		c.holds.release(d.hold) // before the reply, which a command to rejoin may follow
	}
	return confirmed, err
}

// drainAndApply serves [Operator.Apply] and [Operator.Commit].
func (c *Cluster) drainAndApply(ctx context.Context, what string, x Changes, only *view, discard bool) error {
	apply := func() error { return c.apply(ctx, what, x, only) }
	// A request that is bound to fail drains nothing.
	err := x.validate()
	switch {
	case len(x.Remove) == 0 || err != nil || c.cfg.Client:
		return apply()
	case only != nil && !only.sameRing(c.view.Load()):
		err = ErrChanged
	case slices.Contains(x.Remove, c.cfg.ID):
		err = ErrSelf
	case len(c.cfg.Operators) > 0 && !c.signs && slices.ContainsFunc(x.Remove, c.view.Load().has):
		err = fmt.Errorf("this node has no signing key: %w", ErrUnsigned)
	default:
		return c.departure(x.Remove, discard).run(ctx, what, apply)
	}
	return fmt.Errorf("membership: %s: %w", what, err)
}

// replyTimeout limits the wait for a member's counts, and for the release of a hold.
const replyTimeout = 3 * time.Second

// A departure takes members out of the ring without losing their entities.
type departure struct {
	ids     []string
	discard bool
	hold    uint64 // the ID of its holds
	kernel  genserver.Kernel
	members func(context.Context) ([]Member, error)
	connect func(context.Context, Member) // nil if the kernel finds members by itself
}

func (c *Cluster) departure(ids []string, discard bool) departure {
	members := func(context.Context) ([]Member, error) { return c.Members(), nil }
	return departure{ids: ids, discard: discard, hold: rand.Uint64(), kernel: c.kernel, members: members}
}

func (o Operator) departure(ids []string) departure {
	d := departure{ids: ids, discard: o.Discard, hold: rand.Uint64(), kernel: o.Kernel, members: o.Members}
	if k, ok := o.Kernel.(interface {
		Connect(context.Context, string) (string, error)
	}); ok {
		d.connect = func(ctx context.Context, m Member) {
			if m.ID != o.Node {
				_, _ = k.Connect(ctx, m.Addr) // after a failure, the call to the member fails too
			}
		}
	}
	return d
}

// run drains the members and then calls change. If that cannot be done without a loss, it
// resumes them and fails, unless d.discard is set.
func (d departure) run(ctx context.Context, what string, change func() error) error {
	kinds, err := d.check(ctx, false)
	if err == nil && len(kinds) > 0 {
		if err = d.drain(ctx, kinds); err == nil {
			_, err = d.check(ctx, true) // states may have reached a host that did not drain
		}
	}
	if err != nil {
		d.release(ctx, kinds)
		return fmt.Errorf("membership: %s: %w", what, err)
	}
	// A change that ran out of time may still take effect, so its holds are left to expire.
	if err = change(); err != nil && ctx.Err() == nil {
		d.release(ctx, kinds)
	}
	return err
}

// drain puts a hold on the given kinds of each member. It leaves a quarter of the time for the change.
func (d departure) drain(ctx context.Context, kinds map[string][]string) error {
	left := timeLeft(ctx)
	draining, cancel := context.WithTimeout(ctx, left-left/4)
	defer cancel()
	err := each(slices.Sorted(maps.Keys(kinds)), func(id string) error {
		_, err := genserver.Call[struct{}](draining, d.kernel, EndpointName+"@"+id, cmdHold, holdRequest{d.hold, kinds[id], left})
		if remote := (*transport.RemoteError)(nil); errors.As(err, &remote) {
			err = errors.New(remote.Text)
		}
		if err != nil {
			return fmt.Errorf("node %q did not finish draining: %w", id, err)
		}
		return nil
	})
	if err == nil || d.discard || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return fmt.Errorf("%w: %v", ErrStatesAtRisk, err) // the caller must not take it for its own timeout
}

// release ends the holds. One that it cannot reach expires.
func (d departure) release(ctx context.Context, kinds map[string][]string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(replyTimeout, max(timeLeft(ctx)/2, replyTimeout/30)))
	defer cancel()
	_ = each(slices.Collect(maps.Keys(kinds)), func(id string) error {
		_, err := genserver.Call[struct{}](ctx, d.kernel, EndpointName+"@"+id, cmdRelease, d.hold)
		return err
	})
}

// timeLeft returns the time until the deadline of ctx, or a minute if it has none.
func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Minute
}

// check returns the kinds to drain, by member. Unless d.discard is set, it fails if states are
// at risk. After the drain, that includes all states that remain in memory.
func (d departure) check(ctx context.Context, drained bool) (map[string][]string, error) {
	all, drains, err := d.survey(ctx)
	if err != nil {
		return nil, err
	}
	kinds := make(map[string][]string)
	var risks []string
	for _, h := range all {
		if drained && h.States > 0 && !h.Store {
			h.Risk = cmp.Or(h.Risk, "its host did not drain")
		}
		switch {
		case h.Risk != "" && h.States < 0:
			risks = append(risks, fmt.Sprintf("node %q may hold states of kind %q, and %s", h.Node, h.Kind, h.Risk))
		case h.Risk != "":
			risks = append(risks, fmt.Sprintf("node %q holds %d of kind %q, and %s", h.Node, h.States, h.Kind, h.Risk))
		case drains[h.Node]:
			kinds[h.Node] = append(kinds[h.Node], h.Kind)
		}
	}
	if len(risks) > 0 && !d.discard {
		return nil, fmt.Errorf("%w: %s", ErrStatesAtRisk, strings.Join(risks, "; "))
	}
	return kinds, nil
}

func (d departure) holdings(ctx context.Context) ([]Holding, error) {
	all, _, err := d.survey(ctx)
	return all, err
}

// survey returns the holdings of the members, and whether each can be told to drain.
func (d departure) survey(ctx context.Context) (all []Holding, drains map[string]bool, err error) {
	members, err := d.members(ctx)
	if err != nil {
		return nil, nil, err
	}
	leaving := make(map[string]bool)
	for _, id := range d.ids {
		leaving[id] = true
	}
	asking, cancel := context.WithTimeout(ctx, min(replyTimeout, timeLeft(ctx)/3))
	defer cancel()
	// A draining host is not announced, so any member may hold the kinds of the others. A client
	// does not assume that, because it may have no route to a member that is healthy.
	var anywhere []string
	if d.connect == nil {
		anywhere = announced(members...)
	}
	possible := func(m Member) []string {
		if kinds := announced(m); len(kinds) > 0 {
			return kinds
		}
		return anywhere
	}
	var mu sync.Mutex
	drains = make(map[string]bool)
	stats := make(map[string][]EntityStats) // has the members that replied
	_ = each(slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !leaving[m.ID] || !running(m) }), func(m Member) error {
		if s, kinds, ok := d.ask(asking, m, len(possible(m)) > 0); ok {
			mu.Lock()
			defer mu.Unlock()
			drains[m.ID], stats[m.ID] = s.Drains, kinds
		}
		return nil
	})
	if members, err = d.members(ctx); err != nil || ctx.Err() != nil { // some may be down by now
		return nil, nil, cmp.Or(err, context.Cause(ctx))
	}
	receivers := announced(slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return leaving[m.ID] || !running(m) })...)
	awaited := d.awaited(ctx, members, leaving)
	for _, m := range members {
		switch kinds, replied := stats[m.ID]; {
		case replied:
			for _, s := range kinds {
				hasReceiver := slices.Contains(receivers, s.Kind) || slices.Contains(receivers, hostmeta.Label(s.Kind))
				all = append(all, holdingOf(m.ID, s, drains[m.ID], hasReceiver))
			}
		case !leaving[m.ID] || m.Status == StatusStopped:
		case running(m):
			all = appendUnknown(all, m.ID, possible(m), possible(m), "it neither replies nor has been declared down")
		default:
			all = appendUnknown(all, m.ID, announced(m), awaited[m.ID], "it is down, but may return within the failover delay")
		}
	}
	return all, drains, context.Cause(ctx)
}

// appendUnknown appends the holdings of a member that did not reply: those of the kinds that it
// hosts, and those of the kinds that are at risk.
func appendUnknown(all []Holding, id string, hosted, atRisk []string, risk string) []Holding {
	hosted = slices.DeleteFunc(slices.Clone(hosted), func(label string) bool {
		return slices.ContainsFunc(atRisk, func(kind string) bool { return hostmeta.Label(kind) == label })
	})
	for _, kind := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(hosted, atRisk)))) {
		h := Holding{Node: id, Kind: kind, States: -1}
		if slices.Contains(atRisk, kind) {
			h.Risk = risk
		}
		all = append(all, h)
	}
	return all
}

// awaited returns, for each leaving member that is down, the kinds whose failover delay is running
// on any host. It asks each host until that waits for none of them, for a short time, because the
// delay of a crashed process lasts until its first refused dial. A host that does not reply, such
// as one of an older release, counts as having no delay.
func (d departure) awaited(ctx context.Context, members []Member, leaving map[string]bool) map[string][]string {
	var down []string
	var hosts []Member // a draining host is not announced, so any running member may be one
	for _, m := range members {
		if leaving[m.ID] && m.Status == StatusDown {
			down = append(down, m.ID)
		} else if running(m) {
			hosts = append(hosts, m)
		}
	}
	if len(down) == 0 || len(announced(members...)) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(replyTimeout, timeLeft(ctx)/3))
	defer cancel()
	var mu sync.Mutex
	all := make(map[string][]string)
	_ = each(hosts, func(m Member) error {
		if d.connect != nil {
			d.connect(ctx, m)
		}
		var last map[string][]string
		for {
			kinds, err := genserver.Call[map[string][]string](ctx, d.kernel, EndpointName+"@"+m.ID, cmdAwaited, down)
			if err == nil {
				last = kinds
			}
			if err != nil || len(last) == 0 || !awaitRetry(ctx) {
				break
			}
		}
		mu.Lock()
		defer mu.Unlock()
		for id, kinds := range last {
			all[id] = append(all[id], kinds...)
		}
		return nil
	})
	return all
}

// awaitRetry pauses between two questions to a member. It reports false if ctx ends first.
func awaitRetry(ctx context.Context) bool {
	select {
	case <-time.After(replyTimeout / 30):
		return true
	case <-ctx.Done():
		return false
	}
}

// ask returns the state and the entity counts of m. If m may be a host, it keeps trying while m
// is running, which gives one that has just crashed the time to be declared down.
func (d departure) ask(ctx context.Context, m Member, mayHost bool) (s State, kinds []EntityStats, ok bool) {
	for {
		s, kinds, err := d.askOnce(ctx, m)
		if err == nil || !mayHost {
			return s, kinds, err == nil
		}
		if !awaitRetry(ctx) {
			return s, nil, false
		}
		members, _ := d.members(ctx)
		if !slices.ContainsFunc(members, func(x Member) bool { return x.ID == m.ID && running(x) }) {
			return s, nil, false
		}
	}
}

func holdingOf(node string, s EntityStats, drains, hasReceiver bool) Holding {
	h := Holding{Node: node, Kind: s.Kind, States: s.Active + s.Dormant + s.Moving, Store: s.Store}
	switch {
	case h.States == 0 || h.Store:
	case !drains:
		h.Risk = "its release cannot be told to drain"
	case !hasReceiver:
		h.Risk = "no other host can take them"
	}
	return h
}

func running(m Member) bool { return m.Status == StatusAlive || m.Status == StatusSuspect }

// announced returns the sorted kinds for which any of the members accepts states. A draining host
// is not announced.
func announced(members ...Member) (kinds []string) {
	for _, m := range members {
		kinds = append(kinds, hostmeta.Kinds(m.Meta)...)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}
