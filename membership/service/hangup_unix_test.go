//go:build unix

package service_test

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
)

// A lineFunc receives the lines of a log.
type lineFunc func(string)

func (f lineFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// A deployment that has switched to instances may still send the signal that reloaded its cookie.
func TestReplicaSurvivesHangup(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	log := lineFunc(func(line string) {
		if strings.Contains(line, "nothing to reload") {
			stop()
		}
	})
	err := service.Run(ctx, service.Config{
		Store:         opened(storetest.NewMemory()),
		Node:          membership.Config{Addr: "127.0.0.1:0", Logger: slog.New(slog.NewTextHandler(log, nil))},
		HTTP:          "off",
		ShutdownDelay: -1,
		OnReady: func(*membership.Cluster) {
			if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
				t.Error(err)
			}
		},
	})
	if err != nil || ctx.Err() != context.Canceled {
		t.Errorf("Run = %v, and the wait for the log line ended with %v", err, ctx.Err())
	}
}
