//go:build browser

package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

func TestBrowserShowsPoolsAndTheirFaults(t *testing.T) {
	const mail = `<i>mail & "post"`
	nodes := formRing(t, "web", "images-1", "images-2", "mail-1", "mail-2")
	web := nodes[0]
	servePool(t, "images", nodes[1:3]...)
	servePool(t, mail, nodes[3:]...)
	b := open(t, browser(t), testenv.Must(trial.LivePage(t.Context(), web)), "light", 1366)
	row := func(pool string) string {
		return fmt.Sprintf(`([...document.querySelectorAll('#pools tbody tr')].find(tr => tr.key === %q)?.innerText ?? '')`, pool)
	}
	b.until(`/2\sserving\s+images-1\s[\d.]+\s%, images-2\s[\d.]+\s%/.test(`+row("images")+`) && `+row(mail)+`.includes('mail-2')`, time.Minute)

	served, _ := callPool(web, mail, "user:42")
	b.activate("#key")
	b.press("user:42")
	b.until(fmt.Sprintf(`document.querySelector('#owners').textContent.includes(%q)`, "In the pool "+mail+", it belongs to "+served), time.Minute)
	b.readable("pools")

	script(t, web, cli.ExitOK, "drain mail-1")
	_, _ = callPool(web, "images", "bad")
	_, _ = callPool(web, "retired", "key")
	for _, text := range []string{"mail-1 is drained", "Server images on images-", "Pool retired has no live member"} {
		b.until(fmt.Sprintf(problems+`.some(text => text.startsWith(%q))`, text), time.Minute)
	}
	b.until(`/1\sserving, 1\swith\sa\sdead/.test(`+row("images")+`) && /1\sdrained/.test(`+row(mail)+`)`, time.Minute)
	if evaluate[bool](b, `document.querySelector('main i') !== null`) {
		t.Error("the name of a pool has injected an element")
	}
	b.readable("pool-faults")
	b.quiet()
}

func TestBrowserShowsAnOverloadedServer(t *testing.T) {
	nodes := formRing(t, "web", "a", "b")
	serveSlowPool(t, nodes[1:]...)
	b := open(t, browser(t), testenv.Must(trial.LivePage(t.Context(), nodes[0])), "light", 1366)

	owner := overloadOwner(nodes[0])
	b.until(fmt.Sprintf(problems+`.some(text => text.startsWith(%q))`, "Server thumbnails on "+owner+" is overloaded"), time.Minute)
	b.until(fmt.Sprintf(`document.querySelector('h1').textContent.includes(%q)`, "The server thumbnails is overloaded on "+owner), time.Minute)
	b.until(column("members", 2)+`.includes('alive, overloaded')`, time.Minute)
	b.readable("overload")
	b.quiet()
}

// The manual shows this cluster. scripts/pictures.sh takes the screenshot from here.
func TestBrowserShowsHealthyPools(t *testing.T) {
	// With the default name, the manual's picture would say "in ring ring".
	web := node(t, "web")
	if err := web.Join(t.Context(), "shop"); err != nil {
		t.Fatal(err)
	}
	nodes := []*membership.Cluster{web, node(t, "a", web.Addr()), node(t, "b", web.Addr()), node(t, "c", web.Addr())}
	converge(t, nodes, len(nodes))
	servePool(t, "images", nodes[1], nodes[2])
	servePool(t, "mail", nodes[2], nodes[3])

	const width = 900 // about that of a rendered Markdown page
	b := open(t, browser(t), testenv.Must(trial.LivePage(t.Context(), nodes[0])), "light", width)
	b.until(`document.querySelector('h1').textContent === 'All 4 nodes agree.'`, time.Minute)
	b.until(column("members", 7)+`.join(';') === 'images;images, mail;mail;'`, time.Minute)
	b.activate("#key")
	b.press("user:42")
	b.until(`document.querySelector('#owners').textContent.includes('In the pool mail')`, time.Minute)
	if found := evaluate[[]string](b, problems); len(found) > 0 {
		t.Errorf("a healthy cluster has the problems %q", found)
	}
	b.readable("healthy-pools")
	b.quiet()

	// The manual has space only for the top of the page, down to the members.
	evaluate[bool](b, `document.activeElement.blur(), true`)
	height := evaluate[int64](b, `Math.floor(document.querySelector('#history').getBoundingClientRect().top)`)
	if err := chromedp.Do(b.ctx, chromedp.EmulateViewport(width, height, chromedp.EmulateScale(2))); err != nil {
		t.Fatal(err)
	}
	b.save("live-page.png", chromedp.CaptureScreenshot())
}
