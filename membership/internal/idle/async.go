package idle

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// behindAfter is the time for which a queue must stay longer than it was, for its server to be falling behind.
const behindAfter = 500 * time.Millisecond

// WaitAsync waits for the Async functions of casts that are running now, each until asyncLimit after it began.
//
// Meanwhile the servers accept requests, so that those functions can use them. If one falls behind, its stop
// might not finish what it accepts. WaitAsync then returns early, and reports true. The caller must stop the
// servers, which still give the functions their time.
func (s Servers) WaitAsync(ctx context.Context, asyncLimit time.Duration) (behind bool) {
	pending := s.watch(func(v server) func() bool { return v.AsyncProgress(asyncLimit) })
	queues := make(map[string]*queue)
	for name := range pending {
		queues[name] = &queue{initial: s.waiting(name), keptUp: time.Now()}
	}

	_ = await(ctx, pending, func() bool {
		now := time.Now()
		for name, q := range queues {
			behind = behind || q.isBehind(now, s.waiting(name))
		}
		return behind
	})
	return behind
}

func (s Servers) waiting(name string) int {
	stats, _ := genserver.StatsOf(s.Kernel, name)
	return stats.Waiting
}

// A queue follows the length of one mailbox.
type queue struct {
	initial int
	keptUp  time.Time // when it was last seen no longer than that
}

// isBehind records the length of the mailbox, and reports whether its server is falling behind. A single message,
// such as a tick behind a slow handler, does not show that.
func (q *queue) isBehind(now time.Time, waiting int) bool {
	if waiting <= q.initial+1 {
		q.keptUp = now
	}
	return now.Sub(q.keptUp) >= behindAfter
}
