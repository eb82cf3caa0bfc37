//go:build browser

package main

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// problems lists the texts of the problems, without the flags with which their commands select the node.
const problems = `[...document.querySelectorAll('#problems li')].map(li => li.firstChild.textContent.replace(/(?<=clusterluck)( -H \S+)? -p \d+/g, ''))`

// tableRow returns an expression for the text of the row that has the given key.
func tableRow(table, key string) string {
	return fmt.Sprintf(`[...[...document.querySelectorAll('#%s tr')].find(tr => tr.key === %q)?.cells ?? []]`, table, key) +
		`.map(td => td.textContent).join(' | ').replaceAll('\u00a0', ' ')`
}

// pods starts n nodes with the names of Kubernetes pods on an in-memory network, and returns
// them with the URL of the first one's page.
func pods(t *testing.T, n int) (nodes []*membership.Cluster, nw *transporttest.Network, page string) {
	t.Helper()
	return podsWithProfile(t, n, membership.LAN)
}

func podsWithProfile(t *testing.T, n int, profile membership.Profile) (nodes []*membership.Cluster, nw *transporttest.Network, page string) {
	t.Helper()
	nw = transporttest.New(1)
	t.Cleanup(func() {
		var closing sync.WaitGroup // each node waits for its frozen peers
		for _, c := range nodes {
			closing.Go(func() { _ = c.Close() })
		}
		closing.Wait()
		nw.Close()
	})
	for i := range n {
		id := fmt.Sprintf("checkout-service-production-7d9f8c6b5d-%05x", uint32(i)*2654435761>>12)
		host := fmt.Sprintf("10.244.%d.%d", i%7, 10+i)
		config := membership.Config{
			ID: id, Addr: host + ":7022", Network: nw.Host(host), Cookie: cookie, Zone: fmt.Sprintf("eu-central-1%c", 'a'+i%3),
			Profile: profile,
		}
		if i > 0 {
			config.Join = []string{nodes[0].Addr()}
		}
		c, err := membership.Start(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, c)
	}
	for _, c := range nodes {
		if err := c.WaitConverged(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	page, err := trial.LivePage(t.Context(), nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	return nodes, nw, page
}

// readable checks that no text is cut off or faint, and keeps a screenshot.
func (b *tab) readable(name string) {
	b.Helper()
	if wide, faint := evaluate[[]string](b, tooWide), evaluate[[]string](b, contrasts); len(wide)+len(faint) > 0 {
		b.Errorf("%s: cut off %q, too faint %q", name, wide, faint)
	}
	b.picture(name + ".png")
}

// At any size, the members that are down must be visible without scrolling.
func TestBrowserShowsProblemsFirst(t *testing.T) {
	// At the pace of LAN, 200 nodes in one process can saturate two cores, and then keep suspecting each other.
	for n, profile := range map[int]membership.Profile{5: membership.LAN, 200: membership.WAN} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			nodes, nw, page := podsWithProfile(t, n, profile)
			testenv.RegisterStats(nodes[0], cartStats)
			down, stopped := nodes[n-2:], nodes[n-3]
			if err := stopped.Close(); err != nil {
				t.Fatal(err)
			}
			for _, c := range down {
				host, _, _ := strings.Cut(c.Addr(), ":")
				nw.Freeze(host)
			}
			chromium := browser(t)
			for width, scheme := range map[int64]string{390: "light", 1366: "light", 1920: "dark"} {
				b := open(t, chromium, page, scheme, width)
				// On a busy machine other members are suspected at times, so wait for each condition.
				b.until(problems+`.length > 0 && `+column("members", 2)+`.slice(0, 4).join() === 'down,down,stopped,alive'`, 50*time.Second)
				b.until(fmt.Sprintf(`[/^2 members are down/, %q, %q].every(want => %s[0].match(want))`, down[0].ID(), down[1].ID(), problems), 30*time.Second)
				b.until(fmt.Sprintf(`document.querySelector('h1').textContent.startsWith('3 of %d nodes are unavailable')`, n), 30*time.Second)
				last := map[bool]string{true: "#problems", false: "#members tr.stopped"}[width < 1000]
				b.until(`document.querySelector('`+last+`')?.getBoundingClientRect().bottom < innerHeight`, 30*time.Second)
				if !evaluate[bool](b, `document.querySelector('#members').offsetWidth > 0.9 * innerWidth`) {
					t.Errorf("at %d px, the table does not use the width", width)
				}
				if !evaluate[bool](b, drawn) {
					t.Error("the bars do not match the members")
				}
				b.until(`document.querySelectorAll('#shares .down').length === 2`, 30*time.Second)
				b.readable(fmt.Sprintf("pods-%d-%d", n, width))
				if width == 1366 {
					checkFilter(b, n, nodes[1].ID())
				}
				b.quiet()
				if err := chromedp.Cancel(b.ctx); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// checkFilter expands and filters the table of n members, two of which are down.
func checkFilter(b *tab, n int, id string) {
	b.Helper()
	ids := column("members", 1)
	b.until(fmt.Sprintf(`%s.length === %d`, ids, min(n, 12)), 20*time.Second)
	evaluate[bool](b, `document.querySelector('#members + .more button').click(), true`)
	b.until(fmt.Sprintf(`%s.length === %d`, ids, n), 20*time.Second)

	evaluate[bool](b, `document.querySelector('#filter').focus(), true`)
	b.press("Checkout down")
	b.until(column("members", 2)+`.join() === 'down,down'`, 20*time.Second)
	b.readable(fmt.Sprintf("pods-%d-filtered", n))
	if err := chromedp.Do(b.ctx, chromedp.Reload()); err != nil {
		b.Fatal(err)
	}
	b.until(column("members", 2)+`.join() === 'down,down'`, 20*time.Second)

	evaluate[bool](b, `[...document.querySelectorAll('#shares div')].find(bar => bar.key === '`+id+`').click(), true`)
	b.until(ids+`.join() === '`+id+`' && `+problems+`[0].startsWith('2 members are down')`, 20*time.Second)
}

func TestBrowserShowsLoadBacklogAndHandoffs(t *testing.T) {
	nodes, _, page := pods(t, 1)
	chromium := browser(t)
	const hidden = `['hosted', 'wrong', 'linked', 'opened', 'own-servers'].every(id => !document.getElementById(id).checkVisibility())`
	row := func(kind string) string { return tableRow("entities", kind) }
	for _, width := range []int64{1366, 800, 390} {
		b := open(t, chromium, page, "light", width)
		b.until(`document.querySelector('#shares div') && `+hidden, 10*time.Second)
		var lost atomic.Uint64
		start := time.Now()
		cancelCart := testenv.RegisterStats(nodes[0], cartStats)
		cancelOrder := testenv.RegisterStats(nodes[0], func() membership.EntityStats {
			calls := time.Since(start) / (4 * time.Millisecond)
			return membership.EntityStats{
				Kind: "order<b>", Active: 1204, Dormant: 88000, Calls: uint64(calls), Busy: calls * 3 * time.Millisecond, Slowest: 4 * time.Second,
				Waiting: 137, Messages: 12, OldestMessage: 6 * time.Minute, LateAlarms: 1, OldestAlarm: 2 * time.Second,
				Settling: true, Moving: 120, MovedOut: 4500, Discarded: lost.Load(),
			}
		})

		b.until(`/^order<b> \| 1,204 active, 88,000 dormant \| 2[3-6]\d calls.s, mean 3 ms, slowest 4 s \| /.test(`+row("order<b>")+`)`, 30*time.Second)
		b.until(row("order<b>")+`.endsWith('| 137 calls waiting, 12 messages (6 min), 1 late alarm (2 s) | in progress, 120 moving, 4,500 out | none')`, time.Second)
		b.until(row("cart")+` === 'cart | 1 active, 2 dormant | 0 calls/s | none | 3 moving, 4 in, 5 out | 6 merged, 7 discarded, 8 expired, 9 conflicts, 10 refused'`, time.Second)
		lost.Store(3)
		for _, want := range []string{
			"lost 3 states in the last minute", "137 calls waiting",
			"12 undelivered messages, the oldest for 6 min; 1 late alarm, by up to 2 s: see clusterluck entity queue 'order<b>'",
		} {
			b.until(fmt.Sprintf(`%s.some(p => p.startsWith('Kind order<b>') && p.endsWith(%q))`, problems, want), 10*time.Second)
		}
		b.readable(fmt.Sprint("entities-", width))
		cancelCart()
		cancelOrder()
		b.until(hidden, 10*time.Second)
		b.quiet()
	}
}

func TestBrowserShowsAFailingStore(t *testing.T) {
	nodes, _, page := pods(t, 1)
	b := open(t, browser(t), page, "light", 800)
	defer testenv.RegisterStats(nodes[0], func() membership.EntityStats {
		return membership.EntityStats{
			Kind: "cart", Store: true, StoreFault: "disk <b>full", Withdrawn: true, BacklogUnknown: true, StoreClockOffset: -45 * time.Second,
		}
	})()
	b.until(problems+`.map(p => p.replace(/ on [^:]*/, '')).join() === "Kind cart: cannot use the store: disk <b>full; `+
		`other hosts have taken the keys,Kind cart: the store's clock is up to 45 s behind"`, 30*time.Second)
	b.until(`document.getElementById('entities').textContent.includes('queue\u00a0unknown')`, 10*time.Second)
	b.quiet()
}

// A member that is down is red, and one that is suspected is amber.
func TestBrowserColors(t *testing.T) {
	nodes, _ := startRing(t)
	b := open(t, browser(t), nodes[0].page, "light", 1366)
	b.until(agreed, 10*time.Second)
	nodes[1].kill()
	const bar = `getComputedStyle([...document.querySelectorAll('#shares div')].find(bar => bar.key === 'fra-1')).backgroundImage`
	b.until(bar+`.includes('rgb(196, 22, 28)') && document.querySelector('#links .down') && document.querySelector('#events .down')`, 20*time.Second)
	// Suspicion is too brief to catch, so alter the replies.
	evaluate[bool](b, `{ const real = fetch;
window.fetch = async (...a) => new Response((await (await real(...a)).text()).replace('"status":"down"', '"status":"suspect"')); true }`)
	b.until(bar+`.includes('rgb(240, 162, 2)') && `+problems+`[0].startsWith('1 member is not responding')`, 20*time.Second)
	b.readable("suspect")
}
