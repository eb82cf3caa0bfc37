//go:build browser

package main

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestBrowserAdvisesOnMembersThatAreDown(t *testing.T) {
	r := startZonedRing(t)
	r.nodes["c"].kill()
	r.until(problems+`[0]?.startsWith('1 member is down')`, time.Minute)

	// The members b and c are in different zones, so they share keys.
	const onlyDown = "would keep only replicas that are down"
	for who, want := range map[string]bool{"b": true, "c": false} {
		r.preview("remove", who, "", "")
		stdout, _, _ := r.run("plan", "remove", who)
		if page := evaluate[string](r.tab, textOf("warning")); strings.Contains(page, onlyDown) != want || strings.Contains(stdout, onlyDown) != want {
			t.Errorf("without %s, the page warns %q, and the command prints:\n%s", who, page, stdout)
		}
	}

	r.nodes["e"].kill()
	r.until(problems+`[0]?.startsWith('2 members are down')`, time.Minute)
	_, port, _ := net.SplitHostPort(r.nodes["a"].addr)
	start := "clusterluck -p " + port
	commands := evaluate[[]string](r.tab, `[...document.querySelectorAll('#problems li:first-child code')].map(code => code.textContent)`)
	if want := []string{start + " why c", start + " plan remove c e", start + " commit"}; !slices.Equal(commands, want) {
		t.Fatalf("got the commands %q, want %q", commands, want)
	}
	r.readable("two-down")
	if _, stderr, code := command(t, "", append(strings.Fields(commands[1])[1:], "--cookie-file", r.cookie)...); code != cli.ExitOK {
		t.Errorf("%s: %s", commands[1], stderr)
	}
}

func TestBrowserWarnsOfARemovalThatAStoreCannotFollow(t *testing.T) {
	nodes, _ := storeRing(t, 3, "a", "b", "c", "d")
	r := &zonedPage{tab: open(t, browser(t), testenv.Must(trial.LivePage(t.Context(), nodes[0])), "light", 1366)}
	r.until(textOf("settings")+`.includes('replicas 3,')`, time.Minute)

	const stuck = "its handoff could not finish. Add 1 node first."
	for who, want := range map[string]bool{"d": false, "c d": true} {
		r.preview("remove", who, "", "")
		stdout := wantSays(t, cli.ExitOK, slices.Concat(to(nodes[0]), strings.Fields("plan remove "+who)))
		if page := evaluate[string](r.tab, textOf("warning")); strings.Contains(page, stuck) != want || strings.Contains(stdout, stuck) != want {
			t.Errorf("without %s, the page warns %q, and the command prints:\n%s", who, page, stdout)
		}
	}

	// Without two members the store would have no quorum, and its own line would have the procedure.
	script(t, nodes[3], cli.ExitOK, "leave")
	nodes[2].Close()
	r.until(problems+`.some(text => text.includes('If it will not return, add 1 node for the replicated store, run '))`, time.Minute)
}

func TestBrowserExplainsUnusualInput(t *testing.T) {
	r := startZonedRing(t)
	for _, tt := range []struct{ what, who, want string }{
		{"insert", "b", "the ring already has b."},
		{"remove", "", "Error: missing ID"},
		{"update", " ", "Error: missing ID"},
	} {
		if got := r.preview(tt.what, tt.who, "2", ""); !strings.Contains(got, tt.want) {
			t.Errorf("%s %q: the page says %q, want %q", tt.what, tt.who, got, tt.want)
		}
	}

	r.fill("key", "cart ")
	r.until(`document.getElementById('owners').innerText.startsWith('In the ring, "cart " belongs')`, 30*time.Second)

	r.preview("remove", "b", "", "")
	for table, want := range map[string]string{"flows": "first owner", "replicas": "a replica"} {
		r.until(fmt.Sprintf(`(c => c.offsetHeight > 0 && c.textContent.endsWith(%q))(document.getElementById(%q).caption)`, want, table), 30*time.Second)
	}
	r.readable("captions")
}

func TestBrowserTellsAWrongTokenFromNone(t *testing.T) {
	mount, ctx := embedded(t), browser(t)
	for query, want := range map[string]string{"": "a token is required", "?token=another-token-of-some-length": "the token is wrong"} {
		b := open(t, ctx, mount+"/ui"+query, "light", 1366)
		if got := evaluate[string](b, `document.body.textContent`); !strings.HasPrefix(got, want) {
			t.Errorf("with the query %q, the page says %q, want %q", query, got, want)
		}
	}
}
