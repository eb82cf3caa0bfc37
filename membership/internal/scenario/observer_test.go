package scenario_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// An audience observes every run of every node in a schedule, only through the public API.
type audience struct {
	t           testing.TB
	starting    *observer
	workerDelay time.Duration // between the start of a node and that of its worker

	mu       sync.Mutex // also guards the observers
	runs     []*observer
	latest   map[string]*observer // by Config.ID
	expelled map[string]bool      // the nodes that were at some time put out, and might not rejoin
	barred   map[string]bool      // those that another node has put out since an operator last added them
}

// An observer is the program on one run of a node.
type observer struct {
	*membership.Cluster
	audience *audience
	number   int // in audience.runs
	config   membership.Config
	warnings lockedText
	probes   *clusterhttp.Handler
	worker   *genserver.Server

	seedGraceEnd time.Time // until then, a sole seed may wait for its members; zero for other nodes

	peers          map[string]membership.Member // kept from Events
	story          map[string][]membership.EventKind
	members        []membership.Member // kept with Updated
	ring           *hashring.Snapshot  // kept with RingChanges
	ownersByUpdate []string            // the owners of some keys, kept with Updated
	ownersByChange []string            // likewise with RingChanges
	broadcasts     map[string]int
	links          map[string]int // LinkUp events less LinkDown events
	lostTo         map[string]int // the casts that were reported as dropped or unconfirmed, by server

	accepted, handled int // casts that this run has sent to the server "app"
	pooled            poolCasts
}

// A numberedCast is the request of the server "app".
type numberedCast struct {
	Run, Seq int
	Takes    time.Duration
}

func newAudience(t testing.TB) *audience {
	return &audience{t: t, latest: make(map[string]*observer), expelled: make(map[string]bool), barred: make(map[string]bool)}
}

func (a *audience) locked(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

// configure prepares the observer of a node that is about to start.
func (a *audience) configure(c *membership.Config) {
	o := &observer{
		audience: a, config: *c, peers: make(map[string]membership.Member), story: make(map[string][]membership.EventKind),
		broadcasts: make(map[string]int), links: make(map[string]int), lostTo: make(map[string]int),
	}
	c.Logger = slog.New(slog.NewTextHandler(&o.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	c.OnEvent = func(e transport.Event) { a.locked(func() { o.countLocked(e) }) }
	a.starting = o
}

// observe subscribes to the node that was configured last.
func (a *audience) observe(c *membership.Cluster) *observer {
	o := a.starting
	probes, err := clusterhttp.New(c, clusterhttp.Config{LoopbackOnly: true})
	if err != nil {
		a.t.Fatal(err)
	}
	o.Cluster, o.probes = c, probes
	a.locked(func() {
		o.number = len(a.runs)
		a.runs = append(a.runs, o)
		a.latest[o.config.ID] = o
	})

	synctest.Wait() // so that the ring does not change between the next two calls
	o.ring, o.ownersByChange = c.Ring(), o.owners()
	if o.ownersByChange[0] == "" && !c.Out() && !o.config.Client {
		o.ring = new(hashring.Snapshot)
	}
	changes := c.RingChanges(context.Background())
	go func() {
		for before, after := range changes {
			if o.ring.Len() == 0 { // it has the options of the first real ring, so that Diff accepts the two
				empty, _ := hashring.New(after.Options())
				o.ring = empty.Snapshot()
			}
			if !before.Equal(o.ring) {
				o.errorf("the ring changes do not form a chain")
			}
			a.locked(func() { o.ring, o.ownersByChange = after, o.owners() })
		}
	}()
	go o.followEvents()
	go o.followUpdates()
	return o
}

// serve observes a member, and starts its server "app".
func (a *audience) serve(c *membership.Cluster) (*genserver.Server, error) {
	o := a.observe(c)
	return genserver.Start(c.Kernel(), "app", func(_ context.Context, s *genserver.Server) error {
		last := make(map[int]int)
		genserver.Handle(s, "count", func(_ context.Context, _ genserver.From, m numberedCast) (struct{}, error) {
			if m.Seq <= last[m.Run] {
				o.errorf("cast %+v arrived after number %d", m, last[m.Run])
			}
			last[m.Run] = m.Seq
			elapse(m.Takes)
			a.locked(func() { a.runs[m.Run].handled++ })
			return struct{}{}, nil
		})
		return nil
	})
}

// running returns the observers of the members and clients that have not ended.
func (a *audience) running() (list []*observer) {
	for _, o := range a.runs {
		if o.runs() {
			list = append(list, o)
		}
	}
	return list
}

// checkViews checks that each way to follow a node yields its current members. That holds at any time.
func (a *audience) checkViews() {
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, o := range a.running() {
		members := o.Members()
		if !reflect.DeepEqual(o.members, members) {
			o.errorf("Updated yields %v, want %v", o.members, members)
		}
		o.checkOwnersLocked(len(members))

		extra := maps.Clone(o.peers)
		for _, want := range members {
			delete(extra, want.ID)
			got := o.peers[want.ID]
			if want.Status == membership.StatusUnheard {
				got.Addr = want.Addr // see Cluster.Events
			}
			if want.ID != o.ID() && !reflect.DeepEqual(got, want) {
				o.errorf("the events %v yield %v, want %v", o.story[want.ID], got, want)
			}
		}
		for id := range extra {
			o.errorf("the events %v leave %s in the ring", o.story[id], id)
		}
	}
}

// owners returns the owners of some keys.
func (o *observer) owners() (ids []string) {
	for key := range 20 {
		ids = append(ids, o.Owner(strconv.Itoa(key)))
	}
	return ids
}

// checkOwnersLocked checks that a program which looks its keys up after each signal has their current owners.
func (o *observer) checkOwnersLocked(members int) {
	want := o.owners()
	if !slices.Equal(o.ownersByUpdate, want) {
		o.errorf("Updated yields the owners %q, want %q", o.ownersByUpdate, want)
	}
	if want[0] == "" && !o.Out() {
		return // RingChanges holds the ring back while the node joins
	}
	if !slices.Equal(o.ownersByChange, want) {
		o.errorf("RingChanges yields the owners %q, want %q", o.ownersByChange, want)
	}
	if !o.ring.Equal(o.Ring()) || o.ring.Len() != members {
		o.errorf("RingChanges does not yield the ring of the %d members", members)
	}
}

func (o *observer) errorf(format string, args ...any) {
	o.audience.t.Helper()
	o.audience.t.Errorf("%s: %s", o.config.ID, fmt.Sprintf(format, args...))
}

func (o *observer) runs() bool { return isRunning(o.Cluster) }

func isRunning(c *membership.Cluster) bool {
	select {
	case <-c.Kernel().Done():
		return false
	default:
		return true
	}
}

// warned reports whether the node has logged a warning about a server.
func (o *observer) warned(server string) bool { return o.warnings.count("server="+server) > 0 }

// cast sends the next numbered cast, unless that would block for longer than patience.
func (o *observer) cast(to string, takes, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := genserver.Cast(ctx, o.Kernel(), "app@"+to, "count", numberedCast{o.number, o.accepted + 1, takes})
	if err == nil {
		o.accepted++
	}
	return err
}

// missing returns the number of accepted casts that no server has handled.
func (o *observer) missing() (n int) {
	o.audience.locked(func() { n = o.accepted - o.handled })
	return n
}

// reportedFor returns the number of casts to a server that the node has reported as lost.
func (o *observer) reportedFor(server string) (n int) {
	o.audience.locked(func() { n = o.lostTo[server] })
	return n
}

// checkCasts checks that each accepted cast was handled, is queued, or was reported and logged.
func (o *observer) checkCasts() {
	queued, reported := o.Kernel().Stats().QueuedCasts, o.reportedFor("app")
	o.audience.locked(func() {
		if o.handled+reported+queued < o.accepted {
			o.errorf("of %d casts, %d were handled, %d reported and %d are queued", o.accepted, o.handled, reported, queued)
		}
		if p := &o.pooled; p.handled+o.lostTo[worker] < p.accepted {
			o.errorf("of %d casts to the pool, %d were handled and %d reported", p.accepted, p.handled, o.lostTo[worker])
		}
		if reported > 0 && !o.warned("app") {
			o.errorf("the loss of %d casts was not logged", reported)
		}
	})
}

func (o *observer) countLocked(e transport.Event) {
	switch e.Kind {
	case transport.LinkUp:
		o.links[e.Node]++
	case transport.LinkDown:
		o.links[e.Node]--
	case transport.Dropped, transport.Unconfirmed:
		// Pool.Cast has not accepted a cast that found no link, so that report must not excuse the loss of another.
		if e.Server != worker || e.Reason != "not-connected" {
			o.lostTo[e.Server] += int(e.Count)
		}
	}
}

func (o *observer) followUpdates() {
	for o.runs() {
		updated := o.Updated()
		o.audience.locked(func() { o.members, o.ownersByUpdate = o.Members(), o.owners() })
		select {
		case <-updated:
		case <-o.Kernel().Done():
		}
	}
}

func (o *observer) followEvents() {
	var seq uint64
	for e := range o.EventsSince(context.Background(), 0) {
		if e.Seq != seq+1 {
			o.errorf("event %+v follows number %d", e, seq)
		}
		seq = e.Seq
		o.audience.locked(func() { o.applyLocked(e) })
	}
}

func (o *observer) applyLocked(e membership.Event) {
	if e.Reason == "removed" || e.Reason == "evicted" && !o.config.Eviction.Readmit {
		o.audience.expelled[e.Node] = true
		if e.By != e.Node {
			o.audience.barred[e.Node] = true
		}
	}
	switch e.Kind {
	case membership.Left, membership.Ousted:
		clear(o.peers)
	case membership.Message:
		o.broadcasts[e.Topic]++
		if o.broadcasts[e.Topic] > 1 {
			o.errorf("broadcast %q arrived twice", e.Topic)
		}
	case membership.Entered, membership.Exited, membership.Reweighted,
		membership.Up, membership.Suspected, membership.Down, membership.Stopped, membership.Changed:
		if e.Node != o.ID() {
			o.updatePeerLocked(e)
		}
	}
}

var statusAfter = map[membership.EventKind]membership.Status{
	membership.Up: membership.StatusAlive, membership.Suspected: membership.StatusSuspect,
	membership.Down: membership.StatusDown, membership.Stopped: membership.StatusStopped,
}

func (o *observer) updatePeerLocked(e membership.Event) {
	o.story[e.Node] = append(o.story[e.Node], e.Kind)
	peer, listed := o.peers[e.Node]
	if listed == (e.Kind == membership.Entered) {
		o.errorf("the last of the events %v about %s is out of order", o.story[e.Node], e.Node)
		return
	}

	switch e.Kind {
	case membership.Exited:
		delete(o.peers, e.Node)
		return
	case membership.Entered:
		peer = membership.Member{ID: e.Node, Weight: e.Weight, Status: membership.StatusUnheard}
	case membership.Reweighted:
		if e.Was != peer.Weight {
			o.errorf("%+v follows the weight %d", e, peer.Weight)
		}
		peer.Weight = e.Weight
	default:
		current, _ := o.Member(e.Node)
		peer.Addr, peer.Meta = current.Addr, current.Meta
		peer.Status = cmp.Or(statusAfter[e.Kind], peer.Status)
	}
	o.peers[e.Node] = peer
}
