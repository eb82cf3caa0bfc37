//go:build browser

package main

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestBrowserShowsTheHandoffOfAStore(t *testing.T) {
	nodes, _ := storeRing(t, 1, "a", "b")
	b := open(t, browser(t), testenv.Must(trial.LivePage(t.Context(), nodes[0])), "light", 1366)
	b.until(textOf("settings")+`.includes('replicas 1,')`, time.Minute)
	b.until(`document.getElementById('hosted').hidden && document.getElementById('totals').hidden`, time.Minute)

	c := joinHeld(t, "c", nodes[0])
	b.until(problems+`.some(text => /^Store kv has an unfinished handoff: .*c is at \d+%.*it waits for c/.test(text))`, time.Minute)
	key := ""
	for key = "k"; nodes[0].Owners(key, 1)[0] != "c"; key += "k" {
	}
	evaluate[bool](b, `(document.getElementById('key').value = '`+key+`', document.getElementById('key').dispatchEvent(new Event('input')))`)
	b.until(`/The store kv keeps it on [ab], and is moving it to c\./.test(`+textOf("owners")+`)`, time.Minute)
	b.readable("store-handoff")

	c.holding.Store(false)
	b.until(problems+`.every(text => !text.includes('Store kv'))`, time.Minute)
	b.until(textOf("owners")+`.includes('The store kv keeps it on c.')`, time.Minute)
	b.quiet()
}
