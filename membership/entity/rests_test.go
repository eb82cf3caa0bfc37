package entity_test

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// An instance runs a short job, and leases a long one within the same turn. A slow call then keeps that job in
// the mailbox until the turn is over. The key must rest first, for the updates at the other instances.
func TestJobBehindASlowCallDoesNotProlongTheTurn(t *testing.T) {
	const (
		shortJob = 300 * time.Millisecond
		slowWork = 2 * time.Second
		longJob  = 20 * time.Second
	)
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.succeed(b.update(t.Context(), b.Node("n1"), "k"))
		b.scripts.Store(script("slow"), func(context.Context, *accountTx) ([]byte, error) {
			elapse(slowWork)
			return nil, nil
		})

		var j journal
		b.onDeposit.Store(j.hook(shortJob, nil))
		b.enqueueEach(2, "k")
		for len(j.all()) == 0 {
			elapse(10 * time.Millisecond)
		}
		b.onDeposit.Store(j.hook(longJob, nil))

		// Only the holder starts its slow call. At the other instances, that waits behind the quick update.
		failures := make(chan error)
		for _, node := range b.Nodes() {
			ctx := b.within(longJob / 2)
			go func() { failures <- b.update(ctx, node, "k") }()
			elapse(50 * time.Millisecond)
			go runScript.Call(ctx, node, "k", "slow")
		}
		for range b.Nodes() {
			if err := <-failures; err != nil {
				t.Errorf("quick update: %v, want it to precede the long job", err)
			}
		}

		elapse(2 * longJob)
		j.wantFirstAttempts(t, 2)
	})
}
