package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestCheckReportsParkedRowsAndPauses(t *testing.T) {
	nodes := formRing(t, "a", "b")
	var stats [2]atomic.Pointer[membership.EntityStats]
	for i, n := range nodes {
		stats[i].Store(&membership.EntityStats{Kind: "mail", Store: true, Parked: 2})
		testenv.RegisterStats(n, func() membership.EntityStats { return *stats[i].Load() })
	}
	script(t, nodes[0], cli.ExitDegraded, "check", "kind mail: 2 parked messages or alarms, waiting for a retry or a drop: see clusterluck entity queue mail")
	script(t, nodes[0], cli.ExitDegraded, "check -o ndjson", `"parked":{"mail":2}`)
	script(t, nodes[0], cli.ExitOK, "status", "kinds with parked messages or alarms: mail")
	script(t, nodes[0], cli.ExitOK, "check --restart a", "2 parked messages", "a can restart now")

	stats[0].Store(&membership.EntityStats{Kind: "mail", Store: true, Paused: true})
	stats[1].Store(&membership.EntityStats{Kind: "mail", Store: true})
	script(t, nodes[0], cli.ExitOK, "check", "paused kinds: mail", "kind mail: delivery is paused, except on b: ")
	script(t, nodes[0], cli.ExitOK, "check -o ndjson", `"paused_kinds":["mail"]`)
}

func TestEntityPauseAndParkedRows(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := formRing(t, "a", "b")[0]
		post := entity.Method[int, int]{Kind: "mail", Name: "post"}
		send := entity.Method[int, int]{Kind: "mail", Name: "send"}
		_, err := entity.Start(t.Context(), a, entity.Kind[int]{Name: "mail", Store: storetest.NewMemory(), MaxAttempts: 1, Handlers: []entity.Handler[int]{
			entity.Handle(post, func(_ context.Context, tx *entity.Tx[int], _ int) (int, error) { send.Send(tx, "k", 0); return 0, nil }),
			entity.Handle(send, func(context.Context, *entity.Tx[int], int) (int, error) { return 0, errors.New("mailbox full") }),
		}})
		if err != nil {
			t.Fatal(err)
		}
		script(t, a, cli.ExitNotFound, "entity pause other")
		script(t, a, cli.ExitOK, "entity pause mail\nentity call mail k post 1\nentity kinds", "paused the messages and alarms of kind mail", "delivery is paused")
		script(t, a, cli.ExitOK, "entity resume mail", "resumed the messages")

		admin := entity.Admin{Kernel: a.Kernel(), Node: a.ID()}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for range time.Tick(20 * time.Millisecond) {
			rows, err := admin.Pending(ctx, "mail", 1)
			if err != nil {
				t.Fatal(err)
			}
			if len(rows) == 1 && rows[0].Parked {
				break
			}
		}
		script(t, a, cli.ExitOK, "entity queue mail", "1 (parked)", "mailbox full")
		script(t, a, cli.ExitOK, "entity queue mail -o ndjson", `"parked":true`)
	})
}
