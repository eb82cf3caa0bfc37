package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestSessionsKeepTheirConfigFile(t *testing.T) {
	a := node(t, "a")
	config := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(config, fmt.Appendf(nil, `{"port": %s, "key": %q}`, to(a)[3], cookie), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		stdin string
		args  []string
	}{{"status\nstatus", []string{"--config", config}}, {"", []string{"--config", config, "status -o table"}}} {
		if stdout, stderr, code := command(t, tt.stdin, tt.args...); code != 0 || !strings.Contains(stdout, "a is standalone") {
			t.Errorf("%q exits %d and prints %s%s", tt, code, stdout, stderr)
		}
	}
}

func TestScriptsStopAtTheFirstError(t *testing.T) {
	a := node(t, "a")
	tests := []struct {
		name   string
		script string
		code   int
		says   string // on stdout
		adds   string // on stderr
	}{
		{"all is well", "# weights\n\nweight a -o table\n  has b -o ndjson\nexit\nget b\n", cli.ExitOK, "3\n{\"ok\":true,\"data\":false}\n", ""},
		{"lines as messages and pages have them", "clusterluck weight a -o table\nclusterluck\n", cli.ExitOK, "3\n", ""},
		{"a reply that is an error", "ping -o table\nget b -o table\nping", cli.ExitNotFound, "pong\n", "stopped at line 2"},
		{"no such command", "pong\nping", cli.ExitUsage, "", "stopped at line 1"},
		{"a quote that is open", "ping -o table\nget 'b\nping", cli.ExitUsage, "pong\n", "line 2: unterminated ' quote"},
		{"flags of one line are not those of the next", "weight a -o table\nweight a -o ndjson\nweight a -o table", cli.ExitOK, "3\n{\"ok\":true,\"data\":3}\n3\n", ""},
		{"another node for one line", "-p 1 ping\nping", cli.ExitUnreachable, "", "refused"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			stdout, stderr, code := command(t, tt.script, to(a)...)
			if code != tt.code || stdout != tt.says || !strings.Contains(stderr, tt.adds) {
				t.Errorf("exits %d and prints %q and %q, want %d, %q and %q", code, stdout, stderr, tt.code, tt.says, tt.adds)
			}
		})
	}
	if stdout, stderr, code := command(t, "wait --nodes 1", append(to(a), "--timeout", "1ns")...); code != 0 {
		t.Errorf("wait has the --timeout of the session: it exits %d and prints %s%s", code, stdout, stderr)
	}
	if stdout, _, code := command(t, "", to(a)...); code != 0 || !strings.Contains(stdout, "Usage:") {
		t.Errorf("without a line it exits %d and prints %q", code, stdout)
	}
}
