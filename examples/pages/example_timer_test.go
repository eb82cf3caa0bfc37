package pages_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var Count = genserver.Method[int, struct{}]{Server: "stats", Name: "count"}
var Flush = genserver.Method[struct{}, struct{}]{Server: "stats", Name: "flush"}

func TestTimerFlushesEachIntervalAndAtTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		flushed := make(chan int, 2)
		report := func(n int) { flushed <- n }

		statsServer := func(_ context.Context, s *genserver.Server) error {
			count := 0
			Count.Handle(s, func(_ context.Context, _ genserver.From, n int) (struct{}, error) {
				count += n
				return struct{}{}, nil
			})
			Flush.Handle(s, func(context.Context, genserver.From, struct{}) (struct{}, error) {
				report(count)
				count = 0
				return struct{}{}, nil
			})
			Flush.Every(s, 10*time.Second, struct{}{})
			s.OnStop(func(error) { report(count) }) // the count since the last tick
			return nil
		}

		ctx := t.Context()
		k, err := transport.Start(ctx, transport.Config{ID: "ada", Cookie: transport.NewCookie()})
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		server, err := genserver.Start(k, Count.Server, statsServer)
		if err != nil {
			t.Fatal(err)
		}

		if err := Count.Cast(ctx, k, k.ID(), 2); err != nil {
			t.Fatal(err)
		}
		if got := <-flushed; got != 2 {
			t.Errorf("the timer reported %d, want 2", got)
		}

		if err := Count.Cast(ctx, k, k.ID(), 3); err != nil {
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
