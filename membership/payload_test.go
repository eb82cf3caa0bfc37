package membership_test

import (
	"errors"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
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
