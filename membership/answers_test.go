package membership_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/prestart"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A subject is a member of a cluster of three, which a test puts into some state of its life.
type subject struct {
	*membership.Cluster
	steps  prestart.Shutdown
	config func(id, host string) membership.Config
}

// lifeStates has a function for each state, which returns the node that is in it.
var lifeStates = map[string]func(*world, subject) *membership.Cluster{
	"member": func(_ *world, s subject) *membership.Cluster { return s.Cluster },
	"left": func(w *world, s subject) *membership.Cluster {
		_, err := s.Leave(w.Context())
		w.ok("leave", err)
		return s.Cluster
	},
	"lingering": func(w *world, s subject) *membership.Cluster {
		s.steps.PrepareLeave(w.Context(), time.Second)
		_, err := s.Leave(w.Context())
		w.ok("leave", err)
		if err := s.Meet(w.Context(), "n1:7022"); !errors.Is(err, membership.ErrLeaving) {
			w.Errorf("its own Meet returns %v, want ErrLeaving", err)
		}
		return s.Cluster
	},
	"removed": func(w *world, s subject) *membership.Cluster {
		w.ok("remove", w.Node("n1").Remove(w.Context(), s.ID()))
		elapse(time.Second)
		return s.Cluster
	},
	"evicted": func(w *world, s subject) *membership.Cluster {
		w.Network().Cut("subject", transporttest.Any)
		elapse(30 * time.Second)
		w.ok("evict", w.Node("n1").Evict(w.Context(), s.ID()))
		w.Network().Heal("subject", transporttest.Any)
		elapse(settlesIn)
		if !s.Evicted() {
			w.Fatal("the node has not learned of its eviction")
		}
		return s.Cluster
	},
	"a duplicate": func(w *world, s subject) *membership.Cluster {
		config := s.config(s.ID(), "twin")
		config.Join = []string{"n1:7022"}
		twin := w.startExtra(context.Background(), config)
		elapse(time.Second)
		return twin
	},
	"closing": func(w *world, s subject) *membership.Cluster {
		// A cast for a silent node keeps the kernel running for some seconds.
		w.Network().Host("silent")
		w.Network().Cut("subject", "silent")
		w.ok("know", s.Kernel().Know("silent", "silent:7022"))
		w.ok("cast", genserver.Cast(w.Context(), s.Kernel(), "app@silent", "count", 0))
		closed := make(chan error, 1)
		go func() { closed <- s.Close() }()
		elapse(100 * time.Millisecond)
		if len(closed) > 0 {
			w.Fatal("the node has closed already")
		}
		return s.Cluster
	},
}

// firstRequests has a function for each way to approach a node. Each reports whether it has had any answer
// before ctx has ended.
var firstRequests = map[string]func(ctx context.Context, w *world, config membership.Config, addr string) bool{
	"Meet": func(ctx context.Context, w *world, config membership.Config, addr string) bool {
		_ = w.startExtra(context.Background(), config).Meet(ctx, addr)
		return ctx.Err() == nil
	},
	"command": func(ctx context.Context, w *world, config membership.Config, addr string) bool {
		k := w.startExtra(context.Background(), config).Kernel()
		if id, err := k.Connect(ctx, addr); err == nil {
			_, _ = membership.Operator{Kernel: k, Node: id}.State(ctx)
		}
		return ctx.Err() == nil
	},
	"seed search": searchEnds,
	"client": func(ctx context.Context, w *world, config membership.Config, addr string) bool {
		config.Client, config.Addr = true, ""
		return searchEnds(ctx, w, config, addr)
	},
}

// searchEnds reports whether a node with the seed addr logs the outcome of an attempt.
func searchEnds(ctx context.Context, w *world, config membership.Config, addr string) bool {
	var log lockedText
	config.Join, config.Logger = []string{addr}, slog.New(slog.NewTextHandler(&log, nil))
	w.startExtra(context.Background(), config)
	<-ctx.Done()
	return log.count("through seed") > 0
}

// startExtra starts a node that the world's cluster does not know of.
func (w *world) startExtra(ctx context.Context, config membership.Config) *membership.Cluster {
	node, err := membership.Start(ctx, config)
	w.ok("start", err)
	w.Cleanup(func() { _ = node.Close() })
	return node
}

// A node that is starting is missing here, because it accepts no link.
func TestNodeAnswersInEveryStateOfItsLife(t *testing.T) {
	for state, enter := range lifeStates {
		for request, answered := range firstRequests {
			t.Run(state+"/"+request, func(t *testing.T) {
				withSubject(t, func(w *world, s subject) {
					addr := enter(w, s).Addr()
					ctx, cancel := context.WithTimeout(w.Context(), 500*time.Millisecond)
					defer cancel()
					if !answered(ctx, w, s.config("visitor", "visitor"), addr) {
						w.Error("no answer")
					}
					if state == "lingering" && (!s.State().Out || w.Node("n1").Ring().Has(s.ID())) {
						w.Errorf("the node is no longer out: %+v", s.State())
					}
				})
			})
		}
	}
}

func withSubject(t *testing.T, test func(*world, subject)) {
	var cookie string
	diskless := func(c *membership.Config) { c.Dir, cookie = "", c.Cookie }
	bubble(t, clustertest.Config{Node: diskless}, 2, func(w *world) {
		var s subject
		s.config = func(id, host string) membership.Config {
			return membership.Config{ID: id, Addr: host + ":7022", Cookie: cookie, Network: w.Network().Host(host)}
		}
		attach := func(_ *transport.Kernel, steps prestart.Shutdown) { s.steps = steps }
		s.Cluster = w.startExtra(prestart.NewContext(context.Background(), 0, attach), s.config("subject", "subject"))
		w.ok("meet", s.Meet(w.Context(), "n1:7022"))
		elapse(5 * time.Second)
		test(w, s)
	})
}
