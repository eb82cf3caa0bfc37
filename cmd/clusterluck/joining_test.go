package main

import (
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestNodeThatHasNotJoinedFailsCheckAndOwners(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := node(t, "a", "127.0.0.1:1")
		script(t, n, cli.ExitDegraded, "check", "a has not joined its cluster yet")
		script(t, n, cli.ExitFailed, "owners user:42", "a has not joined its cluster yet")
	})
}

func TestNodeThatHasNotJoinedOwnsNoKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := node(t, "a", "127.0.0.1:1")
		script(t, n, cli.ExitOK, "status", " 0.0% ")
		script(t, n, cli.ExitOK, "ring", " 0.0% 100.0%")
	})
}
