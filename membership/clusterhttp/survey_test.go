package clusterhttp_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
)

const allAgree = "All 3 nodes agree."

// elapse lets fake time pass.
func elapse(d time.Duration) { <-time.After(d) }

// A clusterState is the part of api/v1/state that describes the whole cluster.
type clusterState struct {
	Sentence string
	Trouble  bool
	Problems []struct{ Type, Text string }
	Kinds    []struct {
		Kind                                       string
		Hosts, Draining, Unknown, Active, Messages int
		History                                    []struct {
			Calls    float64 `json:"calls_per_s"`
			Failures float64 `json:"failures_per_s"`
		}
	}
	Servers []struct {
		Name     string
		Internal bool
	}
}

// A page requests the routes of one node.
type page struct {
	t       *testing.T
	handler *clusterhttp.Handler
}

func newPage(t *testing.T, c *membership.Cluster) page {
	h, err := clusterhttp.New(c, clusterhttp.Config{GuardedByCaller: true})
	if err != nil {
		t.Fatal(err)
	}
	return page{t, h}
}

func (p page) get(path string) string {
	w := httptest.NewRecorder()
	p.handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Body.String()
}

func (p page) state() (s clusterState) {
	if err := json.Unmarshal([]byte(p.get("/api/v1/state")), &s); err != nil {
		p.t.Error(err)
	}
	return s
}

// watch polls as an open page does, and returns the last state.
func (p page) watch(d time.Duration) clusterState {
	for end := time.Now().Add(d); time.Now().Before(end); elapse(time.Second) {
		p.state()
	}
	return p.state()
}

// want watches the page, and checks its final headline.
func (p page) want(after time.Duration, sentence string) clusterState {
	p.t.Helper()
	s := p.watch(after)
	if s.Sentence != sentence || s.Trouble != (sentence != allAgree) {
		p.t.Errorf("got the headline %q with trouble = %v, want %q; problems: %q", s.Sentence, s.Trouble, sentence, s.Problems)
	}
	return s
}

// A brokenStore fails while its flag is set.
type brokenStore struct {
	entity.TxStore
	broken *atomic.Bool
}

func (s brokenStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	if s.broken.Load() {
		return 0, errors.New("disk is full")
	}
	return s.TxStore.Commit(ctx, c)
}

var (
	score = entity.Method[time.Duration, int]{Kind: "board", Name: "score"}
	relay = entity.Method[int, int]{Kind: "board", Name: "relay"}
	fail  = entity.Method[int, int]{Kind: "board", Name: "fail"}
)

// boards is a cluster of three hosts of one kind in store mode.
type boards struct {
	*clustertest.Cluster
	t       *testing.T
	store   *storetest.Memory
	hosts   map[string]*entity.Host
	broken  map[string]*atomic.Bool // by node
	failing atomic.Bool             // the method fail returns an error
}

func withBoards(t *testing.T, test func(*testing.T, *boards)) {
	testenv.Bubble(t, func(t *testing.T) {
		b := &boards{
			Cluster: clustertest.New(t, 3), t: t, store: storetest.NewMemory(),
			hosts: make(map[string]*entity.Host), broken: make(map[string]*atomic.Bool),
		}
		for _, c := range b.Nodes() {
			b.host(c)
		}
		elapse(5 * time.Second)
		test(t, b)
	})
}

func (b *boards) host(c *membership.Cluster) {
	b.broken[c.ID()] = new(atomic.Bool)
	h, err := entity.Start(b.t.Context(), c, entity.Kind[string]{
		Name: "board", MaxQueue: 4, Store: brokenStore{b.store, b.broken[c.ID()]},
		Handlers: []entity.Handler[string]{
			entity.Handle(score, func(_ context.Context, tx *entity.Tx[string], d time.Duration) (int, error) {
				elapse(d)
				*tx.State = fmt.Sprint("secret-state ", time.Now().UnixNano())
				return 0, nil
			}),
			entity.Handle(relay, func(_ context.Context, tx *entity.Tx[string], _ int) (int, error) {
				fail.Send(tx, "secret-receiver", 0)
				return 0, nil
			}),
			entity.Handle(fail, func(context.Context, *entity.Tx[string], int) (int, error) {
				if b.failing.Load() {
					return 0, errors.New("not now")
				}
				return 0, nil
			}),
		},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.hosts[c.ID()] = h
}

// load calls a key of a node at intervals, with a handler that takes d, until stop is called.
func (b *boards) load(owner string, every, d time.Duration) (stop func()) {
	caller, key := b.Node("n1"), "secret-key"
	for caller.Owner(key) != owner {
		key += "!"
	}
	ctx, cancel := context.WithCancel(b.t.Context())
	var calls sync.WaitGroup
	calls.Go(func() {
		for ; ctx.Err() == nil; elapse(every) {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				score.Call(ctx, caller, key, d) // the page reports the failures
			})
		}
	})
	return func() {
		cancel()
		calls.Wait()
	}
}

func TestEveryPageShowsAnOverloadUntilItIsOver(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		stop := b.load("n2", 100*time.Millisecond, 200*time.Millisecond)
		elapse(5 * time.Second)
		const overloaded = " is overloaded with calls to the entity kind board."
		p := newPage(t, b.Node("n1"))
		p.want(0, "n2"+overloaded) // even in the first reply
		newPage(t, b.Node("n2")).want(0, "This node"+overloaded)
		newPage(t, b.Node("n3")).want(0, "n2"+overloaded)
		newPage(t, b.AddClient("client")).want(5*time.Second, "n2"+overloaded)
		if history := p.watch(5 * time.Second).Kinds[0].History; history[len(history)-1].Failures == 0 {
			t.Errorf("the graph shows no failures: %v", history)
		}
		stop()
		p.want(20*time.Second, allAgree)
		newPage(t, b.Node("n3")).want(0, allAgree) // the counts of a past overload are no problem
	})
}

func TestPageShowsAFailingStoreOnAnotherNode(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		p := newPage(t, b.Node("n1"))
		p.want(0, allAgree)
		defer b.load("n3", 500*time.Millisecond, 0)()
		b.broken["n3"].Store(true)
		const failing = "n3 cannot use the store of the entity kind board."
		p.want(8*time.Second, failing)
		s := p.want(30*time.Second, failing)
		if got, want := s.Problems[0].Text, "Kind board on n3: cannot use the store: disk is full; other hosts have taken the keys"; got != want {
			t.Errorf("got the problem %q, want %q", got, want)
		}
		for _, path := range []string{"/ui", "/api/v1/state", "/api/v1/history"} {
			if body := newPage(t, b.Node("n3")).get(path) + p.get(path); strings.Contains(body, "secret") {
				t.Errorf("%s shows a key or a state:\n%s", path, body)
			}
		}
		b.broken["n3"].Store(false)
		p.want(40*time.Second, allAgree)
	})
}

func TestOutageIsOneLineAndTwoEvents(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		add := entity.Method[int, int]{Kind: "cart", Name: "add"}
		_, err := entity.Start(t.Context(), b.Node("n1"), entity.Kind[int]{
			Name: "cart", Store: brokenStore{b.store, b.broken["n1"]},
			Handlers: []entity.Handler[int]{entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
				*tx.State += n
				return 0, nil
			})},
		})
		if err != nil {
			t.Fatal(err)
		}
		for id, broken := range b.broken {
			broken.Store(true)
			defer b.load(id, 500*time.Millisecond, 0)()
		}
		if _, err := add.Call(t.Context(), b.Node("n1"), "k", 1); err == nil {
			t.Fatal("a write succeeded")
		}
		p := newPage(t, b.Node("n1"))
		p.want(20*time.Second, "n1, n2 and n3 cannot use the store of the entity kind board and 1 more.")
		const line = "<li>Kinds board and cart on n1, n2 and n3: cannot use the store: disk is full</li>"
		if html := p.get("/ui"); !strings.Contains(html, line) || strings.Count(html, "<li>") != 1 || strings.Count(html, "disk is full") != 1 {
			t.Errorf("want only %s in %s", line, html)
		}
		for _, broken := range b.broken {
			broken.Store(false)
		}
		p.want(40*time.Second, allAgree)
		events := p.get("/api/v1/history")
		for _, want := range []string{"n1 cannot use the store of its entities (disk is full)", "n1 can use the store of its entities again"} {
			if strings.Count(events, want) != 1 {
				t.Errorf("want %q once in %s", want, events)
			}
		}
	})
}

func TestPageCountsASharedBacklogOnce(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		b.failing.Store(true)
		if _, err := relay.Call(t.Context(), b.Node("n1"), "sender", 0); err != nil {
			t.Fatal(err)
		}
		p := newPage(t, b.Node("n1"))
		if s := p.want(90*time.Second, "Messages or alarms of the entity kind board have a backlog."); s.Kinds[0].Messages != 1 {
			t.Errorf("got the totals %+v, want 1 message", s.Kinds)
		}
		b.failing.Store(false)
		p.want(3*time.Minute, allAgree)
	})
}

func TestPageShowsDrainsAndAKindWithoutAHost(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		b.hosts["n1"].Close()
		p := newPage(t, b.Node("n1"))
		operator := func(id string) membership.Operator {
			return membership.Operator{Kernel: b.Node("n1").Kernel(), Node: id, AllowLastHost: true}
		}
		if err := operator("n2").Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if k := p.want(5*time.Second, "n2 is drained.").Kinds[0]; k.Hosts != 1 || k.Draining != 1 {
			t.Errorf("got the totals %+v, want 1 host and 1 that is drained", k)
		}
		if err := operator("n3").Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.want(5*time.Second, "The entity kind board has no host. n2 and n3 are drained.")
		if err := errors.Join(operator("n2").Resume(t.Context()), operator("n3").Resume(t.Context())); err != nil {
			t.Fatal(err)
		}
		p.want(5*time.Second, allAgree)

		events := p.get("/api/v1/history")
		for _, want := range []string{`"n1 started hosting board"`, `"n2 started hosting board"`, `"n2 stopped hosting board"`} {
			if !strings.Contains(events, want) || strings.Contains(events, "metadata") {
				t.Errorf("want %s, and nothing about metadata, in the events %s", want, events)
			}
		}
	})
}

func TestPageDoesNotVouchForAMemberThatDoesNotAnswer(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		p := newPage(t, b.Node("n1"))
		p.want(0, allAgree)
		stuck := make(chan struct{}) // the node stays alive, but cannot report its statistics
		cancel := sibling.Of(b.Node("n2")).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats {
			<-stuck
			return membership.EntityStats{Kind: "stuck"}
		}})

		if k := p.want(5*time.Second, "n2 does not answer requests for statistics.").Kinds[0]; k.Hosts != 2 || k.Unknown != 1 {
			t.Errorf("got the totals %+v, want 2 hosts and 1 that is unknown", k)
		}
		close(stuck)
		cancel()
		p.want(5*time.Second, allAgree)
	})
}

func TestRatesSurviveTheRestartOfAHost(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		defer b.load("n2", 100*time.Millisecond, 0)()
		defer b.load("n3", 100*time.Millisecond, 0)()
		elapse(time.Minute) // the counters grow, so a wrong difference would be large
		p := newPage(t, b.Node("n1"))
		before := len(p.watch(10 * time.Second).Kinds[0].History)
		b.hosts["n3"].Close()
		b.host(b.Node("n3"))
		p.watch(10 * time.Second)
		b.Kill("n2")
		p.watch(10 * time.Second)
		b.host(b.Restart("n2"))
		history := p.want(30*time.Second, allAgree).Kinds[0].History
		for _, s := range history {
			if s.Calls < 0 || s.Calls > 40 {
				t.Fatalf("got the rates %v for 20 calls per second", history)
			}
		}
		if last := history[len(history)-1].Calls; before == 0 || len(history) < before+15 || last < 10 {
			t.Errorf("got the rates %v, want them to continue from the first %d", history, before)
		}
	})
}

func TestInternalServersAreMarked(t *testing.T) {
	withBoards(t, func(t *testing.T, b *boards) {
		servers := newPage(t, b.Node("n1")).state().Servers
		for _, s := range servers {
			if !s.Internal {
				t.Errorf("server %s is not marked as internal", s.Name)
			}
		}
		if len(servers) == 0 {
			t.Error("no server is listed")
		}
	})
}

// traffic counts the work that a cluster has done for the page of n1, or otherwise.
type traffic struct {
	commands uint64 // the requests that the members' command servers handled
	gossip   uint64 // the messages of their other servers, which include the check for agreement
	bytes    uint64 // that n1 sent, including its pings
}

func trafficOf(c *clustertest.Cluster) (all traffic) {
	for _, n := range c.Nodes() {
		for _, s := range n.Servers() {
			if s.Name == membership.EndpointName {
				all.commands += s.Handled
			} else {
				all.gossip += s.Handled
			}
		}
	}
	for _, peer := range c.Node("n1").Kernel().Peers() {
		all.bytes += peer.BytesOut
	}
	return all
}

// viewedBy returns the traffic during a period in which some viewers poll once a second.
func (p page) viewedBy(c *clustertest.Cluster, viewers int, period time.Duration) traffic {
	before := trafficOf(c)
	var pages sync.WaitGroup
	for i := range viewers {
		pages.Go(func() {
			elapse(time.Duration(i) * time.Second / time.Duration(viewers))
			for range period / time.Second {
				p.get("/api/v1/state")
				elapse(time.Second)
			}
		})
	}
	elapse(period)
	after := trafficOf(c)
	pages.Wait()
	return traffic{after.commands - before.commands, after.gossip - before.gossip, after.bytes - before.bytes}
}

func TestOpenPagesAddBoundedLoad(t *testing.T) {
	const period = 10 * time.Second
	members := testenv.Size(12, 40, 200)
	testenv.Bubble(t, func(t *testing.T) {
		c := clustertest.New(t, members)
		for _, n := range c.Nodes() {
			sibling.Of(n).RegisterEntityHost(sibling.Host[membership.EntityStats]{Stats: func() membership.EntityStats { return membership.EntityStats{Kind: "board"} }})
		}
		p := newPage(t, c.Node("n1"))
		elapse(period) // the cluster settles
		idle := p.viewedBy(c, 0, period)
		p.viewedBy(c, 1, period) // the connections open
		one := p.viewedBy(c, 1, period)
		many := p.viewedBy(c, 50, period)
		closed := p.viewedBy(c, 0, period)
		t.Logf("%d members for %v: idle %+v, 1 viewer %+v, 50 viewers %+v, afterward %+v", members, period, idle, one, many, closed)

		if idle.commands > 0 || closed.commands > 0 {
			t.Errorf("got %d calls before the pages were open and %d afterward, want none", idle.commands, closed.commands)
		}
		n := uint64(members)
		surveys := uint64(period / max(2*time.Second, time.Duration(members)*25*time.Millisecond))
		for _, got := range []traffic{one, many} {
			// The node also calls itself twice, to start the census.
			if limit := surveys * (2*n + 2); got.commands == 0 || got.commands > limit {
				t.Errorf("got %d calls for statistics, want 1 to %d", got.commands, limit)
			}
			// The idle gossip varies a little.
			if limit := idle.gossip*5/4 + surveys*n; got.gossip > limit {
				t.Errorf("got %d other messages, want at most %d", got.gossip, limit)
			}
		}
		if many.bytes > one.bytes*3/2 {
			t.Errorf("the node sent %d bytes for 1 viewer, and %d for 50", one.bytes, many.bytes)
		}
	})
}
