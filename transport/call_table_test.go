package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport/internal/testenv"
)

func TestGatherWaitsForWokenCallers(t *testing.T) {
	tests := []struct {
		name             string
		waiting, sending int // callers that get a reply
		want             int // callers that must run before gather returns
	}{
		{"no reply", 0, 0, 0},
		{"a caller that still sends may be waiting for the writer", 0, 1, 0},
		{"all woken callers", 3, 1, 3},
		{"at most gatherMax", gatherMax + 5, 0, gatherMax},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				var c callTable
				defer c.fail(ErrClosed)
				var replies replyBatch
				calls := make([]*pendingCall, tt.waiting+tt.sending)
				for i := range calls {
					calls[i], _ = c.add("s", time.Now().Add(time.Hour))
					if i < tt.waiting {
						calls[i].waiting.Store(calls[i].id() + 1) // as if it were in wait, but not scheduled
					}
					replies.add(calls[i].id(), []byte("first"))
					replies.add(calls[i].id(), []byte("second"))
				}
				c.completeAll(&replies)
				var returned atomic.Bool
				go func() {
					c.gather()
					returned.Store(true)
				}()
				for ran, p := range calls {
					if synctest.Wait(); returned.Load() != (ran >= tt.want) {
						t.Fatalf("after %d callers ran, gather returned = %v; want it to wait for %d", ran, returned.Load(), tt.want)
					}
					if o := c.wait(t.Context(), p); string(o.body) != "first" {
						t.Errorf("call %d got %q, want the first reply", ran, o.body)
					}
				}
				if synctest.Wait(); !returned.Load() || c.gather() {
					t.Error("gather waits although all callers have run")
				}
			})
		})
	}
}
