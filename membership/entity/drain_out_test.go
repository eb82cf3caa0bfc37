package entity_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The node has discarded a state when it left. That loss is not the drain's fault.
func TestOperatorsDrainOfANodeThatIsOutOutlastsItsReturn(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		n2, key := b.Node("n2"), b.keyOf("n2")
		operator := membership.Operator{Kernel: n2.Kernel(), Node: "n2"}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		wantStates := func(want int) {
			t.Helper()
			elapse(10 * time.Second)
			if _, err := deposit.Call(b.within(time.Minute), b.Node("n1"), key, 1); err != nil {
				t.Fatal(err)
			}
			got, err := operator.Holdings(b.within(time.Second), "n2")
			if err != nil || len(got) != 1 || got[0].States != want {
				t.Errorf("n2 holds %+v, %v; want %d states", got, err, want)
			}
		}

		wantStates(1)
		_, err := n2.Leave(b.within(time.Minute))
		must(err)
		must(operator.Drain(b.within(time.Minute)))
		must(n2.Meet(b.within(time.Minute), b.Node("n1").Addr()))
		wantStates(0)
		must(operator.Resume(b.within(time.Minute)))
		wantStates(1)
	})
}

// The node has yet to discard the state of a running handler, which is lost with or without a drain.
func TestOperatorsDrainOfANodeThatHasLeftWaitsForItsHandlers(t *testing.T) {
	slow := entity.Method[int, int]{Kind: "account", Name: "slow"}
	handler := entity.Handle(slow, func(context.Context, *entity.Tx[account], int) (int, error) {
		elapse(3 * time.Second)
		return 0, nil
	})
	withBanks(t, 2, entity.Kind[account]{Handlers: []entity.Handler[account]{handler}}, func(t *testing.T, b *bank) {
		n2 := b.Node("n2")
		go slow.Call(b.within(time.Minute), n2, b.keyOf("n2"), 0)
		elapse(time.Second)
		if _, err := n2.Leave(b.within(time.Minute)); err != nil {
			t.Fatal(err)
		}

		err := membership.Operator{Kernel: n2.Kernel(), Node: "n2"}.Drain(b.within(time.Minute))
		if s := b.hosts["n2"].Stats(); err != nil || !s.Draining || s.Active > 0 {
			t.Errorf("Drain = %v; the host is draining: %t, with %d active entities", err, s.Draining, s.Active)
		}
	})
}

// A pool's work uses up the deadline before the turn of the hosts.
func TestOperatorsDrainOfTheHostsContinuesAfterItsDeadline(t *testing.T) {
	serve := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "work", func(context.Context, genserver.From, int) (int, error) {
			elapse(20 * time.Second)
			return 0, nil
		})
		return nil
	}
	for _, out := range []bool{false, true} {
		withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
			n1, n2, key := b.Node("n1"), b.Node("n2"), b.keyOf("n2")
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			server, err := genserver.Start(n2.Kernel(), "p", serve)
			must(err)
			defer server.Stop(context.Background())
			must(n2.Pool("p").Register(b.within(time.Minute)))
			if out {
				_, err = n2.Leave(b.within(time.Minute))
				must(err)
			}
			must(genserver.Cast(b.within(time.Minute), n2.Kernel(), "p", "work", 0))

			operator := membership.Operator{Kernel: n2.Kernel(), Node: "n2", AllowLastHost: true}
			if err := operator.Drain(b.within(5 * time.Second)); err == nil {
				t.Error("Drain has not waited for the pool's work")
			}

			must(n2.Meet(b.within(time.Minute), n1.Addr()))
			elapse(time.Minute)
			_, err = deposit.Call(b.within(time.Minute), n1, key, 1)
			must(err)
			if self, _ := n1.Member("n2"); self.Hosts("account") {
				t.Errorf("out: %t: n2 is still announced as a host", out)
			}
		})
	}
}

// An evicted node keeps its states, so it is not safe to stop.
func TestOperatorsDrainOfAnEvictedNodeReportsItsStates(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		f := &fixture{t: t, hosts: make(map[string]*entity.Host)}
		f.kind = entity.Kind[tally]{
			Name: "tally", Init: func(_ context.Context, e *entity.Entity[tally]) error { f.register(e); return nil },
		}
		f.Cluster = clustertest.Config{Node: func(c *membership.Config) {
			c.Dir, c.Eviction.After = "", 15*time.Second
		}}.New(t, 3)
		for _, n := range f.Nodes() {
			f.start(n)
		}
		elapse(5 * time.Second)
		f.want("n1", f.keysOf("n3", 1)[0], "inc", 1)

		f.Partition("n3")
		elapse(time.Minute)
		f.Heal()
		elapse(time.Minute)
		n3 := f.Node("n3")
		err := membership.Operator{Kernel: n3.Kernel(), Node: "n3"}.Drain(t.Context())
		if !n3.Evicted() || !errors.Is(err, membership.ErrStatesAtRisk) {
			t.Errorf("evicted: %t; Drain = %v, want ErrStatesAtRisk", n3.Evicted(), err)
		}
	})
}
