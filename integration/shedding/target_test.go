package shedding_test

// This file starts the servers or the entities of a workload.

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func (p *player) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// callTimeout returns the nodes' CallTimeout.
func (p *player) callTimeout() (d time.Duration) {
	for _, g := range p.groups {
		if g.limit == "none" {
			return g.patience
		}
		d = max(d, 5*g.patience, time.Second)
	}
	return d
}

// delay gives the path between two nodes the workload's round trip.
func (p *player) delay(network *transporttest.Network, a, b string) {
	f := transporttest.Faults{DelayMin: p.roundTrip / 2, DelayMax: p.roundTrip / 2}
	network.Set(a, b, f)
	network.Set(b, a, f)
}

// eventOf returns the event, or the method, of a group.
func (p *player) eventOf(group int) string {
	if p.oneEvent && group != sideWork {
		group = 0
	}
	return "work" + strconv.Itoa(group)
}

// servers is a target with a server for each key, or with two stages.
type servers struct {
	*player
	host, caller *transport.Kernel
	version      atomic.Int64
	fronts       []*genserver.Server // of that version
}

func startServers(p *player) *servers {
	network := transporttest.New(1)
	p.t.Cleanup(func() { network.Close() })
	node := func(id string) *transport.Kernel {
		k, err := transport.Start(context.Background(), transport.Config{
			ID: id, Addr: id + ":1", Insecure: true, Network: network.Host(id),
			Logger: slog.New(slog.DiscardHandler), CallTimeout: p.callTimeout(),
		})
		p.must(err)
		p.t.Cleanup(func() { k.Close() })
		return k
	}

	s := &servers{player: p, host: node("b")}
	s.caller = s.host
	if p.roundTrip > 0 {
		s.caller = node("a")
		p.delay(network, "a", "b")
		_, err := s.caller.Connect(context.Background(), "b:1")
		p.must(err)
	}
	s.fronts = s.startVersion(0)
	return s
}

// name returns the name of a server. One that begins with "$" is never shed.
func (s *servers) name(stage string, key int, version int64) string {
	name := fmt.Sprintf("%s-%d-v%d", stage, key, version)
	if !s.sheds {
		name = "$" + name
	}
	return name
}

func (s *servers) startVersion(version int64) (fronts []*genserver.Server) {
	for key := range s.keys {
		work, bound := s.work, s.slots
		switch s.workload.target {
		case "plain":
			bound = 0
		case "stages":
			back := s.start(s.name("back", key, version), bound, work)
			bound *= 2 << (s.seed % 3 * 2)
			work = func(ctx context.Context, j job) (bool, error) {
				return genserver.Call[bool](ctx, s.host, back.Name(), s.eventOf(j.Group), j)
			}
		}

		front := s.start(s.name("front", key, version), bound, work)
		if s.side == "timer" {
			front.Every(10*s.unit, "tick", struct{}{})
		}
		fronts = append(fronts, front)
	}
	return fronts
}

// start starts a server that runs work in up to bound Async functions, or in its handler if that is 0.
func (s *servers) start(name string, bound int, work func(context.Context, job) (bool, error)) *genserver.Server {
	handle := func(ctx context.Context, from genserver.From, j job) (bool, error) {
		if bound == 0 {
			return work(ctx, j)
		}
		return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) { return work(ctx, j) })
	}

	server, err := genserver.Start(s.host, name, func(_ context.Context, server *genserver.Server) error {
		server.SetMaxAsync(bound)
		for group := sideWork; group < len(s.groups); group++ {
			genserver.Handle(server, s.eventOf(group), handle)
		}
		genserver.Handle(server, "tick", s.tick)
		return nil
	})
	s.must(err)
	s.t.Cleanup(server.Kill)
	return server
}

func (s *servers) tick(context.Context, genserver.From, struct{}) (bool, error) {
	if s.slots > 1 { // the functions go on meanwhile
		elapse(s.unit / time.Duration(s.slots))
		return true, nil
	}
	return s.work(context.Background(), job{Group: sideWork, Cost: s.unit})
}

func (s *servers) message(j job) genserver.Message {
	m := genserver.Message{Ref: s.name("front", j.Key, s.version.Load()) + "@b", Event: s.eventOf(j.Group), Value: j}
	m.Urgent = j.Group != sideWork && s.groups[j.Group].urgent
	return m
}

func (s *servers) call(ctx context.Context, j job) error {
	_, err := genserver.Do[bool](ctx, s.caller, s.message(j))
	return err
}

func (s *servers) cast(j job) { _ = genserver.Send(context.Background(), s.caller, s.message(j)) }

func (s *servers) isSafeToRetry(err error) bool { return transport.NotDelivered(err) }

// rollOut lets the old servers finish their queues, as the members of a pool do.
func (s *servers) rollOut() {
	s.startVersion(1)
	s.version.Store(1)
	elapse(s.roundTrip + ms)
	for _, front := range s.fronts {
		go front.Stop(s.t.Context())
	}
}

// entities is a target with an entity for each key. Its side work is calls with a distant deadline.
type entities struct {
	*player
	cluster *clustertest.Cluster
	kind    entity.Kind[int]
	host    *entity.Host
	caller  *membership.Cluster
}

func startEntities(p *player) *entities {
	e := &entities{player: p, kind: entity.Kind[int]{Name: "hot", HangTimeout: -1}}
	for group := sideWork; group < len(p.groups) && (group <= 0 || !p.oneEvent); group++ {
		e.kind.Handlers = append(e.kind.Handlers, entity.Handle(e.method(group), e.handle))
	}
	if p.commit > 0 {
		e.kind.Store = slowStore{storetest.NewMemory(), p.commit}
	}

	nodes := 1
	if p.rolloutAt > 0 {
		nodes = 2
	}
	e.cluster = clustertest.Config{Node: e.configure}.New(p.t, nodes)
	e.host = e.startHost("n1")
	e.caller = e.cluster.Node("n1")
	if p.roundTrip > 0 {
		e.caller = e.cluster.AddClient("a")
		e.cluster.WaitAgree()
	}

	// The activations must not be part of the workload.
	for key := range p.keys {
		p.must(e.callPatiently(job{Group: sideWork, Key: key}))
	}
	if p.roundTrip > 0 {
		for n := range nodes {
			p.delay(e.cluster.Network(), "a", "n"+strconv.Itoa(n+1))
		}
	}
	return e
}

func (e *entities) configure(c *membership.Config) {
	c.Dir, c.Logger, c.CallTimeout = "", slog.New(slog.DiscardHandler), e.callTimeout()
	c.Interceptors = []transport.Interceptor{{Incoming: e.intercept}}
}

// intercept hides the verdicts of package genserver from the entities of the baseline. A stored one keeps its estimate.
func (e *entities) intercept(ctx context.Context, _ transport.RequestInfo) (context.Context, func(error), error) {
	if !e.sheds {
		ctx = context.WithValue(ctx, struct{ ShedCall struct{} }{}, nil)
		ctx = context.WithValue(ctx, struct{ StaleCall struct{} }{}, nil)
	}
	return ctx, nil, nil
}

func (e *entities) startHost(id string) *entity.Host {
	host, err := entity.Start(e.t.Context(), e.cluster.Node(id), e.kind)
	e.must(err)
	e.t.Cleanup(host.Close)
	return host
}

func (e *entities) method(group int) entity.Method[job, bool] {
	return entity.Method[job, bool]{Kind: e.kind.Name, Name: e.eventOf(group)}
}

func (e *entities) handle(ctx context.Context, tx *entity.Tx[int], j job) (bool, error) {
	*tx.State++
	if j.Cost == 0 {
		return true, nil
	}
	return e.work(ctx, j)
}

func (e *entities) call(ctx context.Context, j job) error {
	_, err := e.method(j.Group).Call(ctx, e.caller, strconv.Itoa(j.Key), j)
	return err
}

func (e *entities) callPatiently(j job) error {
	ctx, cancel := context.WithTimeout(e.t.Context(), time.Hour)
	defer cancel()
	return e.call(ctx, j)
}

func (e *entities) cast(j job) { go e.callPatiently(j) }

func (e *entities) isSafeToRetry(err error) bool { return entity.SafeToRetry(err) }

func (e *entities) rollOut() {
	e.startHost("n2")
	e.must(e.host.Drain(e.t.Context()))
}

type slowStore struct {
	*storetest.Memory
	delay time.Duration
}

func (s slowStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	elapse(s.delay)
	return s.Memory.Commit(context.WithoutCancel(ctx), c)
}
