package entity_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A traced call on n1 sends a message to n2. A trace that cannot be sent is dropped, and the
// message still arrives.
func TestMessageCarriesItsSendersTrace(t *testing.T) {
	traced := entity.Method[struct{}, struct{}]{Kind: "account", Name: "traced"}
	var got atomic.Pointer[map[string]string]
	k := entity.Kind[account]{Handlers: []entity.Handler[account]{
		entity.Handle(traced, func(ctx context.Context, _ *accountTx, _ struct{}) (struct{}, error) {
			got.Store(new(genserver.Trace(ctx)))
			return struct{}{}, nil
		}),
	}}

	withBanks(t, 2, k, func(t *testing.T, b *bank) {
		b.scripts.Store(script("send"), func(_ context.Context, tx *accountTx) ([]byte, error) {
			traced.Send(tx, b.keyOf("n2"), struct{}{})
			return nil, nil
		})
		for _, tt := range []struct{ name, value, want string }{
			{"usual", "abc", "abc"},
			// A local caller can attach these, but no delivery to another node could carry them.
			{"too long", strings.Repeat("x", 5000), ""},
			{"invalid UTF-8", "\xff", ""},
		} {
			got.Store(nil)
			ctx := genserver.WithTrace(t.Context(), map[string]string{"id": tt.value})
			if _, err := runScript.Call(ctx, b.Node("n1"), b.keyOf("n1"), "send"); err != nil {
				t.Fatal(err)
			}
			elapse(time.Second)
			if trace := got.Load(); trace == nil || (*trace)["id"] != tt.want {
				t.Errorf("%s: the handler saw the trace %.40v, want the ID %q", tt.name, trace, tt.want)
			}
		}
	})
}
