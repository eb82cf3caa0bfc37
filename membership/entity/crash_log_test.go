package entity_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A panic in a method is contained by the entity, and one in Init ends its server.
func TestCrashOfAnEntityIsLoggedOnce(t *testing.T) {
	crash := entity.Method[int, int]{Kind: "faulty", Name: "crash"}
	inMethod := entity.Kind[int]{Name: crash.Kind, Handlers: []entity.Handler[int]{
		entity.Handle(crash, func(context.Context, *entity.Tx[int], int) (int, error) { panic("on purpose") }),
	}}
	inInit := inMethod
	inInit.Init = func(context.Context, *entity.Entity[int]) error { panic("on purpose") }

	for name, k := range map[string]entity.Kind[int]{"method": inMethod, "Init": inInit} {
		for _, hasLogger := range []bool{true, false} {
			testenv.Bubble(t, func(t *testing.T) {
				var log sharedLog
				logger := slog.New(slog.NewTextHandler(&log, nil))
				defer slog.SetDefault(slog.Default())
				slog.SetDefault(logger)
				if !hasLogger {
					logger = nil
				}
				node := clustertest.Config{Node: func(c *membership.Config) { c.Logger = logger }}.New(t, 1).Node("n1")
				if _, err := k.Start(t.Context(), node); err != nil {
					t.Fatal(err)
				}

				_, err := crash.Call(t.Context(), node, "key", 1)
				time.Sleep(time.Second)
				if got := log.count("on purpose", "crash_log_test.go"); got != 1 || err == nil {
					t.Errorf("panic in %s, Logger set: %t: got %d stacks and error %v, want one of each", name, hasLogger, got, err)
				}
			})
		}
	}
}
