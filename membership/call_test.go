package membership_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// In a large ring a node has links to only eight members, but any member can own a key.
func TestMembersWithoutLinksCanBeCalled(t *testing.T) {
	servers(t, 24, func(w *world) {
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		w.ok("wait until all agree", w.Node("n9").WaitConverged(ctx))
		for i := range 200 {
			k := membership.KeyCall{Key: fmt.Sprint(i), Server: "echo", Event: "where"}
			got, err := membership.CallKey[string](ctx, w.Node("n5"), k)
			w.ok("call the owner of a key", err)
			if want := w.Node("n5").Owner(k.Key); got != want {
				t.Errorf("%s answers for key %s of %s", got, k.Key, want)
			}
		}
	})
}

// A handler's error is a reply. Failing over to the next replica would run the request
// twice.
func TestCallKeyDoesNotFailOverAfterHandlerError(t *testing.T) {
	said := map[string]error{"own": errors.New("no"), "denied": transport.ErrDenied}
	handled := 0
	refuse := func(c *membership.Cluster) (*genserver.Server, error) {
		return genserver.Start(c.Kernel(), "refuse", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "ask", func(_ context.Context, _ genserver.From, why string) (int, error) {
				handled++
				return 0, said[why]
			})
			return nil
		})
	}
	bubble(t, clustertest.Config{Node: noDisk}, 3, func(w *world) {
		for why := range said {
			for i := range 9 { // n1 owns some of these keys
				handled = 0
				k := membership.KeyCall{Key: fmt.Sprint(i), Server: "refuse", Event: "ask", Value: why, Copies: 3, Idempotent: true}
				if _, err := membership.CallKey[int](w.Context(), w.Node("n1"), k); handled != 1 || err == nil {
					t.Errorf("%s: handled %d times, then: %v", why, handled, err)
				}
			}
		}
	}, refuse)
}

// A link that was opened for a call closes when it is idle. That is not a fault, so Links must
// not list it as disconnected.
func TestLinksOmitsClosedIdleLinks(t *testing.T) {
	servers(t, 24, func(w *world) {
		n1 := w.Node("n1")
		before := len(n1.Links(w.Context()))
		for _, m := range n1.Members() {
			_, err := genserver.Call[string](w.Context(), n1.Kernel(), "echo@"+m.ID, "where", struct{}{})
			w.ok("call "+m.ID, err)
		}
		if during := len(n1.Links(w.Context())); during != 23 {
			t.Errorf("after calls to all others n1 has %d links", during)
		}
		elapse(2 * time.Minute)
		for _, l := range n1.Links(w.Context()) {
			if !l.Connected {
				t.Errorf("n1 had %d links, and now one to %s that is none", before, l.Node)
			}
		}
	})
}

// A caller that retries on NotDelivered must not run the request twice, whichever
// attempt of a failover reached a handler.
func TestFailoverThatReachedAHandlerIsDelivered(t *testing.T) {
	results := []error{genserver.Later, errors.New("failed"), transport.ErrOverload} // the first times out
	bubble(t, clustertest.Config{Node: noDisk}, 3, func(w *world) {
		n1 := w.Node("n1")
		for i := range 9 { // n1 is the owner of some keys, and the replica of others
			k := membership.KeyCall{Key: fmt.Sprint(i), Server: fmt.Sprint("slow", i), Event: "ask", Value: 0, Copies: 2}
			if _, err := membership.CallKey[int](w.Context(), n1, k); !transport.NotDelivered(err) {
				t.Errorf("no member has the server, but NotDelivered(%v) is false", err)
			}
			replica := w.Node(n1.Owners(k.Key, 2)[1])
			s, err := genserver.Start(replica.Kernel(), k.Server, func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "ask", func(_ context.Context, _ genserver.From, n int) (int, error) { return 0, results[n] })
				return nil
			})
			w.ok("start a server", err)
			for n := range results {
				k.Value = n
				if _, err := membership.CallKey[int](w.Context(), n1, k); err == nil || transport.NotDelivered(err) {
					t.Errorf("the replica's handler ran: got %v, want an error for which NotDelivered is false", err)
				}
			}
			s.Kill()
		}
	})
}
