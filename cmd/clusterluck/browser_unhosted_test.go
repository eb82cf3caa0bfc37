//go:build browser

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestBrowserShowsTheParkedMessageOfAStoppedWorker(t *testing.T) {
	nodes := formRing(t, "web", "worker")
	web, worker := nodes[0], nodes[1]
	stopWorker(t, web, worker)
	worker.Close()

	b := open(t, browser(t), testenv.Must(trial.LivePage(t.Context(), web)), "light", 1366)
	b.until(tableRow("kinds", "payment")+`.startsWith('payment | none | in the store | none | 1 parked')`, time.Minute)
	b.until(problems+`.some(text => text.startsWith('Kind payment: 1 parked message'))`, time.Minute)
	if row := evaluate[string](b, tableRow("kinds", "order")); strings.Contains(row, "parked") || strings.Contains(row, "message") {
		t.Errorf("the web process's kind shows the worker's row: %s", row)
	}
	b.activate("#problems button")
	const cells = `[...document.querySelectorAll('#queue tbody tr')].map(tr => [0, 1, 2, 5].map(i => tr.cells[i].textContent).join('|')).join()`
	b.until(cells+` === 'invoice-1|parked|add|card declined'`, time.Minute)
	b.readable("stopped-worker")

	// The command must work as it is shown.
	drop := evaluate[string](b, `document.querySelector('#queue tbody tr').cells[6].children[1].textContent`)
	b.activate("#close")
	script(t, web, cli.ExitOK, strings.TrimPrefix(drop, "clusterluck "), "was dropped")
	b.until(problems+`.every(text => !text.includes('parked'))`, time.Minute)
	b.quiet()
}
