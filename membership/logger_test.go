package membership_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// A slowHandler counts the records "order". It takes 5 ms for each, and is safe for concurrent use.
type slowHandler struct{ orders atomic.Int64 }

func (h *slowHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h *slowHandler) WithAttrs([]slog.Attr) slog.Handler       { return h }
func (h *slowHandler) WithGroup(string) slog.Handler            { return h }

func (h *slowHandler) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "order" {
		elapse(5 * time.Millisecond)
		h.orders.Add(1)
	}
	return nil
}

func TestLoggerLosesNoRecordOfTheProgram(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const writers, records = 400, 50
		handler := new(slowHandler)
		node := clustertest.Config{Node: func(c *membership.Config) { c.Logger = slog.New(handler) }}.New(t, 1).Node("n1")

		var all sync.WaitGroup
		for range writers {
			all.Go(func() {
				for range records {
					node.Logger().Info("order")
				}
			})
		}
		all.Wait()
		if got := handler.orders.Load(); got != writers*records {
			t.Errorf("%d of %d records were written", got, writers*records)
		}
	})
}
