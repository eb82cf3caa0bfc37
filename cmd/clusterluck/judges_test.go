//go:build browser

// The tests in this file check the command's output and deployment files with external
// tools: promtool, from the Debian package prometheus, and systemd-analyze.
package main

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestPromtoolAcceptsMetrics(t *testing.T) {
	nodes, _ := startRing(t)
	w, err := http.Get(strings.TrimSuffix(nodes[0].page, "/ui") + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Body.Close()
	check := exec.Command("promtool", "check", "metrics")
	check.Stdin = w.Body
	if said, err := check.CombinedOutput(); err != nil || len(said) > 0 {
		t.Errorf("promtool check metrics: %v\n%s", err, said)
	}
}

func TestPromtoolAcceptsAlerts(t *testing.T) {
	for _, args := range [][]string{
		{"check", "config", "--syntax-only", deploy + "prometheus.yaml"}, // the token file exists only on the target machine
		{"check", "rules", "--lint-fatal", deploy + "alerts.yaml"},
	} {
		if said, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %q: %v\n%s", args, err, said)
		}
	}
}

// systemd-analyze requires the unit's program to exist.
func TestSystemdAcceptsUnit(t *testing.T) {
	unit := filepath.Join(t.TempDir(), "clusterluck.service")
	text := strings.Replace(deployed(t, "clusterluck.service"), "/usr/local/bin/clusterluck", os.Args[0], 1)
	if err := os.WriteFile(unit, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if said, err := exec.Command("systemd-analyze", "verify", "--man=no", unit).CombinedOutput(); err != nil || len(said) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, said)
	}
}
