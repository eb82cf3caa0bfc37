//go:build postgres && linux

package stores_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// The web process exits at once, so the worker's running jobs cannot read their accounts.
func TestPostgresWebProcessAndWorkerStopTogether(t *testing.T) {
	const gracePeriod = 25 * time.Second
	program := filepath.Join(t.TempDir(), "stack")
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", program, "./integration/stores/testdata/stack")
	server, table := newServer(t), newTable()
	store := openTx(t, server.open(t), table)
	start := func(args ...string) *proc.Process {
		return proc.New(t, exec.Command(program, append(args, "-store", server.url(), "-table", table.Table)...))
	}
	openAccount := entity.Method[string, struct{}]{Kind: "account", Name: "open"}
	mail := entity.Kind[int]{Name: "mail", Store: store}

	var keys []string
	web, worker := start(), start("-worker")
	for round := range testenv.Size(1, 2, 10) {
		for i := range 3 {
			key := fmt.Sprintf("user-%d-%d", round, i)
			keys = append(keys, key)
			must(t, openAccount.Enqueue(t.Context(), store, key, "basic"))
		}
		worker.Match(t, "sending "+keys[len(keys)-1])

		began := time.Now()
		web.Signal(t, syscall.SIGTERM)
		worker.Signal(t, syscall.SIGTERM)
		must(t, web.Wait())
		must(t, worker.Wait())
		took := time.Since(began)
		t.Logf("stop %d took %v", round, took)
		if took > gracePeriod {
			t.Errorf("want at most %v", gracePeriod)
		}

		web, worker = start(), start("-worker")
		for _, key := range keys {
			testenv.Await(t, time.Minute, "one commit of the job of "+key, func() bool {
				return testenv.Must(mail.Get(t.Context(), nil, key)) == 1
			})
		}
	}
	rows, _, err := store.ReadQueue(t.Context(), "")
	must(t, err)
	if len(rows) > 0 {
		t.Errorf("the queue still has %d rows", len(rows))
	}
}
