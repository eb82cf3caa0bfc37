package main

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
)

func TestCommandsReportAFailingStore(t *testing.T) {
	nodes := formRing(t, "a", "b")
	var stats atomic.Pointer[membership.EntityStats]
	stats.Store(&membership.EntityStats{Kind: "cart", Store: true, StoreFault: "disk is\nfull", BacklogUnknown: true})
	nodes[1].ReportEntities(func() membership.EntityStats { return *stats.Load() })
	script(t, nodes[0], cli.ExitDegraded, "check", "some hosts cannot use their store", `kind cart on b: cannot use the store: disk is full`)
	script(t, nodes[0], cli.ExitDegraded, "check -o ndjson", `"store_faults":["kind cart on b`)
	script(t, nodes[0], cli.ExitOK, "status", `agree; kind cart on b: cannot use the store: disk is full`)
	script(t, nodes[0], cli.ExitOK, "status -o ndjson", `"store_faults":["kind cart on b`)
	script(t, nodes[0], cli.ExitDegraded, "entity kinds", "cannot use the store", "messages and alarms unknown")

	stats.Store(&membership.EntityStats{Kind: "cart", Store: true, Withdrawn: true, StoreClockOffset: -45 * time.Second})
	script(t, nodes[0], cli.ExitOK, "check", "owns no keys", "the store's clock is 45s behind")
	script(t, nodes[0], cli.ExitOK, "entity kinds", "has given up its keys", "the store's clock is 45s behind")
}
