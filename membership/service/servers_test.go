package service_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// threeServers configures the servers p, q and r, and no kinds.
func threeServers(init func(context.Context, *genserver.Server) error) func(*service.Config) {
	return func(c *service.Config) {
		c.Kinds = nil
		c.Servers = map[string]func(context.Context, *genserver.Server) error{"p": init, "q": init, "r": init}
	}
}

func TestCastsWaitForServersThatStartLate(t *testing.T) {
	inWorld(t, func(w *world) {
		var handled atomic.Int32
		slow := threeServers(func(_ context.Context, s *genserver.Server) error {
			w.pass(time.Second)
			genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, n int32) (int32, error) { return handled.Add(n), nil })
			return nil
		})
		a, b := w.start("a", func(c *service.Config) { c.Kinds = nil }), w.start("b", slow)
		w.pass(10 * time.Second)
		b.signal()
		b.wait()
		w.pass(time.Second)

		if err := genserver.Abcast(w.Context(), a.node.Kernel(), []string{"p@b", "q@b", "r@b"}, "add", 1); err != nil {
			w.Fatal(err)
		}
		w.start("b", slow)
		w.pass(10 * time.Second)
		if n := handled.Load(); n != 3 {
			w.Errorf("%d of 3 casts were handled", n)
		}
	})
}

func TestFailedInitSkipsTheLaterServers(t *testing.T) {
	inWorld(t, func(w *world) {
		var ran []string
		failure := errors.New("no database")
		err := w.start("a", threeServers(func(_ context.Context, s *genserver.Server) error {
			ran = append(ran, s.Name())
			if s.Name() == "q" {
				return failure
			}
			return nil
		})).wait()
		if !errors.Is(err, failure) || !slices.Equal(ran, []string{"p", "q"}) {
			w.Errorf("Run returned %v after the init functions %v, want the error of q after p and q", err, ran)
		}
	})
}

func TestRunLogsEachChangeOfAMemberOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		var log strings.Builder
		a := w.start("a", func(c *service.Config) {
			c.Kinds, c.Node.Logger = nil, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		w.start("b", func(c *service.Config) { c.Kinds = nil })
		w.pass(10 * time.Second)
		w.network.Cut("b", "a")
		w.pass(time.Minute)
		a.signal()
		a.wait()
		if n := strings.Count(log.String(), "event=down"); n != 1 {
			w.Errorf("the log has %d lines about the failure, want 1", n)
		}
	})
}
