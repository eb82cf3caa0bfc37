package pages_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestTimerFlushesEachIntervalAndAtTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		flushed := make(chan int, 2)
		report := func(n int) { flushed <- n }

		statsServer := func(_ context.Context, s *genserver.Server) error {
			count := 0
			genserver.Handle(s, "count", func(_ context.Context, _ genserver.From, n int) (struct{}, error) {
				count += n
				return struct{}{}, nil
			})
			genserver.Handle(s, "flush", func(context.Context, genserver.From, struct{}) (struct{}, error) {
				report(count)
				count = 0
				return struct{}{}, nil
			})
			s.Every(10*time.Second, "flush", struct{}{})
			s.OnStop(func(error) { report(count) }) // the count since the last tick
			return nil
		}

		ctx := t.Context()
		k, err := transport.Start(ctx, transport.Config{ID: "ada", Cookie: transport.NewCookie()})
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		server, err := genserver.Start(k, "stats", statsServer)
		if err != nil {
			t.Fatal(err)
		}

		if err := genserver.Cast(ctx, k, "stats", "count", 2); err != nil {
			t.Fatal(err)
		}
		if got := <-flushed; got != 2 {
			t.Errorf("the timer reported %d, want 2", got)
		}

		if err := genserver.Cast(ctx, k, "stats", "count", 3); err != nil {
			t.Fatal(err)
		}
		if err := server.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		if got := <-flushed; got != 3 {
			t.Errorf("the stop reported %d, want 3", got)
		}
	})
}
