package genserver_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Small messages in a long mailbox must not pin the read buffers that they shared with traffic for a faster server, on the same
// connection or another.
func TestQueuedMessagesDoNotPinReadBuffers(t *testing.T) {
	const n, most = 1000, 12 << 20
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that connections share pooled read buffers
	for _, busy := range []string{"a", "c"} {
		bubble(t, func(w *world) {
			w.node("c", nil)
			w.know("c", "b")
			take := func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "take", func(context.Context, genserver.From, []byte) (bool, error) { return true, nil })
				return nil
			}
			start(w, w.nodes["b"], "quick", take)
			slow := start(w, w.nodes["b"], "slow", take)
			slow.Pause()
			cast := func(from, to string, size int) {
				if err := genserver.Cast(w.t.Context(), w.nodes[from], to+"@b", "take", make([]byte, size)); err != nil {
					w.t.Fatal(err)
				}
			}
			for _, from := range []string{"a", "c"} { // so that both are connected
				if _, err := w.nodes[from].Ping(w.t.Context(), "b"); err != nil {
					w.t.Fatal(err)
				}
			}
			before := heap()
			for range n {
				for range 160 {
					cast(busy, "quick", 400) // short enough to stay in the read buffer
				}
				cast("a", "slow", 30)
				synctest.Wait()
			}
			settle()
			if grew, s := heap()-before, slow.Stats(); grew > most || s.Waiting != n {
				w.t.Errorf("%s is busy: %d messages of 30 bytes keep %d bytes", busy, s.Waiting, grew)
			}
			slow.Resume()
		})
	}
}

// A node may run tens of thousands of servers, most of which are rarely called.
func TestFirstMessagesAddLittleToAServer(t *testing.T) {
	const n, most = 500, 4 << 10
	inWorld(t, nil, func(w *world) {
		a, b := w.nodes["a"], w.nodes["b"]
		for i := range n {
			start(w, b, fmt.Sprint("s", i), func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, v int) (int, error) { return v, nil })
				return nil
			})
		}
		before := heap()
		for i := range n {
			ref := fmt.Sprint("s", i, "@b")
			for _, k := range []genserver.Kernel{a, b} {
				want(t, genserver.Cast(w.t.Context(), k, ref, "echo", 1), nil)
				_, err := genserver.Call[int](w.t.Context(), k, ref, "echo", 1)
				want(t, err, nil)
			}
		}
		grew := (heap() - before) / n
		if grew > most {
			w.t.Errorf("a local and a remote cast and call add %d bytes to a server, want at most %d", grew, most)
		}
	})
}
