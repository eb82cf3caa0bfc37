//go:build browser

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// anyProblem returns the condition that one of the page's problems has a text.
func anyProblem(text string) string {
	return fmt.Sprintf(`%s.some(text => text.includes(%q))`, problems, text)
}

func TestBrowserGivesAnOutageOneProcedure(t *testing.T) {
	nodes, stores := storeRing(t, 3, "a", "b", "c")
	b := storePage(t, nodes[0])
	kill(t, nodes[1], nodes[0])
	kill(t, nodes[2], nodes[0])
	restartStore(t, nodes[0], stores[0], stores[0].snapshot(), false)

	b.until(anyProblem(outageAdvice)+" && "+anyProblem("If they will not return, take the steps for the store kv"), time.Minute)
	b.until(problems+`.filter(text => text.includes('plan remove')).length === 1`, time.Minute)
	const color = `getComputedStyle(document.querySelector('#stores td:nth-child(%d)')).color`
	b.until(fmt.Sprintf(color+" !== "+color, 2, 3), time.Minute)
	b.readable("store-outage")
	b.quiet()
}

func TestBrowserShowsNoReplicaOnAMemberWithoutTheStore(t *testing.T) {
	nodes, _ := storeRing(t, 3, "a", "b", "c")
	d := joinWithoutStore(t, "d", nodes[0])
	key := "k"
	for d.Owner(key) != "d" {
		key += "k"
	}

	for _, b := range []*tab{storePage(t, nodes[0]), storePage(t, d)} {
		b.until(textOf("settings")+`.includes('replicas 3,')`, time.Minute)
		b.search(key)
		b.until(`/The store kv keeps it on [abc], [abc], [abc]\./.test(`+textOf("owners")+`)`, time.Minute)
		(&zonedPage{tab: b}).preview("remove", "c", "", "")
		b.until(textOf("warning")+`.includes('Add 1 node first') && `+textOf("replicated")+`.startsWith('With 3 replicas')`, time.Minute)
		b.quiet()
	}
}

func TestBrowserWarnsOfALostMajority(t *testing.T) {
	for copies, down := range map[int][]int{1: {4}, 3: {3, 4}} {
		nodes, _ := storeRing(t, copies, "a", "b", "c", "d", "e")
		page := &zonedPage{tab: storePage(t, nodes[0])}
		var ids []string
		for _, i := range down {
			ids = append(ids, nodes[i].ID())
			kill(t, nodes[i], nodes[0])
		}
		page.until(tableRow("stores", "kv")+`.startsWith('kv | no quorum')`, time.Minute)
		page.preview("remove", strings.Join(ids, " "), "", "")
		page.until(fmt.Sprintf(`%s.includes(%q)`, textOf("warning"), noMajority), time.Minute)
	}
}

func TestBrowserFollowsARepair(t *testing.T) {
	nodes, stores := storeRing(t, 3, "a", "b", "c")
	b := storePage(t, nodes[1])
	b.until(tableRow("stores", "kv")+`.includes('about 20 keys')`, time.Minute)
	damaged := restartStore(t, nodes[1], stores[1], stores[1].damaged(), true)
	b.until(anyProblem("is repairing damage on b")+" && "+anyProblem("copied them again"), time.Minute)
	b.until(tableRow("members", "b")+`.includes('repairing') && !`+anyProblem("removed"), time.Minute)
	b.readable("store-repair")

	damaged.holding.Store(false)
	b.until(textOf("events")+`.includes('found damage on this node') && `+textOf("events")+`.includes('repaired its damage')`, time.Minute)
	restartStore(t, nodes[1], damaged, damaged.snapshot(), false)
	b.until(tableRow("stores", "kv")+`.startsWith('kv | healthy') && `+anyProblem("the repair has ended, and nothing was lost"), time.Minute)
	b.quiet()
}

func TestBrowserKeepsTheSizeOfAStoreWithEmptyNodes(t *testing.T) {
	nodes, stores := storeRing(t, 3, "a", "b", "c")
	b := storePage(t, nodes[0])
	row := tableRow("stores", "kv")
	b.until(row+`.includes('about 20 keys')`, time.Minute)

	for i := 1; i < len(nodes); i++ {
		restartStore(t, nodes[i], stores[i], make(map[string][]byte), true)
	}
	b.until(anyProblem("without the data that b and c had"), time.Minute)
	if got := evaluate[string](b, row); !strings.Contains(got, "about 20 keys") {
		t.Errorf("got the row %q", got)
	}
	b.quiet()
}
