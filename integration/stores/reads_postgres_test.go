//go:build postgres && linux

package stores_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
)

// The test is the web process of docs/entities/split-web-and-worker.md. It reads the progress of a job from each
// source of Kind.Get, while a worker process runs the job.
func TestPostgresWebProcessGetsTheStateOfAWorker(t *testing.T) {
	const program = "./integration/stores/testdata/worker"
	server := newServer(t)
	for version, tree := range map[string]string{"old": checkOut(t, program), "current": root} {
		programs := t.TempDir()
		runIn(t, tree, "go", "build", "-buildvcs=false", "-o", filepath.Join(programs, "host"), program)

		t.Run(version+",memory", func(t *testing.T) {
			f := newFleet(t)
			f.start(programs, "worker")
			wantFirstStep(t, f.node, nil)
		})
		for _, noNetwork := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,NoNetwork=%v", version, noNetwork), func(t *testing.T) {
				f, table := newFleet(t), newTable()
				f.start(programs, "worker", "-store", server.url(), "-table", table.Table, fmt.Sprint("-no-network=", noNetwork))
				store := openTx(t, server.open(t), table)
				web := startWebProcess(t, store, noNetwork)

				if !noNetwork {
					wantFirstStep(t, web, nil)
				}
				wantFirstStep(t, web, store)
				wantFirstStep(t, nil, store)

				f.kill("worker")
				wantFirstStep(t, web, store)
			})
		}
	}
}

// startWebProcess starts an instance that does not host the worker's kind.
func startWebProcess(t *testing.T, s entity.Store, noNetwork bool) *membership.Cluster {
	store := service.NewStore(func(context.Context) (entity.Store, error) { return s, nil })
	accounts := entity.Kind[int]{Name: "account", Init: func(context.Context, *entity.Entity[int]) error { return nil }}
	app, err := service.Start(t.Context(), store, service.Config{
		Kinds:     []service.Kind{service.HostWithStore(accounts, store)},
		Node:      membership.Config{Addr: "127.0.0.1:0"},
		NoNetwork: noNetwork,
	})
	must(t, err)
	t.Cleanup(func() { app.Close() })
	return app.Node()
}

// wantFirstStep checks that a reader gets the committed step of the worker's job, and nothing for another key.
func wantFirstStep(t *testing.T, node *membership.Cluster, store entity.Store) {
	t.Helper()
	reports := entity.Kind[int]{Name: "report", Store: store}
	for key, want := range map[string]int{"sales": 1, "missing": 0} {
		if got, err := reports.Get(t.Context(), node, key); got != want || err != nil {
			t.Errorf("Get of key %q = %d, %v, want %d", key, got, err, want)
		}
	}
}
