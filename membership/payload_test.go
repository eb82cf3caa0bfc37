package membership_test

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestInvalidUTF8IsRejected(t *testing.T) {
	ring(t, 2, func(w *world) {
		c := w.Node("n1")
		for _, meta := range []map[string]string{{"key": "\xff"}, {"\xff": "value"}} {
			if err := c.SetMeta(w.Context(), meta); !errors.Is(err, membership.ErrConfig) {
				t.Errorf("SetMeta(%q) = %v, want ErrConfig", meta, err)
			}
			started, err := membership.Start(w.Context(), membership.Config{ID: "x", Addr: "127.0.0.1:0", Insecure: true, Meta: meta})
			if err == nil {
				started.Close()
			}
			if !errors.Is(err, membership.ErrConfig) {
				t.Errorf("Start with Meta %q = %v, want ErrConfig", meta, err)
			}
		}
		if err := c.Broadcast(w.Context(), "\xff", nil); !errors.Is(err, transport.ErrBadRequest) {
			t.Errorf("Broadcast with a binary topic = %v, want ErrBadRequest", err)
		}
	})
}

// A request that cannot be encoded for the owner must not run on the local replica.
func TestCallKeyDoesNotFailOverAfterEncodingError(t *testing.T) {
	ring(t, 2, func(w *world) {
		c := w.Node("n1")
		s, err := genserver.Start(c.Kernel(), "s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "do", func(context.Context, genserver.From, string) (int, error) { return 0, nil })
			return nil
		})
		w.ok("start", err)
		defer s.Kill()
		key := 0
		for c.Owners(strconv.Itoa(key), 1)[0] != "n2" {
			key++
		}
		call := membership.KeyCall{Key: strconv.Itoa(key), Server: "s", Event: "do", Value: "\xff", Copies: 2}
		if _, err := membership.CallKey[int](w.Context(), c, call); !errors.Is(err, transport.ErrBadRequest) {
			t.Errorf("got %v, want ErrBadRequest", err)
		}
	})
}
