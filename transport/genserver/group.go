package genserver

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/random"
)

// A Strategy determines which children a supervisor restarts when one of them needs a
// restart.
type Strategy uint8

const (
	// OneForOne restarts only the child that terminated.
	OneForOne Strategy = iota

	// OneForAll restarts all children.
	OneForAll

	// RestForOne restarts the child that terminated and the children listed after it.
	RestForOne
)

// A Restart determines when a supervisor restarts a child.
type Restart uint8

const (
	// Permanent restarts the child whenever it terminates.
	Permanent Restart = iota

	// Transient restarts the child after a crash, but not after it is stopped or
	// killed.
	Transient

	// Temporary never restarts the child.
	Temporary
)

// A Child specifies a supervised server.
type Child struct {
	// Name is the name of the server, which must be unique on the node. It is required.
	Name string

	// Init is the server's init function, as for [Start]. It runs again on every
	// restart. It is required.
	Init func(ctx context.Context, s *Server) error

	// Restart determines when the child is restarted. The default is [Permanent].
	Restart Restart

	// Shutdown limits the time that the child has to shut down gracefully, which
	// includes handling its queued messages and running its [Server.OnStop] functions.
	// It excludes the time for which [Server.Stop] waits only for the [Async] functions of
	// casts, also in the child's descendants. After that the child is killed; killing a
	// supervisor also kills its children. Use [math.MaxInt64] for no limit. The default is 5
	// seconds, plus the sum of its children's limits if the child is a supervisor.
	//
	// A supervisor that is stopping still gives the OnStop functions of a killed child 2
	// seconds, or Shutdown if that is less. It does not if one handler has taken the whole time
	// and ignores its context.
	//
	// A restart waits for the previous incarnation to terminate, for at most Shutdown. An Init
	// that is running when the child must shut down has the same time to return.
	Shutdown time.Duration
}

// A Group configures a supervisor; see [Supervise].
type Group struct {
	// Strategy determines which children are restarted together. The default is
	// [OneForOne].
	Strategy Strategy

	// Children lists the supervised servers. They are started in this order and stopped
	// in reverse order.
	Children []Child

	// Intensity is the maximum number of restarts within Period. A supervisor that
	// would exceed it stops its children and terminates with [ErrGaveUp], which its own
	// supervisor treats as a crash. An Init that fails counts as a crash. Use -1 to allow
	// no restarts. The default is 3, or no limit if Backoff is set.
	Intensity int

	// Period is the sliding window in which restarts are counted. The default is 5
	// seconds.
	Period time.Duration

	// Backoff delays each restart, so that the children can wait out an outage of a
	// dependency. The delay doubles with each failure of a child, and starts again at
	// Backoff.Min once that child has run for 20 seconds, or for Period if that is set. Messages
	// for the waiting children are queued until their mailboxes are full; see [Block]. After
	// Stop or Kill of a permanent child, its messages are refused until it has restarted. The
	// default, the zero value, restarts the children at once.
	//
	// When a tree first starts, a child that fails to start fails its supervisor. When a nested
	// supervisor is restarted, it repeats such starts, and its own start waits for them.
	Backoff transport.Backoff
}

// Supervise returns the init function of a supervisor: a server that starts the
// children in g and restarts them when they fail. Pass it to [Start], or use it as the
// Init of a [Child] to build a supervision tree:
//
//	sup, err := genserver.Start(k, "sup", genserver.Supervise(genserver.Group{Children: ...}))
//
// When a child crashes, the call that it was handling and the calls whose replies it
// deferred fail with [transport.ErrCrashed], and its monitors are notified. Its queued
// messages are kept for the restarted server. A child that is slow to terminate, to start
// or to fail delays only the children that the strategy restarts with it.
//
// The other children of a restart end after their running handler. They too keep their queued
// messages, but their deferred calls fail and their [Async] functions are canceled. That applies at any
// depth: the next incarnation of a nested supervisor takes over its children's messages by name. A
// child that it no longer lists ends, and its lost casts are logged.
//
// A cast that a child has sent to itself is kept like any other. A loop that continues by such casts, and
// that Init starts, can therefore gain a copy with each restart. Use [Server.Every], or [Server.SendAfter]
// for each step, because timers end with their incarnation.
//
// A restart does not wait for a call that it holds back. If a handler, Init or OnStop function that it
// waits for calls a server that cannot start before then, the call fails within milliseconds with
// [transport.ErrCallCycle], and does not run. Each handler must pass on its own context for that.
//
// Stopping the supervisor stops its children. It first finishes the restarts in flight, with
// one attempt each, so that those children handle their queued messages too. A restart that
// is waiting for Group.Backoff is attempted at once if messages are queued for it, and is
// otherwise abandoned. If an attempt fails, that child's messages are lost, and so are those of
// the children that the strategy would start after it.
//
// The supervisor replies to the event "children" with a slice of [ChildStatus].
func Supervise(g Group) func(ctx context.Context, s *Server) error {
	return func(ctx context.Context, s *Server) error {
		if err := g.validate(); err != nil {
			return err
		}
		v := newSupervisor(s, g)
		s.OnStop(v.shutDown)
		if err := v.boot(ctx); err != nil {
			return err
		}
		Handle(s, "children", func(context.Context, From, any) ([]ChildStatus, error) { return v.status(), nil })
		return nil
	}
}

// A ChildStatus describes the current state of one child of a supervisor.
type ChildStatus struct {
	// Name is the name of the child.
	Name string `cbor:"name"`

	// Running is true if the child is currently running.
	Running bool `cbor:"running"`

	// Restarts is the number of times that the supervisor has tried to restart the
	// child.
	Restarts int `cbor:"restarts"`
}

const shutdownTime = 5 * time.Second

// healthyTime outlasts the timeouts with which a child usually notices that its dependency is still down.
const healthyTime = 20 * time.Second

func (g Group) withDefaults() Group {
	delays := g.Backoff != transport.Backoff{}
	if delays {
		g.Backoff.Min = cmp.Or(g.Backoff.Min, min(100*time.Millisecond, g.Backoff.Max))
		g.Backoff.Max = cmp.Or(g.Backoff.Max, max(5*time.Second, g.Backoff.Min))
	}
	switch {
	case g.Intensity == -1:
		g.Intensity = 0
	case g.Intensity == 0 && delays:
		g.Intensity = math.MaxInt
	case g.Intensity == 0:
		g.Intensity = 3
	}
	if g.Period == 0 {
		g.Period = 5 * time.Second
	}
	g.Children = slices.Clone(g.Children)
	return g
}

func (g Group) validate() error {
	switch {
	case g.Strategy > RestForOne:
		return fmt.Errorf("%w: unknown Strategy %d", transport.ErrConfig, g.Strategy)
	case g.Intensity < -1:
		return fmt.Errorf("%w: Intensity is %d, want a positive number, 0 (default) or -1 (no restarts)", transport.ErrConfig, g.Intensity)
	case g.Period < 0:
		return fmt.Errorf("%w: Period is %v, want a positive duration or 0 (default)", transport.ErrConfig, g.Period)
	case g.Backoff.Min < 0 || g.Backoff.Max < 0:
		return fmt.Errorf("%w: Backoff is %+v, want positive durations or 0 (default)", transport.ErrConfig, g.Backoff)
	case g.Backoff.Max != 0 && g.Backoff.Max < g.Backoff.Min:
		return fmt.Errorf("%w: Backoff.Max is %v, want at least Backoff.Min, %v", transport.ErrConfig, g.Backoff.Max, g.Backoff.Min)
	}

	for _, c := range g.Children {
		switch {
		case c.Init == nil:
			return fmt.Errorf("%w: child %q has no Init", transport.ErrConfig, c.Name)
		case c.Restart > Temporary:
			return fmt.Errorf("%w: child %q: unknown Restart %d", transport.ErrConfig, c.Name, c.Restart)
		case c.Shutdown < 0:
			return fmt.Errorf("%w: child %q: Shutdown is %v, want a positive duration or 0 (default)", transport.ErrConfig, c.Name, c.Shutdown)
		}
	}
	return nil
}

// delay returns the time to wait, with jitter, before the restart that follows the given number
// of failures in a row.
func (g Group) delay(failures int) time.Duration {
	d := g.Backoff.Min
	for ; failures > 1 && d < g.Backoff.Max; failures-- {
		d = min(saturatingAdd(d, d), g.Backoff.Max)
	}
	return d - random.UpTo(d/2)
}

// saturatingAdd adds two non-negative durations, and returns the maximum on overflow.
func saturatingAdd(a, b time.Duration) time.Duration { return min(a, math.MaxInt64-b) + b }
