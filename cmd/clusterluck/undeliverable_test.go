package main

import (
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

func TestCheckReportsUndeliverableMessages(t *testing.T) {
	nodes := formRing(t, "a", "b")
	for i, n := range nodes {
		testenv.RegisterStats(n, func() membership.EntityStats {
			return membership.EntityStats{Kind: "mail", Store: true, Undeliverable: 5 + i}
		})

	}
	script(t, nodes[0], cli.ExitOK, "status", "kinds with undeliverable messages: mail")
	script(t, nodes[0], cli.ExitDegraded, "check", "kind mail: the receiver's release cannot handle at least 6 messages", "clusterluck entity queue mail")
	script(t, nodes[0], cli.ExitDegraded, "check -o ndjson", `"undeliverable":{"mail":6}`)
	script(t, nodes[0], cli.ExitOK, "check --restart a", "a can restart now")
}
