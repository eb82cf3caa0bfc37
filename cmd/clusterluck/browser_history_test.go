//go:build browser && unix

package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

const (
	// pageVisits exceeds the six connections that a browser opens to one server. The pages that it
	// keeps for its Back button must not hold them.
	pageVisits = 8

	// stallLimit is less than the minute after which the browser frees those connections.
	stallLimit = 30 * time.Second
)

// directAndProxied runs test with the URL of a server, and with that of an nginx in front of it.
func directAndProxied(t *testing.T, server string, test func(t *testing.T, base string)) {
	t.Run("direct", func(t *testing.T) { test(t, server) })
	t.Run("nginx", func(t *testing.T) { test(t, startNginx(t, "location / { proxy_pass "+server+"; }")) })
}

// navigate runs a script that leaves the page, and waits until the next page meets a condition.
func (b *tab) navigate(script, condition string) {
	b.Helper()
	began := time.Now()
	left := evaluate[string](b, `setTimeout(() => { `+script+` }), location.href`)
	arrived := fmt.Sprintf(`location.href !== %q && document.readyState === 'complete' && !!(%s)`, left, condition)
	testenv.Await(b.T, stallLimit, condition+" after "+script, func() bool {
		ok, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](arrived)) // fails between two pages
		return err == nil && ok
	})
	if took := time.Since(began); took > stallLimit { // an evaluation can block
		b.Fatalf("%s stalled for %v", script, took)
	}
}

func TestBrowserRoomsPageBackAndForth(t *testing.T) {
	server := startExample(t, buildExample(t, "rooms"), t.TempDir(), true).url.String()
	var lines []string
	post := func(t *testing.T) (shown string) {
		line := fmt.Sprint(len(lines), strings.Repeat(" word", 380))
		reply, err := http.Post(server+"/rooms/general/lines", "text/plain", strings.NewReader(line))
		if err != nil || reply.StatusCode != http.StatusOK {
			t.Fatalf("post: %v, %v", reply, err)
		}
		reply.Body.Close()
		lines = append(lines, line)
		return fmt.Sprintf(`%s.at(-1)?.startsWith('%d ')`, roomLines, len(lines)-1)
	}
	for range 8 * pageVisits { // more pages than visits
		post(t)
	}

	directAndProxied(t, server, func(t *testing.T, base string) {
		b := open(t, browser(t), base+"/rooms/general/", "light", 800)
		b.until(post(t), stallLimit)
		wantAllLines := func() {
			t.Helper()
			got := evaluate[[]string](b, roomLines)
			if want := lines[slices.Index(lines, got[0]):]; !slices.Equal(got, want) {
				t.Fatalf("the page shows %.3q, want %.3q", got, want)
			}
		}
		for range pageVisits {
			b.navigate(`window.kept = true; document.querySelector('#earlier').click()`, post(t))
			wantAllLines()
		}

		kept := 0
		for range pageVisits {
			b.navigate(`history.back()`, post(t))
			b.until(post(t), stallLimit) // a second stream would repeat this line
			wantAllLines()
			kept += evaluate[int](b, `window.kept ? 1 : 0`)
		}
		if kept == 0 {
			t.Error("the browser has reloaded every page, so none has resumed its stream")
		}

		evaluate[bool](b, `document.querySelector('input').value = 'bye', document.querySelector('button').click(), true`)
		b.until(roomLines+`.at(-1) === 'bye'`, stallLimit)
		lines = append(lines, "bye")
	})
}

func TestBrowserSubscriptionsGoBackAndForth(t *testing.T) {
	server := startExample(t, buildExample(t, "subscriptions"), t.TempDir(), true).url.String()
	checkBackAndForth(t, server, "/", `document.querySelector('table')`)
}

func TestBrowserLivePageGoesBackAndForth(t *testing.T) {
	n := startServe(t, "--id", "a", "--port", "0", "--http", "127.0.0.1:0", "--cookie-file", cookieFile(t), "--http-token-file", tokenFile(t))
	server, _, _ := strings.Cut(n.page, "/ui")
	const polls = `performance.getEntriesByType('resource').some(r => r.name.includes('/api/') && r.responseStatus === 200)`
	checkBackAndForth(t, server, "/ui?token="+pageToken, polls)
}

// checkBackAndForth visits a page repeatedly, and goes all the way back. Each visit must meet the condition.
func checkBackAndForth(t *testing.T, server, path, condition string) {
	directAndProxied(t, server, func(t *testing.T, base string) {
		b := open(t, browser(t), base+path, "light", 800)
		b.until(condition, stallLimit)
		for i := range pageVisits {
			// After a return to the page, only new requests count.
			b.navigate(fmt.Sprintf(`performance.clearResourceTimings(); location.search = 'visit=%d'`, i), condition)
		}
		for range pageVisits {
			b.navigate(`history.back()`, condition)
		}
	})
}
