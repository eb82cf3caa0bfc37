package service_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A stallingLog blocks like a pipe whose reader has stopped.
type stallingLog struct {
	stalled atomic.Bool
	resume  chan struct{}
}

func (l *stallingLog) Enabled(context.Context, slog.Level) bool { return true }
func (l *stallingLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l *stallingLog) WithGroup(string) slog.Handler            { return l }

func (l *stallingLog) Handle(context.Context, slog.Record) error {
	if l.stalled.Load() {
		<-l.resume
	}
	return nil
}

// The service, its entity host and its server all log during the stop.
func TestBlockedLogDoesNotBlockTheShutdown(t *testing.T) {
	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: add.Kind, Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			if n < 0 {
				panic("as planned")
			}
			*tx.State += n
			return *tx.State, nil
		}),
	}}
	failing := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "fail", func(context.Context, genserver.From, int) (bool, error) { return false, transport.ErrDenied })
		s.Every(time.Second, "fail", 0)
		return nil
	}

	testenv.Bubble(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		log := &stallingLog{resume: make(chan struct{})}
		defer close(log.resume)

		run := func(id string, logger *slog.Logger) (*membership.Cluster, func() error) {
			ctx, signal := context.WithCancel(t.Context())
			ready, done := make(chan *membership.Cluster, 1), make(chan error, 1)
			go func() {
				done <- service.Run(ctx, service.Config{
					Node: membership.Config{ID: id, Addr: id + ":7022", Cookie: cookie, Network: network.Host(id), Join: []string{"a:7022"}, Logger: logger},
					HTTP: "off", Leave: true, Kinds: []service.Kind{service.Host(counters)},
					Servers: map[string]func(context.Context, *genserver.Server) error{"failing": failing},
					OnReady: func(node *membership.Cluster) { ready <- node },
				})
			}()
			return <-ready, func() error {
				signal()
				select {
				case err := <-done:
					return err
				case <-time.After(30 * time.Second): // the default grace period of a pod
					return context.DeadlineExceeded
				}
			}
		}
		a, stopA := run("a", slog.New(slog.DiscardHandler))
		defer stopA()
		_, stopB := run("b", slog.New(log))
		<-time.After(5 * time.Second)

		keys := []string{"k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7"}
		addToAll := func(n, want int) {
			for _, key := range keys {
				if got, err := add.Call(t.Context(), a, key, n); n >= 0 && (err != nil || got != want) {
					t.Errorf("%s has %d, %v; want %d", key, got, err, want)
				}
			}
		}
		addToAll(1, 1)
		log.stalled.Store(true)
		addToAll(-1, 0)

		if err := stopB(); err != nil || a.Ring().Has("b") {
			t.Errorf("Run = %v, and b is in the ring: %t", err, a.Ring().Has("b"))
		}
		addToAll(1, 2)
	})
}
