//go:build browser

package main

// These tests compare the answers of the live page with those of the commands, on six members in three zones.

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// A zonedPage is six processes, and the page of the first.
type zonedPage struct {
	*tab
	nodes  map[string]*process
	cookie string
	args   []string // of the first process
}

func startZonedRing(t *testing.T) *zonedPage {
	r := &zonedPage{nodes: make(map[string]*process), cookie: cookieFile(t)}
	for i, id := range []string{"a", "b", "c", "d", "e", "ab"} {
		args := []string{"--id", id, "--zone", fmt.Sprint("z", i%3), "--cookie-file", r.cookie, "--data-dir", t.TempDir()}
		if i == 0 {
			args = append(args, "--port", fmt.Sprint(proc.ReservePort(t)), "--http", fmt.Sprint("127.0.0.1:", proc.ReservePort(t)))
			args = append(args, "--replicas", "2", "--default-weight", "6")
			r.args = args
		} else {
			args = append(args, "--port", "0", "--http", "off", "--meet", r.nodes["a"].addr)
		}
		r.nodes[id] = startServe(t, args...)
	}

	r.tab = open(t, browser(t), r.nodes["a"].page, "light", 1280)
	if err := chromedp.Do(r.ctx, chromedp.EmulateViewport(1280, 800)); err != nil {
		t.Fatal(err)
	}
	r.until(textOf("sentence")+` === 'All 6 nodes agree.'`, time.Minute)
	return r
}

func textOf(id string) string { return `document.getElementById('` + id + `').textContent` }

// run runs a command on the first node.
func (r *zonedPage) run(args ...string) (stdout, stderr string, code int) {
	return command(r.T, "", slices.Concat(r.nodes["a"].at(r.cookie), args)...)
}

// fill sets a field, as typing would.
func (r *zonedPage) fill(id, value string) {
	evaluate[bool](r.tab, fmt.Sprintf(`(field => {
		field.value = %q;
		['input', 'change'].forEach(type => field.dispatchEvent(new Event(type, { bubbles: true })));
		return true;
	})(document.getElementById(%q))`, value, id))
}

// preview submits the form, and returns the summary once it has arrived.
func (r *zonedPage) preview(what, who, weight, zone string) string {
	r.Helper()
	for id, value := range map[string]string{"what": what, "who": who, "weight": weight, "zone": zone} {
		r.fill(id, value)
	}
	evaluate[bool](r.tab, `document.getElementById('plan').requestSubmit(), true`)
	r.until(`/^(Error: |[0-9.]+ %)/.test(`+textOf("moved")+`)`, 30*time.Second)
	return evaluate[string](r.tab, textOf("moved"))
}

// pagePercent formats a share as the page does.
func pagePercent(share float64) string {
	if share < 0.01 {
		return fmt.Sprintf("%.2f %%", 100*share)
	}
	return fmt.Sprintf("%.1f %%", 100*share)
}

func TestBrowserAnswersAsTheCommandsDo(t *testing.T) {
	r := startZonedRing(t)
	r.until(textOf("settings")+` === 'layout v1, replicas 2, default weight 6'`, 30*time.Second)
	r.nodes["e"].kill()
	r.until(problems+`[0]?.includes('clusterluck why e, and restart e. If it will not return, run clusterluck plan remove e')`, time.Minute)

	for key := range 12 {
		var want []struct{ Owners []string }
		stdout, _, _ := r.run("owners", fmt.Sprint(key), "-o", "json")
		if err := json.Unmarshal([]byte(stdout), &want); err != nil || len(want[0].Owners) != 2 {
			t.Fatalf("owners printed %s: %v", stdout, err)
		}
		names := strings.Fields(strings.ReplaceAll(strings.Join(want[0].Owners, " "), "e", "e_(down)"))
		text := fmt.Sprintf("In the ring, %d belongs to %s; next in its preference list: %s.", key, names[0], names[1])
		r.fill("key", fmt.Sprint(key))
		r.until(fmt.Sprintf("%s === %q", textOf("owners"), strings.ReplaceAll(text, "_", " ")), 30*time.Second)
	}

	long := strings.Repeat("x", 300)
	for _, tt := range []struct{ what, who, weight, zone, command string }{
		{"update", "b", "0", "", "update b 0"},
		{"remove", "d,e,ab", "0", "", "remove d e ab"},
		{"remove", "d,e,ab,", "", "", "remove d e ab"},
		{"remove", "d e", "", "", "remove d e"},
		{"remove", "d,e,d", "", "", "remove d e d"},
		{"remove", "nobody", "", "", "remove nobody"},
		{"insert", "g,h", "", "z1", "insert g g:1 h h:1 --zone z1"},
		{"insert", "g ", "", "z1 ", "insert g g:1 --zone z1"},
		{"insert", "g", "9", "", "insert g g:1 --weight 9"},
		{"insert", "b", "", "", "insert b b:1"},
		{"insert", long, "", "", "insert " + long + " g:1"},
		{"update", "b", "", "", "update b"},
		{"update", "b", "9", "", "update b 9"},
		{"rezone", "b", "", "z9", "update b --zone z9"},
	} {
		got := r.preview(tt.what, tt.who, tt.weight, tt.zone)
		stdout, stderr, code := r.run(strings.Fields("plan " + tt.command + " -o json")...)
		if isError := evaluate[bool](r.tab, `document.querySelector('#moved.error') !== null`); isError != (code != cli.ExitOK) {
			t.Errorf("%+v: the page says %q, and the command exits %d: %s", tt, got, code, stderr)
			continue
		}
		if code != cli.ExitOK {
			// The command rejects a weight as a fault of its usage, in the terms of its arguments.
			if cause := strings.TrimPrefix(got, "Error: "); tt.what != "update" && !strings.Contains(stderr, cause) {
				t.Errorf("%+v: the page says %q, and the command %q", tt, got, stderr)
			}
			continue
		}

		var want struct {
			Moved    float64
			Replicas struct{ Changed float64 }
		}
		if err := json.Unmarshal([]byte(stdout), &want); err != nil {
			t.Fatal(err)
		}
		replicas := evaluate[string](r.tab, textOf("replicated"))
		if !strings.HasPrefix(got, pagePercent(want.Moved)) || !strings.Contains(replicas, pagePercent(want.Replicas.Changed)) {
			t.Errorf("%+v: the page says %q and %q, and the command %+v", tt, got, replicas, want)
		}
	}
	if got := r.preview("insert", " ", "", ""); !strings.HasPrefix(got, "Error: missing ID") {
		t.Errorf("for a blank ID, the page says %q", got)
	}

	// The warning comes first, and is in view.
	evaluate[bool](r.tab, `scrollTo(0, 0), true`)
	r.preview("remove", "d,e,ab", "", "")
	r.until(`(([warning, moved]) => warning.height > 0 && warning.top >= 0 && warning.bottom <= moved.top && moved.bottom <= innerHeight)(
		['warning', 'moved'].map(id => document.getElementById(id).getBoundingClientRect()))`, 30*time.Second)
	r.picture("six-members.png")

	// The ID a is a part of another ID.
	evaluate[bool](r.tab, `[...document.querySelectorAll('#shares div')].find(bar => bar.key === 'a').click(), true`)
	r.until(column("members", 1)+`.join() === 'a'`, 30*time.Second)
}

func TestBrowserKeepsNoOutdatedAnswer(t *testing.T) {
	r := startZonedRing(t)
	noPreview := `!/%/.test(document.getElementById('preview').textContent) && document.getElementById('previewed').hidden`

	r.preview("remove", "d", "", "")
	r.fill("who", "d,e")
	r.until(noPreview, time.Second)

	r.preview("remove", "d", "", "")
	if _, stderr, code := r.run("update", "b", "9"); code != cli.ExitOK {
		t.Fatal(stderr)
	}
	r.until(noPreview+` && `+textOf("moved")+`.includes('has changed')`, 30*time.Second)

	r.preview("remove", "d", "", "")
	r.fill("key", "k")
	r.until(textOf("owners")+`.startsWith('In the ring')`, 30*time.Second)
	r.nodes["a"].kill()
	r.until(noPreview+` && document.querySelector('#owners.error')`, 30*time.Second)
	if got := r.preview("remove", "d,e,ab", "", ""); !strings.HasPrefix(got, "Error: ") {
		t.Errorf("without its node, the page says %q", got)
	}

	r.until(textOf("moved")+`.startsWith('The node does not respond')`, 30*time.Second)
	startServe(t, r.args...)
	r.until(textOf("owners")+`.startsWith('In the ring') && `+noPreview, time.Minute)
	r.until(textOf("moved")+`.startsWith('A preview computes')`, 30*time.Second)
}
