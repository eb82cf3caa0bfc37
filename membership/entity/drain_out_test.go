package entity_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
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
		elapse(time.Second)
		must(operator.Drain(b.within(time.Minute)))
		must(n2.Meet(b.within(time.Minute), b.Node("n1").Addr()))
		wantStates(0)
		must(operator.Resume(b.within(time.Minute)))
		wantStates(1)
	})
}

// An evicted node keeps its states, so it is not safe to stop.
func TestOperatorsDrainOfAnEvictedNodeReportsItsStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
