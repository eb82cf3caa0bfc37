package genserver_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The server takes all these messages in one run. Tools divide the growth of the counters by time.
func TestCountersLagByOneHandler(t *testing.T) {
	for _, name := range []string{"s", "$room/1"} {
		everywhere(t, func(p *place) {
			s := p.start(name, func(_ context.Context, s *genserver.Server) error {
				s.Pause()
				genserver.Handle(s, "fail", func(context.Context, genserver.From, int) (bool, error) {
					elapse(100 * time.Millisecond)
					return false, errors.New("as planned")
				})
				return nil
			})

			// Each triple has a call, a cast, and a call that expires in the mailbox.
			const triples = 10
			for range triples {
				go call[bool](p, name, "fail", 0)
				settle()
				want(p.t, cast(p, name, "fail", 0), nil)
				ctx, cancel := context.WithTimeout(context.Background(), 5*time.Millisecond)
				_, _ = genserver.Call[bool](ctx, p.here, p.ref(name), "fail", 0)
				cancel()
			}
			settle()
			s.Resume()

			elapse(50 * time.Millisecond)
			for n := range uint64(triples + 1) {
				if got := s.Stats(); got.Handled != 2*n || got.Failed != 2*n || got.Expired != n {
					p.t.Fatalf("%s: after %d triples, the statistics are %+v", name, n, got)
				}
				elapse(200 * time.Millisecond)
			}
		})
	}
}
