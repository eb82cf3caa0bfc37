package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// leaveTimeout outlasts the five probe intervals after which Leave gives up on the other
// members, so it matters only if the disk hangs.
const leaveTimeout = 30 * time.Second

// handoffTimeout is the default of Config.DrainTimeout, without the time for running handlers.
const handoffTimeout = time.Minute

const drainReportInterval = 5 * time.Second

// Run runs a service until ctx ends, which may be the context of [signal.NotifyContext].
//
// It starts the node, c.Servers and the HTTP server, and then all of c.Kinds concurrently. The
// routes of package clusterhttp are below c.Prefix. The readiness probe, /cluster/readyz, fails
// until the node has joined its cluster and the kinds have started. A kind that fails with
// [entity.ErrStore] is started again every second; see [NewStore]. Once the kinds have started, a
// failure of their store does not affect readiness.
//
// When ctx ends, Run takes these steps. Each has its own deadline, and runs even if an earlier
// one failed.
//
//  1. It fails the readiness probe, and keeps serving for c.ShutdownDelay.
//  2. It stops the HTTP server, and closes the connections that remain after c.StopTimeout.
//     Streams get less time: after one second it cancels the context of each request that has
//     flushed a response of unknown length or hijacked its connection, and after two it closes
//     the hijacked connections.
//  3. It drains all kinds concurrently, for at most c.DrainTimeout.
//  4. It leaves the ring if c.Leave is set.
//  5. It stops c.Servers, and closes the node.
//
// Without c.Handler, step 2 comes last, so that the probes, the page and the metrics stay
// available during the drain.
//
// Run catches SIGPIPE, so a write to a closed standard output or error fails instead of ending
// the process. It catches no signal if c.Node.Network is set and c.Reload is not, as in a test
// under package synctest.
//
// Run takes the same steps, and returns an error, if a part fails to start or if the node, a
// host, a GenServer or the HTTP server stops by itself. The error also reports a drain that
// did not finish. It wraps [entity.ErrNoHost] if states in memory were lost because no other
// host was running, as when a whole cluster stops, and [membership.ErrConfig] if c is invalid.
//
// Run also ends, without steps 3 and 4, if the node has given up its ID to another process. The
// error then wraps [membership.ErrIDGivenUp].
func Run(ctx context.Context, c Config) error {
	s := &service{Config: c.withDefaults(), log: c.logger(), failed: make(chan error, 1)}
	if err := s.run(ctx); err != nil {
		return fmt.Errorf("service: %w", err)
	}
	return nil
}

// A service holds the parts that one call of Run has started.
type service struct {
	Config
	log     *slog.Logger
	failed  chan error // the first part that stopped by itself
	web     *web
	node    *membership.Cluster
	servers []*genserver.Server
	hosts   []*entity.Host

	background sync.WaitGroup // goroutines that end with the node
}

func (s *service) run(ctx context.Context) (err error) {
	// Check and listen before joining: a node that has joined keeps its keys after it exits.
	if s.web, err = listen(s.Config); err != nil {
		return err
	}
	defer s.web.close()
	if err := s.validate(); err != nil {
		return fmt.Errorf("%w: %w", err, membership.ErrConfig)
	}
	if s.Node.Network == nil || s.Reload != nil {
		// Ctrl-C on "service 2>&1 | tee log" also ends the reader of the log, and the next
		// log line would then end the process before it has drained.
		brokenPipe := make(chan os.Signal, 1)
		signal.Notify(brokenPipe, syscall.SIGPIPE)
		defer signal.Stop(brokenPipe)
	}
	hangup := make(chan os.Signal, 1)
	if s.Reload != nil {
		signal.Notify(hangup, syscall.SIGHUP)
		defer signal.Stop(hangup)
	}
	// The node closes when its context ends, and is needed until the last step.
	life := context.WithoutCancel(ctx)
	if s.node, err = membership.Start(life, s.Node); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, s.shutDown(life))
		s.background.Wait()
	}()
	running, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	s.background.Go(func() { s.watchNode(life, hangup, abort) })
	if err := s.start(running); err != nil {
		if ctx.Err() != nil && errors.Is(err, context.Cause(ctx)) {
			return nil
		}
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-s.failed:
		return err
	}
}

// watchNode fails the service once its node can no longer serve, and reloads it on each hangup.
// abort ends the start of the service, which may be waiting for the node to join.
func (s *service) watchNode(ctx context.Context, hangup <-chan os.Signal, abort context.CancelCauseFunc) {
	for {
		updated := s.node.Updated()
		if err := s.node.CheckRouting(); errors.Is(err, membership.ErrIDGivenUp) {
			s.fail(err) // so that the process is restarted, and can take over when the other one exits
			abort(err)
		}
		select {
		case <-updated:
		case <-hangup:
			s.Reload(ctx, s.node)
		case <-s.node.Kernel().Done():
			s.fail(fmt.Errorf("the node has closed%.0w", transport.ErrClosed))
			return
		}
	}
}

// start starts the parts that use the node.
func (s *service) start(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(s.Servers)) {
		server, err := genserver.Start(s.node.Kernel(), name, s.Servers[name])
		if err != nil {
			return err
		}
		s.servers = append(s.servers, server)
		go s.watch(server, fmt.Sprintf("server %q", name))
	}
	s.web.started.Store(len(s.Kinds) == 0 && s.OnReady == nil) // the probe has nothing to wait for
	if err := s.web.serve(s.node, s.fail); err != nil {
		return err
	}
	s.announce()
	s.background.Go(func() { LogEvents(context.WithoutCancel(ctx), s.node, s.log) })
	if err := s.startHosts(ctx); err != nil {
		return err
	}
	if s.OnReady != nil {
		s.OnReady(s.node)
	}
	s.web.started.Store(true)
	return nil
}

// announce reports the addresses of the service.
func (s *service) announce() {
	if s.OnListen != nil {
		s.OnListen(s.node, s.web.page())
		return
	}
	s.log.Info("serving", "http", s.web.addr(), "addr", s.node.Addr())
	if page := s.web.pageForLog(); page != "" {
		s.log.Info("the live page is at " + page)
	}
}

// startHosts starts the kinds concurrently, and returns the first failure. The hosts that did
// start are in s.hosts even then, because they may have received states already.
func (s *service) startHosts(ctx context.Context) error {
	starting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.background.Go(func() { s.reportSlowJoin(starting) })
	hosts := make([]*entity.Host, len(s.Kinds))
	var all sync.WaitGroup
	for i, kind := range s.Kinds {
		all.Go(func() {
			host, err := s.startKind(starting, kind)
			if err != nil {
				cancel(err)
				return
			}
			hosts[i] = host
			go s.watch(host.Server(), fmt.Sprintf("the host of %q", host.Stats().Kind))
		})
	}
	all.Wait()
	s.hosts = slices.DeleteFunc(hosts, func(h *entity.Host) bool { return h == nil })
	return context.Cause(starting)
}

// joinPatience is the time after which a service logs that its hosts are waiting for the cluster.
const joinPatience = 10 * time.Second

// reportSlowJoin logs why the node has not converged within joinPatience, unless starting ends first.
func (s *service) reportSlowJoin(starting context.Context) {
	ctx, cancel := context.WithTimeout(starting, joinPatience)
	defer cancel()
	if err := s.node.WaitConverged(ctx); err != nil && starting.Err() == nil {
		s.log.Warn("waiting for the cluster before hosting entities", "err", err)
	}
}

// watch fails the service when server stops.
func (s *service) watch(server *genserver.Server, name string) {
	<-server.Done()
	s.fail(fmt.Errorf("%s has stopped: %w", name, server.Err()))
}

func (s *service) fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// shutDown takes the steps that [Run] lists. ctx never ends.
func (s *service) shutDown(ctx context.Context) error {
	s.log.Info("shutting down")
	s.web.withdraw()
	if s.Handler != nil {
		s.web.stop(ctx) // the program's requests need the entities and the node
	} else {
		defer s.web.stop(ctx)
	}
	var drainErr error
	if !errors.Is(s.node.CheckRouting(), membership.ErrIDGivenUp) { // otherwise no host accepts its states
		drainErr = concurrently(ctx, s.drainTimeout(), s.hosts, s.drain)
	}
	// A duplicate that left would take the process that keeps the ID out of the ring.
	duplicate := errors.Is(s.node.CheckRouting(), membership.ErrDuplicateID)
	if s.Leave && !s.Node.Client && !duplicate {
		s.leave(ctx)
	}
	stopErr := concurrently(ctx, s.StopTimeout, s.servers, (*genserver.Server).Stop)
	return errors.Join(drainErr, stopErr, s.node.Close())
}

// drainTimeout returns Config.DrainTimeout, or its default. All kinds get the same time, because one
// may wait for the handler of a message that it has sent to another.
func (s *service) drainTimeout() time.Duration {
	var longest time.Duration
	for _, h := range s.hosts {
		longest = max(longest, h.Timeout())
	}
	return cmp.Or(s.DrainTimeout, handoffTimeout+longest)
}

// drain drains a host. Host.Drain fails at once on a standalone node, but one with seeds may be
// the only instance of a service, whose replacement is about to contact it.
func (s *service) drain(h *entity.Host, ctx context.Context) error {
	var reporter sync.WaitGroup
	defer reporter.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	reporter.Go(func() { s.watchDrain(ctx, h, cancel) })
	for {
		err := h.Drain(ctx)
		if !errors.Is(err, entity.ErrNoHost) || s.node.Out() || len(s.Node.Join) == 0 && s.Node.Discover == nil {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-s.node.Kernel().Done():
			return err
		case <-ctx.Done():
			return err
		}
	}
}

// watchDrain logs the progress of a slow drain until ctx ends, so that the operator can start
// another host or drop a message before the deadline. By default, it gives up once states in memory
// have had no host to go to for handoffTimeout, because the rest of the time is only for handlers.
func (s *service) watchDrain(ctx context.Context, h *entity.Host, giveUp context.CancelCauseFunc) {
	deadline, _ := ctx.Deadline()
	lastHeir := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(drainReportInterval):
		}
		stats, others := h.Stats(), 0
		for _, m := range s.node.Members() {
			if m.ID != s.node.ID() && m.Status == membership.StatusAlive && m.Hosts(stats.Kind) {
				others++
			}
		}
		if others > 0 || stats.Store {
			lastHeir = time.Now()
		}
		if s.DrainTimeout == 0 && time.Since(lastHeir) >= handoffTimeout {
			giveUp(context.DeadlineExceeded)
			return
		}
		s.log.Warn("still draining", "kind", stats.Kind, "states", stats.Active+stats.Dormant+stats.Moving,
			"messages", stats.Messages, "other_hosts", others, "remaining", time.Until(deadline).Round(time.Second))
	}
}

// leave leaves the ring. A failure is only logged, because it is normal when all members exit
// together.
func (s *service) leave(ctx context.Context) {
	select {
	case <-s.node.Kernel().Done():
		return // a node that has stopped by itself cannot leave
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if _, err := s.node.Leave(ctx); err != nil {
		s.log.Warn("departure not confirmed: other members may list this node until it is evicted or removed", "err", err)
	}
}

// concurrently runs step on all parts at once, with one timeout, and joins the errors.
func concurrently[T any](ctx context.Context, timeout time.Duration, parts []T, step func(T, context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	errs := make([]error, len(parts))
	var all sync.WaitGroup
	for i, part := range parts {
		all.Go(func() { errs[i] = step(part, ctx) })
	}
	all.Wait()
	return errors.Join(errs...)
}
