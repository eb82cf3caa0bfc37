package main

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

func TestCommandsReportAFailingStore(t *testing.T) {
	nodes := formRing(t, "a", "b")
	var stats atomic.Pointer[membership.EntityStats]
	stats.Store(&membership.EntityStats{Kind: "cart", Store: true, StoreFault: "disk is\nfull", BacklogUnknown: true})
	testenv.RegisterStats(nodes[1], func() membership.EntityStats { return *stats.Load() })
	script(t, nodes[0], cli.ExitDegraded, "check", "some hosts cannot use their store", `kind cart on b: cannot use the store: disk is full`)
	script(t, nodes[0], cli.ExitDegraded, "check -o ndjson", `"store_faults":["kind cart on b`)
	script(t, nodes[0], cli.ExitOK, "status", `agree; kind cart on b: cannot use the store: disk is full`)
	script(t, nodes[0], cli.ExitOK, "status -o ndjson", `"store_faults":["kind cart on b`)
	script(t, nodes[0], cli.ExitDegraded, "entity kinds", "cannot use the store", "messages and alarms unknown")

	stats.Store(&membership.EntityStats{Kind: "cart", Store: true, Withdrawn: true, StoreClockOffset: -45 * time.Second})
	script(t, nodes[0], cli.ExitOK, "check", "owns no keys", "the store's clock is up to 45 s behind")
	script(t, nodes[0], cli.ExitOK, "entity kinds", "has given up its keys", "the store's clock is 45s behind")
}

func TestCommandsStateEachProblemOnce(t *testing.T) {
	nodes := formRing(t, "a", "b", "c")
	for _, n := range nodes {
		for _, stats := range []membership.EntityStats{
			{Kind: "cart", Store: true, StoreFault: "dial from " + n.ID() + ": connection refused"},
			{Kind: "order", Store: true, StoreFault: "connection refused"},
			{Kind: "mail", Store: true, Active: 2, Slowest: time.Second, Messages: 7, OldestMessage: time.Hour},
		} {
			testenv.RegisterStats(n, func() membership.EntityStats { return stats })
		}
	}
	const outage = "kinds cart and order on a, b and c: cannot use the store: connection refused"
	for line, phrases := range map[string][]string{
		"status":       {outage},
		"check":        {outage, "the oldest for 60 min: see clusterluck entity queue mail"},
		"entity kinds": {outage, "undelivered messages: 7", "mail a store 2 ? 0", "mail (total) 6 ? 0"},
		"entities":     {"mail 2 ? 0", "mail: undelivered messages: 7"},
	} {
		stdout, stderr, _ := command(t, line, to(nodes[0])...)
		text := strings.Join(strings.Fields(stdout+stderr), " ")
		for _, want := range append(phrases, "connection refused") {
			if n := strings.Count(text, want); n != 1 {
				t.Errorf("%s prints %q %d times, want once:\n%s%s", line, want, n, stdout, stderr)
			}
		}
	}
}

func TestCommandsHaveTheThresholdsOfThePage(t *testing.T) {
	a := node(t, "a")
	testenv.RegisterStats(a, func() membership.EntityStats {
		return membership.EntityStats{Kind: "mail", LateAlarms: 1, OldestAlarm: 10 * time.Second, Waiting: 100}
	})

	for _, line := range []string{"check", "entity kinds"} {
		script(t, a, cli.ExitOK, line, "kind mail: 1 late alarm, by up to 10 s", "kind mail on a: 100 calls waiting")
	}
}
