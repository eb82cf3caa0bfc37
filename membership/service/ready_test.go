package service_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
)

func TestCheckReadyFailsOnlyTheReadinessProbe(t *testing.T) {
	inWorld(t, func(w *world) {
		errCold := errors.New("the cache is cold")
		var warm atomic.Bool
		metricsCheck := make(chan func(context.Context) error, 1)
		a := w.start("a", func(c *service.Config) {
			c.ShutdownDelay = time.Minute
			c.CheckReady = func(context.Context) error {
				if !warm.Load() {
					return errCold
				}
				return nil
			}
			c.Metrics = func(_ *membership.Cluster, ready func(context.Context) error) http.Handler {
				metricsCheck <- ready
				return http.NotFoundHandler()
			}
		})
		w.pass(time.Minute)

		w.expect("a/cluster/readyz", "503 not ready: the cache is cold")
		w.expect("a/cluster/healthz", "200")
		if err := (<-metricsCheck)(w.Context()); !errors.Is(err, errCold) {
			w.Errorf("the check of the metrics = %v, want %v", err, errCold)
		}

		warm.Store(true)
		w.expect("a/cluster/readyz", "200")
		warm.Store(false)
		w.expect("a/cluster/readyz", "503 not ready: the cache is cold")

		a.signal()
		w.pass(time.Second)
		w.expect("a/cluster/readyz", "503 not ready: the node is shutting down")
	})
}
