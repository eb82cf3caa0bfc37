//go:build browser

package main

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

const (
	pageToken  = "a-token+for/the-tests="
	standalone = `document.querySelector('h1').textContent === 'This node is standalone.' && document.querySelectorAll('#circle path').length === 1`
)

func tokenFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte(pageToken), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// embedded serves a lone node under a prefix, and returns the URL of the mount point.
func embedded(t *testing.T) string {
	t.Helper()
	h, err := clusterhttp.New(node(t, "ams-1"), clusterhttp.Config{Token: pageToken})
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/debug/cluster/", h)
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL + "/debug/cluster"
}

func TestBrowserLoneNodeUnderAPrefix(t *testing.T) {
	mount, ctx := embedded(t), browser(t)
	for _, width := range []int64{390, 1366} {
		b := open(t, ctx, mount+"?token="+pageToken, "light", width)
		b.until(standalone+` && !document.body.matches('.stale')`, 10*time.Second)
		if sum := evaluate[float64](b, drawn); math.Abs(sum-1) > 0.001 {
			t.Errorf("the arcs cover %v of the circle", sum)
		}
		if got := evaluate[string](b, `location.href`); got != mount+"/ui" {
			t.Errorf("the page is at %s, want %s/ui", got, mount)
		}
		b.picture(fmt.Sprintf("lone-%d.png", width))
		b.quiet()
	}
}

func TestBrowserTokenLinkFromAnotherSite(t *testing.T) {
	link := embedded(t) + "/ui?token=" + pageToken
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<!doctype html><a href="%s">the cluster</a>`, link)
	}))
	defer other.Close()
	b := open(t, browser(t), strings.Replace(other.URL, "127.0.0.1", "localhost", 1)+"/", "light", 1366)
	b.press("\t\r")
	if err := chromedp.Do(b.ctx, chromedp.WaitVisible("#circle path")); err != nil {
		t.Fatalf("the link did not open the page: %v", err)
	}
}

// A browser has six connections per host, so a page must not hold one.
func TestBrowserManyTabs(t *testing.T) {
	link, ctx := embedded(t)+"/ui?token="+pageToken, browser(t)
	for range 8 {
		open(t, ctx, link, "light", 1366).until(standalone, 10*time.Second)
	}
}

// Members have distinct colors that the legend repeats, and failures are amber or red.
func TestBrowserColors(t *testing.T) {
	nodes, _ := ring(t)
	ctx := browser(t)
	const legend = `[...document.querySelectorAll('#legend button')].map(b => getComputedStyle(b, '::before').backgroundColor)`
	const arcs = `[...document.querySelectorAll('#circle path')].map(p => getComputedStyle(p).stroke)`
	const matching = legend + `.join() === ` + arcs + `.join() && new Set(` + arcs + `).size === 3`
	open(t, ctx, nodes[0].page, "light", 1366).until(agreed+" && "+matching, 10*time.Second)
	nodes[1].kill()
	for _, width := range []int64{390, 1366} {
		b := open(t, ctx, nodes[0].page, "light", width)
		b.until(matching+` && `+arcs+`[2] === 'rgb(196, 22, 28)' && document.querySelector('#links .down')`, 10*time.Second)
		b.until(`[...document.querySelectorAll('#events td:nth-child(3)')].some(td => td.textContent === 'down')`, 5*time.Second)
		b.picture(fmt.Sprintf("down-%d.png", width))
		// Suspicion is too brief to catch, so alter the replies.
		evaluate[bool](b, `{ const real = fetch;
window.fetch = async (...a) => new Response((await (await real(...a)).text()).replace('"status":"down"', '"status":"suspect"')); true }`)
		b.until(matching+` && `+arcs+`[2] === 'rgb(240, 162, 2)'`, 5*time.Second)
		b.picture(fmt.Sprintf("suspect-%d.png", width))
		if wide, faint := evaluate[[]string](b, tooWide), evaluate[[]string](b, contrasts); len(wide)+len(faint) > 0 {
			t.Errorf("at %d px: cut off %q, too faint %q", width, wide, faint)
		}
	}
}

func TestBrowserShowsEntitiesWhileHosted(t *testing.T) {
	n, chromium := node(t, "a"), browser(t)
	page, err := livePage(t.Context(), n)
	if err != nil {
		t.Fatal(err)
	}
	const hidden = `!document.getElementById('hosted').checkVisibility()`
	for _, width := range []int64{1280, 390} {
		b := open(t, chromium, page, "light", width)
		b.until(`document.querySelector('#circle path') && `+hidden, 10*time.Second)
		cancel := n.ReportEntities(cartStats)
		b.until(`!`+hidden+` && [...document.querySelectorAll('#entities td')].map(td => td.textContent).join(' ') === 'cart 1 2 3 4 5 6 7 8 9 10'`, 10*time.Second)
		if evaluate[bool](b, `document.documentElement.scrollWidth > innerWidth`) {
			t.Errorf("the page overflows a width of %d", width)
		}
		b.picture(fmt.Sprint("entities-", width))
		cancel()
		b.until(hidden, 10*time.Second)
		b.quiet()
	}
}
