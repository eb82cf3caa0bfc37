package entity_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// Local calls reuse their invocations. An entity that has taken a call from its mailbox reads the
// invocation even if the caller has timed out meanwhile, and must not find that of a later call.
func TestLateHandlerKeepsItsOwnRequest(t *testing.T) {
	forVariants(t, methodVariants, entity.Kind[tally]{}, func(t *testing.T, m model, k entity.Kind[tally]) {
		var mu sync.Mutex
		var seen []int
		echo := tallyMethod("echo")
		k.Handlers = []entity.Handler[tally]{entity.Handle(echo, func(_ context.Context, tx *entity.Tx[tally], n int) (int, error) {
			if tx.Key() == "late" {
				mu.Lock()
				defer mu.Unlock()
				seen = append(seen, n)
			}
			return n, nil
		})}

		// The call to "late" is delayed between the mailbox and its handler, until after its
		// deadline.
		delay := transport.Interceptor{Incoming: func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
			if r.Server == "$tally/late" && r.Event == "$m/echo" {
				elapse(2 * time.Second)
			}
			return ctx, nil, nil
		}}
		cluster := clustertest.Config{Node: func(c *membership.Config) { c.Interceptors = []transport.Interceptor{delay} }}
		withCluster(t, cluster, m, 1, k, func(t *testing.T, f *fixture) {
			f.want("n1", "late", "inc", 1) // loads the state
			if _, err := f.callWithin(time.Second, "n1", "late", "echo", 7); !errors.Is(err, entity.ErrUnknownOutcome) {
				t.Fatalf("got error %v, want ErrUnknownOutcome", err)
			}

			// These calls would overwrite its invocation, if that were reused.
			for n := range 100 {
				if got, err := f.call("n1", "other", "echo", 100+n); got != 100+n || err != nil {
					t.Fatalf("echo of %d = %d, %v", 100+n, got, err)
				}
			}

			elapse(2 * time.Second)
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			if !slices.Equal(seen, []int{7}) {
				t.Errorf("the late handler saw the requests %v, want [7]", seen)
			}
		})
	})
}
