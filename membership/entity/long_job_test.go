package entity_test

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestBriefOutageKeepsTheResultOfALongJob(t *testing.T) {
	for name, fault := range map[string]func(commit func() error) error{
		"refused":      func(func() error) error { return errCut },
		"request lost": func(func() error) error { return io.ErrUnexpectedEOF },
		"reply lost":   loseReply,
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				// The job takes 20 seconds, and up to three writes of its result fail.
				var runs, writes atomic.Int64
				b.onDeposit.Store(new(func(*accountTx) error {
					runs.Add(1)
					elapse(20 * time.Second)
					return nil
				}))
				b.store.around(func(_ context.Context, op storeOp, run func() error) error {
					if op.commit.Key == "k" && writes.Add(1) <= 3 {
						return fault(run)
					}
					return run()
				})

				// The host repeats the write, and not the job.
				if err := deposit.Enqueue(t.Context(), b.store, "k", 1); err != nil {
					t.Fatal(err)
				}
				elapse(time.Minute)
				if got := b.stored()["k"]; got != 1 || runs.Load() != 1 {
					t.Errorf("got a balance of %d after %d runs, want 1 and 1", got, runs.Load())
				}
			})
		})
	}
}
