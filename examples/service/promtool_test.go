//go:build unix && browser

package main

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestPromtoolAcceptsServiceMetrics(t *testing.T) {
	p := start(t, "a")
	// The histograms have no series before the first request.
	testenv.Await(t, time.Minute, "a visit", func() bool { return p.visit(t, "user:42", "").Visits > 0 })
	p.await(t, "/cluster/metrics", "clusterluck_handler_duration_seconds_bucket")

	check := exec.CommandContext(t.Context(), "promtool", "check", "metrics")
	check.Stdin = strings.NewReader(strings.TrimPrefix(p.get(t, "/cluster/metrics"), "200 "))
	if out, err := check.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}
}
