package transport

import (
	"context"
	"net"
	"time"
)

// hedgeAfter is the time after which an unanswered dial gets a second one. TCP retransmits a SYN
// after 1, 3 and 7 s, so the first dial does not notice a path that heals in the last 2 s of
// dialTimeout. It would then fail every request that has waited for it, although the path works. The
// second dial retransmits 0.4 s before the timeout, which leaves time for a handshake.
const hedgeAfter = dialTimeout - 1400*time.Millisecond

// dialHedged connects to addr, and starts a second dial if the first dial has not returned after hedgeAfter. The first
// dial continues, because the path may be slow rather than broken. If both dials fail, dialHedged returns the error of
// the first dial.
func dialHedged(ctx context.Context, network Network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// If the second dial connects, it cancels the first, so that the first returns.
	hedged := make(chan net.Conn, 1)
	timer := time.AfterFunc(hedgeAfter, func() {
		defer close(hedged)
		if c, err := network.Dial(ctx, addr); err == nil {
			hedged <- c
			cancel()
		}
	})

	first, err := network.Dial(ctx, addr)
	if timer.Stop() { // the second dial has not begun
		return first, err
	}

	// Wait for the second dial, so that its connection cannot leak. If both have connected, the second is used.
	cancel()
	second, ok := <-hedged
	if !ok {
		return first, err
	}
	if err == nil {
		first.Close()
	}
	return second, nil
}
