package route

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestCallThatLostASlowRunFollowsLaterCalls(t *testing.T) {
	for work, wantWait := range map[time.Duration]bool{protocol.SlowUpdate / 2: false, protocol.SlowUpdate: true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			router := new(Router)
			loser := &call{router: router, key: "k"}
			loser.awaitConflict(ctx, protocol.ConflictAfter(work))
			loser.awaitHold(ctx)

			// Another call is refused later, and ends after a second.
			later := &call{router: router, key: "k"}
			later.awaitHold(ctx)
			began := time.Now()
			time.AfterFunc(time.Second, later.yieldPlace)

			loser.awaitHold(ctx)
			if waited := time.Since(began); (waited >= time.Second) != wantWait || ctx.Err() != nil {
				t.Errorf("after a lost run of %v, the call waited %v; want it behind the later call: %t", work, waited, wantWait)
			}
		})
	}
}
