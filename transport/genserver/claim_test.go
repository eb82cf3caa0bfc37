package genserver_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// laggard returns the init function of a paused server with a mailbox of two, which logs the first
// byte of each message, and takes 10 ms for it.
func laggard(handled *log[int]) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "put", func(_ context.Context, _ genserver.From, b []byte) (bool, error) {
			elapse(10 * time.Millisecond)
			handled.add(int(b[0]))
			return true, nil
		})
		s.Pause()
		return s.SetMailbox(genserver.Mailbox{Len: 2})
	}
}

// castNumbered sends the casts from, ..., to-1 from node a to the laggard.
func castNumbered(w *world, from, to, size int) {
	for i := from; i < to; i++ {
		body := make([]byte, size)
		body[0] = byte(i)
		if err := genserver.Cast(w.t.Context(), w.nodes["a"], "slow@b", "put", body); err != nil {
			w.t.Errorf("cast %d: %v", i, err)
		}
	}
}

func TestStopHandlesTheCastsInTheBacklogs(t *testing.T) {
	tests := []struct {
		name string
		send func(*world)
	}{
		{"short bodies", func(w *world) { castNumbered(w, 0, 10, 1) }},
		{"long bodies", func(w *world) { castNumbered(w, 0, 10, 200<<10) }},
		{"the sender has exited", func(w *world) {
			castNumbered(w, 0, 10, 1)
			w.nodes["a"].Close()
		}},
		{"the link was replaced", func(w *world) {
			castNumbered(w, 0, 5, 1)
			elapse(time.Second)
			w.net.Reset("a", "b")
			elapse(time.Second)
			castNumbered(w, 5, 10, 1)
		}},
		{"behind a body that waits for credit", func(w *world) {
			castNumbered(w, 0, 3, 1)
			for i := 3; i < 7; i++ {
				go castNumbered(w, i, i+1, 2<<20)
				elapse(time.Second)
			}
			castNumbered(w, 7, 10, 1)
		}},
	}
	for _, tt := range tests {
		for _, supervised := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/supervised=%v", tt.name, supervised), func(t *testing.T) {
				bubble(t, func(w *world) {
					var handled log[int]
					name, init := "slow", laggard(&handled)
					if supervised {
						init = genserver.Supervise(genserver.Group{Children: []genserver.Child{{Name: name, Init: init}}})
						name = "sup"
					}
					s := start(w, struct{ genserver.Kernel }{w.nodes["b"]}, name, init)
					tt.send(w)
					elapse(time.Second)

					want(w.t, s.Stop(w.t.Context()), nil)
					if got := handled.list(); !slices.Equal(got, numbers(0, 10)) {
						w.t.Errorf("handled %v, want 0 to 9", got)
					}
				})
			})
		}
	}
}

func TestStopRefusesBackloggedCallsAndLaterCasts(t *testing.T) {
	bubble(t, func(w *world) {
		var handled log[int]
		s := start(w, w.nodes["b"], "slow", laggard(&handled))
		castNumbered(w, 0, 100, 1)
		time.AfterFunc(time.Second, func() { s.Stop(w.t.Context()) })

		// The call must fail before the casts are handled, or the later ones would find no server.
		_, err := genserver.Call[bool](w.t.Context(), w.nodes["a"], "slow@b", "put", []byte{0})
		want(w.t, err, transport.ErrNoServer)
		if n := len(handled.list()); n > 1 {
			w.t.Errorf("the call waited for %d casts", n)
		}
		castNumbered(w, 100, 103, 1)

		<-s.Done()
		if n, dropped := len(handled.list()), w.dropped("a", "slow"); n != 100 || dropped["no-server"] != 3 {
			w.t.Errorf("%d casts were handled and %v dropped, want 100 and 3", n, dropped)
		}
	})
}
