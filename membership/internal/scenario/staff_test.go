package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A staff holds the processes that serve a workload. They join the cluster of a schedule.
type staff struct {
	*schedule
	workload
	jobs  jobLedger
	store *storetest.Memory
	all   []*process

	prefix string                // of the processes' IDs
	adjust func(*service.Config) // changes the program of service.Run; may be nil
}

// A process runs the program of a workload.
type process struct {
	id       string
	node     atomic.Pointer[membership.Cluster]
	warnings lockedText
	stop     func() error // ends it gracefully, once
}

type initFunc = func(context.Context, *genserver.Server) error

// hire starts a process, and returns when it has registered in both pools.
func (s *staff) hire() *process {
	p := &process{id: fmt.Sprint(s.prefix, len(s.all)+1)}
	s.all = append(s.all, p)
	config := membership.Config{
		ID: p.id, Addr: p.id + ":7022", Cookie: s.at(0).config.Cookie, MeshLimit: s.at(0).config.MeshLimit, Eviction: s.eviction,
		Network: deployedNetwork{s.Network().Host(p.id), s.deployment, 0},
		Logger:  slog.New(slog.NewTextHandler(&p.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	for _, o := range s.routing() {
		config.Join = append(config.Join, o.Addr())
	}

	servers := make(map[string]initFunc)
	for _, name := range []string{firstStage, secondStage} {
		init := (&stage{workload: s.workload, jobs: &s.jobs, node: p.node.Load}).serve
		if s.supervised {
			child := genserver.Child{Name: name, Init: init, Shutdown: time.Minute}
			name, init = name+"-supervisor", genserver.Supervise(genserver.Group{Children: []genserver.Child{child}})
		}
		servers[name] = init
	}
	if s.usesService() {
		p.stop = sync.OnceValue(s.runService(p, config, servers))
	} else {
		p.stop = sync.OnceValue(s.runByHand(p, config, servers))
	}

	node := p.node.Load()
	if !converges(node, settlesIn) {
		s.Errorf("%s has not joined", p.id)
	}
	s.ok("register", errors.Join(node.Pool(secondStage).Register(s.Context()), node.Pool(firstStage).Register(s.Context())))
	return p
}

// runService starts a process with service.Run.
func (s *staff) runService(p *process, node membership.Config, servers map[string]initFunc) (stop func() error) {
	ready, result := make(chan struct{}), make(chan error, 1)
	config := service.Config{Node: node, HTTP: "off", Servers: servers, Leave: s.leaves()}
	config.OnReady = func(node *membership.Cluster) {
		p.node.Store(node)
		close(ready)
	}
	if s.entities {
		config.Kinds = []service.Kind{service.Host(tallies(s.store))}
	}
	if s.adjust != nil {
		s.adjust(&config)
	}

	ctx, cancel := context.WithCancel(context.Background())
	go func() { result <- service.Run(ctx, config) }()
	select {
	case <-ready:
	case err := <-result:
		s.Fatalf("%s did not start: %v", p.id, err)
	}
	return func() error {
		cancel()
		return <-result
	}
}

// runByHand starts a process that takes the steps of the manual itself.
func (s *staff) runByHand(p *process, config membership.Config, inits map[string]initFunc) (stop func() error) {
	node, err := membership.Start(context.Background(), config)
	s.ok("start", err)
	p.node.Store(node)
	servers := make(map[string]*genserver.Server)
	for name, init := range inits {
		server, err := genserver.Start(node.Kernel(), name, init)
		s.ok("start", err)
		servers[strings.TrimSuffix(name, "-supervisor")] = server
	}
	var host *entity.Host
	if s.entities {
		host, err = entity.Start(context.Background(), node, tallies(s.store))
		s.ok("start", err)
	}

	return func() (err error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		for _, name := range []string{firstStage, secondStage} {
			err = errors.Join(err, node.Pool(name).Drain(ctx), servers[name].Stop(ctx))
		}
		if host != nil {
			err = errors.Join(err, host.Drain(ctx))
		}
		if s.leaves() {
			_, _ = node.Leave(ctx) // the node is out even if no member acknowledges that
		}
		return errors.Join(err, node.Close())
	}
}

// drain drains processes at the same time, as an operator. It may undo and repeat that.
func (s *staff) drain(processes ...*process) {
	var drains sync.WaitGroup
	defer drains.Wait()
	for _, p := range processes {
		steps := []func(membership.Operator, context.Context) error{membership.Operator.Drain}
		if pause := pick(s.dice, 0, 0, 100*time.Millisecond); pause > 0 {
			wait := func(membership.Operator, context.Context) error {
				elapse(pause)
				return nil
			}
			steps = append(steps, membership.Operator.Resume, wait, membership.Operator.Drain)
		}

		drains.Go(func() {
			node := p.node.Load()
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			for _, step := range steps {
				if err := step(membership.Operator{Kernel: node.Kernel(), Node: p.id, AllowLastHost: s.emptiesPools()}, ctx); err != nil {
					s.Errorf("%s: an operator's command has failed: %v", p.id, err)
				}
			}
			if health := node.PoolHealth(); health.Drain != membership.Drained || node.Pool(firstStage).Ring().Has(p.id) {
				s.Errorf("%s is not drained: %+v", p.id, health)
			}
		})
	}
}

// dismiss stops processes at the same time, and checks that none has given up any work.
func (s *staff) dismiss(processes ...*process) {
	var stops sync.WaitGroup
	for _, p := range processes {
		stops.Go(func() {
			if err := p.stop(); err != nil {
				s.Errorf("%s: the stop has failed: %v", p.id, err)
			}
			if p.warnings.count("count=")+p.warnings.count("cast failed") > 0 {
				s.Errorf("%s has logged a loss:\n%s", p.id, &p.warnings)
			}
		})
	}
	stops.Wait()
}

// close ends the processes that a failed check has left running.
func (s *staff) close() {
	for _, p := range s.all {
		if p.stop != nil {
			_ = p.stop()
		}
	}
}
