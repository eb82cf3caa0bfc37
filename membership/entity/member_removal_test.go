package entity_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// An operator removes n2, which is down. That is refused while n2 may still return with its states.
func TestDownHostIsProtectedDuringTheFailoverDelay(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const delay = time.Minute
	for _, tt := range []struct {
		name, drained    string
		crashed, discard bool
		after            time.Duration // since it was declared down
		want             error
	}{
		{name: "at the start", want: membership.ErrStatesAtRisk},
		{name: "near the end", after: delay - 10*time.Second, want: membership.ErrStatesAtRisk},
		{name: "not announced", drained: "n2", want: membership.ErrStatesAtRisk},
		{name: "the waiting host is not announced", drained: "n3", want: membership.ErrStatesAtRisk},
		{name: "afterward", after: delay + time.Second},
		{name: "with Discard", discard: true},
		{name: "crashed", crashed: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withFixture(t, 3, entity.Kind[tally]{FailoverDelay: delay}, func(t *testing.T, f *fixture) {
				f.host("n1").Close() // the node that removes hosts nothing
				if tt.drained != "" {
					f.drain(tt.drained)
				}
				elapse(time.Second)

				if tt.crashed {
					f.Kill("n2")
				} else {
					f.Partition("n2")
				}
				f.waitDown("n2")
				elapse(tt.after)

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				o := membership.Operator{Kernel: f.Node("n1").Kernel(), Node: "n1", Discard: tt.discard}
				if err := o.Apply(ctx, membership.Changes{Remove: []string{"n2"}}); !errors.Is(err, tt.want) {
					t.Errorf("got error %v, want %v", err, tt.want)
				}
			})
		})
	}
}

func TestHostForgetsTheDrainsOfFormerMembers(t *testing.T) {
	withBank(t, 3, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.drain("n2")
		b.drain("n3")
		if _, err := b.Node("n3").Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		elapse(time.Second)
		if got := b.hosts["n1"].DrainsKept(); got != 1 {
			t.Errorf("n1 remembers the drains of %d nodes, want only that of n2", got)
		}
	})
}
