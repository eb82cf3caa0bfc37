package clustertest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A pulse counts the ticks and the OnStop functions of servers.
type pulse struct{ ticks, cleanups atomic.Int64 }

func (p *pulse) init(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "tick", func(context.Context, genserver.From, int) (int64, error) { return p.ticks.Add(1), nil })
	s.Every(time.Second, "tick", 0)
	s.OnStop(func(error) {
		<-time.After(time.Second)
		p.cleanups.Add(1)
	})
	return nil
}

// start starts three servers with a pulse: a supervised one, the child of a key, and one that it does not return.
func (p *pulse) start(node *membership.Cluster) (*genserver.Server, error) {
	tick := genserver.Method[int, int64]{Server: "parent", Name: "tick"}
	parent := func(_ context.Context, s *genserver.Server) error {
		children := genserver.NewChildren(s, 0, func(ctx context.Context, s *genserver.Server, _ string) error { return p.init(ctx, s) })
		children.Route(tick, func(int) string { return "key" })
		return nil
	}
	group := genserver.Group{Children: []genserver.Child{{Name: "supervised", Init: p.init}, {Name: tick.Server, Init: parent}}}

	top, err := genserver.Start(node.Kernel(), "top", genserver.Supervise(group))
	if err == nil {
		_, err = genserver.Start(node.Kernel(), "unlisted", p.init)
	}
	if err == nil {
		_, err = tick.Call(context.Background(), node.Kernel(), node.ID(), 0)
	}
	return top, err
}

func TestOnlyStopRunsOnStopBeforeTheCleanup(t *testing.T) {
	tests := []struct {
		name     string
		end      func(*clustertest.Cluster, ...string)
		cleanups int64
	}{
		{"Kill", (*clustertest.Cluster).Kill, 0},
		{"Stop", (*clustertest.Cluster).Stop, 2},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := new(pulse)
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 1, p.start)
				tt.end(c, "n1")
				synctest.Wait()
				ticks := p.ticks.Load()

				time.Sleep(time.Minute)
				if p.ticks.Load() != ticks || p.cleanups.Load() != tt.cleanups {
					t.Errorf("%d more ticks and %d OnStop functions, want 0 and %d", p.ticks.Load()-ticks, p.cleanups.Load(), tt.cleanups)
				}
			})
			if p.cleanups.Load() != 3 {
				t.Errorf("%d OnStop functions have run after the cleanup, want 3", p.cleanups.Load())
			}
		})
	}
}

func TestStopLeavesThePoolsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 2)
		if err := c.Node("n2").Pool("work").Register(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.WaitAgree()
		c.Stop("n2")

		time.Sleep(100 * time.Millisecond)
		if m, _ := c.Node("n1").Member("n2"); m.Status != membership.StatusStopped || c.Node("n1").Pool("work").Ring().Len() != 0 {
			t.Errorf("n1 sees %+v", m)
		}
		c.Restart("n2")
		c.WaitAgree()
	})
}

func TestStopOfANodeThatHasLeftRoutesByItsLastRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tick := genserver.Method[int, int64]{Server: "pulse", Name: "tick"}
		flushed := errors.New("OnStop has not run")
		c := clustertest.New(t, 2, func(node *membership.Cluster) (*genserver.Server, error) {
			s, err := genserver.Start(node.Kernel(), tick.Server, new(pulse).init)
			if err == nil && node.ID() == "n2" {
				s.OnStop(func(error) { _, flushed = node.Pool("work").Call(context.Background(), tick, "key", 0) })
			}
			return s, errors.Join(err, node.Pool("work").Register(context.Background()))
		})
		if _, err := c.Node("n2").Leave(t.Context()); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Minute)
		if c.Stop("n2"); flushed != nil {
			t.Error(flushed)
		}
	})
}
