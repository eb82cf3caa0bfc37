//go:build browser

package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/preview"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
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
	b.search(key)
	b.until(`/The store kv keeps it on [ab], and is moving it to c\./.test(`+textOf("owners")+`)`, time.Minute)
	b.readable("store-handoff")

	c.holding.Store(false)
	b.until(problems+`.every(text => !text.includes('Store kv has an unfinished'))`, time.Minute)
	b.until(textOf("owners")+`.includes('The store kv keeps it on c.')`, time.Minute)
	b.quiet()
}

// search enters a key in "Find a key".
func (b *tab) search(key string) {
	evaluate[bool](b, fmt.Sprintf(`(document.getElementById('key').value = %q, document.getElementById('key').dispatchEvent(new Event('input')))`, key))
}

func storePage(t *testing.T, n *membership.Cluster) *tab {
	return open(t, browser(t), testenv.Must(trial.LivePage(t.Context(), n)), "light", 1366)
}

func TestBrowserShowsAHealthyStoreAndThenAFailingStorage(t *testing.T) {
	nodes, stores := storeRing(t, 3, "a", "b", "c")
	b := storePage(t, nodes[0])
	row := tableRow("stores", "kv")
	b.until(`/^kv \| healthy \| 3 \| about \d+ keys, \d+ bytes \| a, b, c$/.test(`+row+`) && `+problems+`.length === 0`, time.Minute)
	b.until(textOf("events")+`.includes('a replicated store was created (kv: 3 copies on a, b, c)')`, time.Minute)
	b.readable("store-healthy")

	stores[2].broken.Store(true)
	if err := stores[0].Set(t.Context(), "k", nil); err != nil {
		t.Fatal(err)
	}
	b.until(row+`.startsWith('kv | degraded') && `+tableRow("members", "c")+`.includes('storage fault')`, time.Minute)
	b.until(problems+`.some(text => /^Store kv cannot use its storage on c: .*disk full/.test(text))`, time.Minute)
	b.readable("store-failing")
	b.quiet()
}

func TestBrowserShowsStaleData(t *testing.T) {
	nodes, stores := storeRing(t, 3, "a", "b", "c")
	b := storePage(t, nodes[0])
	backup := stores[2].snapshot()
	for i := range 20 {
		if err := stores[2].Set(t.Context(), fmt.Sprint(i), []byte("newer")); err != nil {
			t.Fatal(err)
		}
	}

	// The restored node cannot erase its records, so it stays stale.
	stores[2].stop()
	restored := &testStorage{values: backup}
	restored.holding.Store(true)
	startStore(t, nodes[2], restored)
	b.until(problems+`.some(text => text.startsWith('Store kv has stale data on c'))`, time.Minute)
	b.until(tableRow("stores", "kv")+`.startsWith('kv | degraded') && `+tableRow("members", "c")+`.includes('stale data')`, time.Minute)
	b.readable("store-stale")

	restored.holding.Store(false)
	b.until(tableRow("stores", "kv")+`.startsWith('kv | healthy')`, time.Minute)
	b.quiet()
}

// Two nodes join one after the other, so that the key's replicas change while the handoff remains the only problem.
func TestBrowserSearchFollowsASlowHandoff(t *testing.T) {
	nodes, _ := storeRing(t, 3, "a", "b", "c")
	b := storePage(t, nodes[0])
	const key = "k"
	b.search(key)
	follows := func(condition func(preview.Location) bool) {
		t.Helper()
		var want preview.Location
		for end := time.Now().Add(time.Minute); !condition(want); <-time.After(100 * time.Millisecond) {
			if want = locations(t, nodes[0], key)[key]; time.Now().After(end) {
				t.Fatalf("owners still has %v", want)
			}
		}
		text := "The store kv keeps it on " + strings.Join(want.Replicas, ", ")
		if len(want.Next) > 0 {
			text += ", and is moving it to " + strings.Join(want.Next, ", ")
		}
		b.until(fmt.Sprintf(`%s.includes(%q)`, textOf("owners"), text+"."), 20*time.Second)
	}
	follows(func(l preview.Location) bool { return len(l.Replicas) == 3 })

	var held []testStore
	var ids []string
	for i := 0; len(held) < 2; i++ {
		id := fmt.Sprint("n", i)
		ring := testenv.Must(preview.Changes{Insert: hashring.NodesOf(id), DefaultWeight: membership.DefaultWeight}.Apply(nodes[0].Ring()))
		if owner, _ := ring.Owner(key); owner == id {
			held, ids = append(held, joinHeld(t, id, nodes[0])), append(ids, id)
			follows(func(l preview.Location) bool { return slices.Contains(l.Next, id) })
		}
	}
	for _, s := range held {
		s.holding.Store(false)
	}
	follows(func(l preview.Location) bool { return slices.Contains(l.Replicas, ids[1]) && len(l.Next) == 0 })
	b.until(textOf("events")+`.includes('a replicated store finished its handoff')`, time.Minute)
	b.quiet()
}

func TestBrowserMarksReplicasThatWereRemoved(t *testing.T) {
	nodes, _ := storeRing(t, 3, "a", "b", "c")
	b := storePage(t, nodes[0])
	kill(t, nodes[2], nodes[0])
	script(t, nodes[0], cli.ExitOK, "remove c")
	b.search("k")
	b.until(textOf("owners")+`.includes('c (not in the ring)') && `+tableRow("stores", "kv")+`.endsWith('a, b, c (not in the ring)')`, time.Minute)
	b.quiet()
}

func TestBrowserTellsWhenANodeThatHasLeftCanStop(t *testing.T) {
	nodes, _ := storeRing(t, 3, "a", "b", "c", "d")
	b := storePage(t, nodes[3])
	script(t, nodes[3], cli.ExitOK, "leave")
	b.until(headline+`.includes('Switch it off') && `+tableRow("stores", "kv")+`.startsWith('kv | handed off')`, time.Minute)
	b.until(problems+`.join() === 'Store kv no longer needs this node: its keys are on a, b and c'`, time.Minute)
	b.quiet()
}
