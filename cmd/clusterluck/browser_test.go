//go:build browser

// The tests of this file open the live page in a browser. They need chromium or
// google-chrome on PATH:
//
//	go test -timeout 30m -tags browser -run Browser .
//
// BROWSER_SCREENSHOTS names a directory in which to save screenshots.
package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// browser starts a browser with a temporary profile and no background networking.
// Ringbench has a copy, because sharing it would add chromedp to the root module.
func browser(t *testing.T) context.Context {
	t.Helper()
	var path string
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			path = found
			break
		}
	}
	if path == "" {
		t.Fatal("no chromium on PATH: install it, or leave out the build tag browser")
	}
	profile, err := os.MkdirTemp("", "clusterluck-browser-")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stopAllocator := chromedp.NewExecAllocator(context.Background(),
		chromedp.ExecPath(path), chromedp.Headless, chromedp.NoSandbox, chromedp.DisableGPU, chromedp.NoFirstRun,
		chromedp.UserDataDir(profile), chromedp.Flag("disable-quic", true), chromedp.Flag("disable-background-networking", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-sync", true), chromedp.Flag("hide-scrollbars", true),
	)
	ctx, stop := chromedp.NewContext(ctx)
	t.Cleanup(func() {
		stop()
		stopAllocator()
		_ = os.RemoveAll(profile) // the browser's child processes may still be writing to it
	})
	if err := chromedp.Do(ctx); err != nil {
		t.Fatal(err)
	}
	return ctx
}

// A tab shows the page of one node, and records its errors and its requests to other origins.
type tab struct {
	*testing.T
	ctx       context.Context
	mu        sync.Mutex
	elsewhere []string
	errors    []string
}

// open opens a page in a new tab, with the given color scheme and viewport width.
func open(t *testing.T, browser context.Context, page, scheme string, width int64) *tab {
	t.Helper()
	ctx, stop := chromedp.NewContext(browser)
	t.Cleanup(stop)
	if err := chromedp.Do(ctx); err != nil { // the tab lives as long as this context
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	t.Cleanup(cancel)
	b := &tab{T: t, ctx: ctx}
	mount, _, _ := strings.Cut(page, "?")
	if err := chromedp.Listen(ctx, func(ev any) { b.see(ev, strings.TrimSuffix(mount, "ui")) }); err != nil {
		t.Fatal(err)
	}
	media := chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	})
	if err := chromedp.Do(ctx, media, chromedp.EmulateViewport(width, 900), chromedp.Navigate(page)); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *tab) see(ev any, origin string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch ev := ev.(type) {
	case *network.EventRequestWillBeSent:
		if u := ev.Request.URL; !strings.HasPrefix(u, origin) {
			b.elsewhere = append(b.elsewhere, u)
		}
	case *runtime.EventConsoleAPICalled:
		b.errors = append(b.errors, fmt.Sprintf("console: %s", ev.Type))
	case *runtime.EventExceptionThrown:
		b.errors = append(b.errors, "exception: "+ev.ExceptionDetails.Text)
	case *log.EventEntryAdded:
		b.errors = append(b.errors, "log: "+ev.Entry.Text)
	}
}

// quiet asserts that the page made no request to another origin, and had no error.
func (b *tab) quiet() {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.elsewhere) > 0 || len(b.errors) > 0 {
		b.Errorf("requests elsewhere %q, errors %q", b.elsewhere, b.errors)
	}
}

func evaluate[T any](b *tab, script string) T {
	b.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	if err != nil {
		b.Fatalf("%v in %.80s", err, script)
	}
	return v
}

// until waits until an expression is true, and returns how long that took.
func (b *tab) until(condition string, most time.Duration) time.Duration {
	b.Helper()
	start := time.Now()
	ok := evaluate[bool](b, fmt.Sprintf(`new Promise(done => {
		const end = Date.now() + %d;
		const look = () => (%s) ? done(true) : Date.now() > end ? done(false) : setTimeout(look, 10);
		look();
	})`, most.Milliseconds(), condition))
	if !ok {
		b.Fatalf("not after %v: %s; the page says %q", most, condition, evaluate[string](b, `document.querySelector('h1').textContent`))
	}
	return time.Since(start)
}

// picture saves a screenshot of the whole page, if BROWSER_SCREENSHOTS is set.
func (b *tab) picture(name string) {
	b.Helper()
	b.save(name, chromedp.FullScreenshot(100))
}

// save takes a screenshot and saves it, if BROWSER_SCREENSHOTS is set.
func (b *tab) save(name string, screenshot chromedp.Action[[]byte]) {
	b.Helper()
	dir := os.Getenv("BROWSER_SCREENSHOTS")
	if dir == "" {
		return
	}
	png, err := chromedp.Run(b.ctx, screenshot)
	if err != nil {
		b.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), png, 0o600); err != nil {
		b.Fatal(err)
	}
}

func (b *tab) press(keys string) {
	b.Helper()
	if err := chromedp.Do(b.ctx, chromedp.KeyEvent(keys)); err != nil {
		b.Fatal(err)
	}
}

const evil = "<img src=http://127.0.0.1:9/x onerror=alert(1)>\u202e\"'"

// startRing starts three node processes. The last one's ID attempts HTML injection.
// The tests open the page of the first.
func startRing(t *testing.T, flags ...string) (nodes []*process, cookie string) {
	cookie = cookieFile(t)
	for _, id := range []string{"ams-1", "fra-1", evil} {
		// A test may kill the node, and start it again on the same ports.
		port, web := fmt.Sprint(proc.ReservePort(t)), fmt.Sprint("127.0.0.1:", proc.ReservePort(t))
		args := []string{"--id", id, "--port", port, "--http", web, "--cookie-file", cookie}
		if len(nodes) > 0 {
			args = append(args, "--meet", nodes[0].addr)
		}
		nodes = append(nodes, startServe(t, append(args, flags...)...))
	}
	return nodes, cookie
}

// column returns an expression for the texts in the nth column of a table.
func column(table string, n int) string {
	return fmt.Sprintf(`[...document.querySelectorAll('#%s td:nth-child(%d)')].map(td => td.textContent)`, table, n)
}

const expandEvents = `document.querySelector('#events + .more button').click(), true`

const agreed = `document.querySelector('h1').textContent === 'All 3 nodes agree.' && document.querySelectorAll('#shares div').length === 3`

// drawn reports whether the height of every bar is in proportion to its member's share.
const drawn = `fetch('api/v1/state').then(r => r.json()).then(({ members }) => {
  const bars = [...document.querySelectorAll('#shares div')], most = Math.max(...members.map(m => m.share));
  return bars.length === members.length && members.every(m => {
    const bar = bars.find(b => b.key === m.id);
    return bar.getBoundingClientRect().width > 0 && Math.abs(parseFloat(bar.style.getPropertyValue('--height')) - 100 * m.share / most) < 0.01;
  });
})`

// contrasts lists the texts whose contrast with the page is below the WCAG 2 minimum of
// 4.5. It converts each CSS color to RGB by drawing it on a canvas.
const contrasts = `(() => {
  const pen = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
  const lum = color => {
    pen.fillStyle = color; pen.fillRect(0, 0, 1, 1);
    const f = [...pen.getImageData(0, 0, 1, 1).data].slice(0, 3).map(v => { v /= 255; return v <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4; });
    return 0.2126 * f[0] + 0.7152 * f[1] + 0.0722 * f[2];
  };
  const ground = lum(getComputedStyle(document.body).backgroundColor);
  return [...document.querySelectorAll('h1,h2,p,li,figcaption,th,td,code,label,button,input,select')].filter(e => {
    const ink = lum(getComputedStyle(e).color);
    return (Math.max(ink, ground) + 0.05) / (Math.min(ink, ground) + 0.05) < 4.5;
  }).map(e => e.tagName + ' ' + e.textContent.slice(0, 30));
})()`

// tooWide lists the elements that extend beyond the window or cut off their text.
const tooWide = `[...document.querySelectorAll('body *')]
  .filter(e => !e.closest('thead') && (e.getBoundingClientRect().right > innerWidth + 0.5 ||
    e.matches('section, td, button') && e.scrollWidth > e.clientWidth + 1))
  .map(e => e.tagName + ' ' + e.textContent.trim().slice(0, 30)).slice(0, 8)`

// The page must be readable on a phone and on a wide screen, in the light and the dark scheme.
// It must show the whole ring, and send requests only to its node.
func TestBrowserPage(t *testing.T) {
	nodes, _ := startRing(t)
	ctx := browser(t)
	for _, scheme := range []string{"light", "dark"} {
		for _, width := range []int64{320, 390, 1366} {
			t.Run(fmt.Sprintf("%s/%d", scheme, width), func(t *testing.T) {
				b := open(t, ctx, nodes[0].page, scheme, width)
				b.until(agreed, 10*time.Second)
				if rows := evaluate[int](b, `document.querySelectorAll('#members tbody tr').length`); rows != 3 {
					t.Errorf("%d rows for 3 members", rows)
				}
				if !evaluate[bool](b, drawn) {
					t.Error("the bars do not match the shares")
				}
				if wide := evaluate[[]string](b, tooWide); len(wide) > 0 || evaluate[int](b, `document.documentElement.scrollWidth`) > int(width) {
					t.Errorf("wider than the window: %q", wide)
				}
				if faint := evaluate[[]string](b, contrasts); len(faint) > 0 {
					t.Errorf("too faint to read: %q", faint)
				}
				if evaluate[bool](b, `document.body.textContent.includes('\u202e')`) {
					t.Error("a node ID changes the text direction")
				}
				if n := evaluate[int](b, `document.querySelectorAll('img, iframe, object, body script').length`); n > 0 {
					t.Errorf("a node ID injected %d elements", n)
				}
				b.picture(fmt.Sprintf("%s-%d.png", scheme, width))
				b.quiet()
			})
		}
	}
}

// Every control must be usable with the keyboard.
func TestBrowserKeyboard(t *testing.T) {
	nodes, _ := startRing(t)
	b := open(t, browser(t), nodes[0].page, "light", 1366)
	b.until(agreed, 10*time.Second)
	reach := func(element string) {
		t.Helper()
		for range 40 {
			if b.press("\t"); evaluate[bool](b, `document.activeElement.matches('`+element+`')`) {
				return
			}
		}
		t.Fatalf("the Tab key never focuses %s", element)
	}
	reach("#key")
	b.press("user:42")
	b.until(`/^In the ring, user:42 belongs to .*; next in its preference list: /.test(document.querySelector('#owners').textContent)`, 30*time.Second)
	reach("#filter")
	b.press("FRA\r")
	b.until(`document.querySelectorAll('#shares [data-faded]').length === 2 && `+column("members", 1)+`.join() === 'fra-1'`, 30*time.Second)
	b.press("\b\b\b")
	reach("#who")
	b.press("ams-1\r")
	b.until(`document.querySelectorAll('#flows tbody tr').length === 2`, 30*time.Second)
	moved := `document.querySelector('#moved').textContent.split(' %')[0]`
	if share := `document.querySelector('#members tr:nth-child(2) td:nth-child(3)').textContent.split(' %')[0]`; !evaluate[bool](b, moved+" === "+share) {
		t.Errorf("without a node that owns %s, %s of the keys move", evaluate[string](b, share), evaluate[string](b, moved))
	}
	b.picture("asked.png")
	b.quiet()
}

// The page must show that a node died, and must recover without a
// reload when its own node restarts.
func TestBrowserSeesNodesDieAndReturn(t *testing.T) {
	nodes, cookie := startRing(t)
	b := open(t, browser(t), nodes[0].page, "light", 1366)
	b.until(agreed, 10*time.Second)
	start := time.Now()
	nodes[1].kill()
	b.until(`document.querySelector('h1').textContent.startsWith('fra-1 is down')`, 30*time.Second)
	t.Logf("a killed node shows after %v", time.Since(start))
	b.until(`document.querySelectorAll('#shares .down').length === 1`, 30*time.Second)
	b.picture("down.png")
	b.quiet()

	first := nodes[0]
	first.kill()
	b.until(`document.querySelector('h1').textContent.startsWith('No response from this node')`, 30*time.Second)
	_, port, _ := strings.Cut(first.addr, ":")
	http := strings.TrimSuffix(strings.TrimPrefix(first.page, "http://"), "/ui")
	startServe(t, "--id", "ams-1", "--port", port, "--http", http, "--cookie-file", cookie, "--meet", nodes[2].addr)
	b.until(`document.querySelector('h1').textContent.startsWith('fra-1 is ') && !document.body.matches('.stale')`, 10*time.Second)
	evaluate[bool](b, expandEvents)
	told := column("events", 2) + `.filter(id => id === 'fra-1').length`
	b.until(`(window.before = `+told+`) >= 0`, 30*time.Second)
	startServe(t, "--id", "fra-1", "--port", "0", "--http", "off", "--cookie-file", cookie, "--meet", nodes[2].addr)
	b.until(agreed, 10*time.Second)
	b.until(told+` > window.before`, 30*time.Second) // other events may have arrived since
}

// While a node is down, its proxy answers with an error. When the node returns, the page
// must not repeat the events that it already shows.
func TestBrowserBehindAProxy(t *testing.T) {
	nodes, cookie := startRing(t, "--http-token-file", tokenFile(t))
	to, err := url.Parse(strings.Split(nodes[0].page, "/ui")[0])
	if err != nil {
		t.Fatal(err)
	}
	var away atomic.Bool
	refused := make(chan struct{}, 1) // a poll
	node := httputil.NewSingleHostReverseProxy(to)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if away.Load() {
			w.WriteHeader(http.StatusBadGateway)
			if r.URL.Path == "/api/v1/state" {
				select {
				case refused <- struct{}{}:
				default:
				}
			}
			return
		}
		node.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	defer proxy.CloseClientConnections()
	b := open(t, browser(t), proxy.URL+"/ui?token="+pageToken, "light", 1366)
	b.until(agreed, 10*time.Second)
	evaluate[bool](b, expandEvents)
	const entered = `[...document.querySelectorAll('#events tr')].filter(tr => tr.textContent.includes('fra-1 entered the ring')).length`
	b.until(entered+` === 1`, 30*time.Second)
	if !evaluate[bool](b, `document.querySelector('#events td').textContent.includes(new Date().getFullYear())`) {
		t.Errorf("an event has no date: %s", evaluate[string](b, `document.querySelector('#events td').textContent`))
	}
	away.Store(true)
	proxy.CloseClientConnections()
	<-refused
	b.until(`document.body.matches('.stale')`, 10*time.Second)
	away.Store(false)
	if _, stderr, code := command(t, "", append(nodes[0].at(cookie), "insert", "new", "127.0.0.1", "1")...); code != 0 {
		t.Fatal(stderr)
	}
	b.until(`document.querySelector('#events').textContent.includes('new entered the ring')`, 10*time.Second)
	if n := evaluate[int](b, entered); n != 1 {
		t.Errorf("an event is shown %d times", n)
	}
}
