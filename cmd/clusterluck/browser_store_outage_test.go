//go:build browser

package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// pageCommands is an expression for the commands that the list of problems offers.
const pageCommands = `[...document.querySelectorAll('#problems code')].map(code => code.innerText)`

func TestBrowserKeepsAStoreWhoseNodesAreAllDown(t *testing.T) {
	nodes, _ := storeRing(t, 3, "a", "b", "c")
	web := joinWithoutStore(t, "web", nodes[0])
	r := &zonedPage{tab: storePage(t, web)}
	r.until(tableRow("stores", "kv")+`.startsWith('kv | healthy | 3')`, time.Minute)

	for _, n := range nodes {
		kill(t, n, web)
	}
	r.until(tableRow("stores", "kv")+` === 'kv | unavailable |  | unknown | a (down), b (down), c (down)'`, time.Minute)
	r.until(textOf("settings")+`.includes('replicas unknown,')`, time.Minute)
	list := strings.Join(evaluate[[]string](r.tab, problems), "\n")
	if !strings.Contains(list, "start a, b and c on their data") || strings.Contains(list, "plan remove") {
		t.Errorf("the page must advise only a start, but has:\n%s", list)
	}

	r.preview("remove", "a b c", "", "")
	r.until(textOf("warning")+`.includes('may hold its only data')`, time.Minute)
	r.readable("store-unavailable")
	r.quiet()
}

func TestBrowserShowsNoWrongSizeOfAStore(t *testing.T) {
	nodes, _ := storeRing(t, 3, "a", "b", "c", "d", "e")
	b := storePage(t, nodes[0])
	row := tableRow("stores", "kv")
	b.until(row+`.startsWith('kv | healthy | 3 | about 20 keys')`, 2*time.Minute)

	for _, copies := range []string{"5", "3"} {
		script(t, nodes[0], cli.ExitOK, "call kv copies "+copies)
		for deadline := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
			text := evaluate[string](b, row)
			if !strings.Contains(text, "| about 20 keys") && !strings.Contains(text, "| unknown |") || time.Now().After(deadline) {
				t.Fatalf("got the row %q during the handoff to %s copies", text, copies)
			}
			if strings.HasPrefix(text, "kv | healthy | "+copies+" | about 20 keys") {
				break
			}
		}
	}

	kill(t, nodes[4], nodes[0])
	b.until(row+`.startsWith('kv | degraded | 3 | unknown |')`, time.Minute)
	b.quiet()
}

// shellWords returns the arguments that bash passes to a command of the page.
func shellWords(t *testing.T, command string) []string {
	t.Helper()
	out, err := exec.Command("bash", "-c", `clusterluck() { printf '%s\0' "$@"; }; `+command).CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v: %s", command, err, out)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestBrowserCommandsPassThroughAShell(t *testing.T) {
	down := []string{`-d\x,y`, `o'k "q"`, "tab\t\u202e  $(id)"}
	const drained, kind = `it's, then  \n;`, `k'\`
	nodes, _ := storeRing(t, 3, slices.Concat([]string{"a", drained}, down)...)
	defer testenv.RegisterStats(nodes[0], func() membership.EntityStats { return membership.EntityStats{Kind: kind, Paused: true, Parked: 1} })()
	defer testenv.RegisterStats(nodes[1], func() membership.EntityStats { return membership.EntityStats{Kind: kind, Draining: true} })()
	b := storePage(t, nodes[0])
	for _, n := range nodes[2:] {
		kill(t, n, nodes[0])
	}
	b.until(pageCommands+`.some(text => text.includes('accept-loss')) && `+problems+`.some(text => text.startsWith('3 members are down'))`, time.Minute)
	b.until(problems+`.some(text => text.includes(' is drained'))`, time.Minute)

	_, port, _ := strings.Cut(nodes[0].Addr(), ":")
	var got []string
	for _, command := range evaluate[[]string](b, pageCommands) {
		got = append(got, fmt.Sprintf("%q", shellWords(t, command)))
	}
	for _, words := range [][]string{
		{"why", "--", down[0]}, append([]string{"plan", "remove", "--"}, down...), {"commit"}, {"store", "accept-loss", "kv"},
		{"drain", "--undo", drained}, {"entity", "resume", kind}, {"entity", "queue", kind},
	} {
		if want := fmt.Sprintf("%q", append([]string{"-p", port}, words...)); !slices.Contains(got, want) {
			t.Errorf("got the commands\n%s\nwant %s", strings.Join(got, "\n"), want)
		}
	}

	// Each command of the list is set apart, so the shell has seen all of them.
	if n := strings.Count(evaluate[string](b, textOf("problems")), "clusterluck "); n != len(got) {
		t.Errorf("the list names %d commands, but offers %d", n, len(got))
	}
	if text := evaluate[string](b, "document.body.textContent"); strings.Contains(text, `-d\\x`) {
		t.Error("the page doubles the backslash of an ID")
	}
	b.quiet()
}

func TestBrowserOffersACreationThatOneNodeCanServe(t *testing.T) {
	a := node(t, "a")
	startStores(t, a)
	b := storePage(t, a)
	b.until(problems+`.some(text => text.includes('add 2 nodes, or use --copies 1'))`, time.Minute)

	commands := evaluate[[]string](b, pageCommands)
	if len(commands) != 1 {
		t.Fatalf("got the commands %q, want one", commands)
	}
	wantSays(t, cli.ExitOK, append(shellWords(t, commands[0]), "-a", cookie))
	b.until(tableRow("stores", "kv")+`.startsWith('kv | healthy | 1')`, time.Minute)
	b.quiet()
}

func TestBrowserShowsARemovedNodeWithoutKeys(t *testing.T) {
	const family = "\U0001f468\u200d\U0001f469\u200d\U0001f467"
	id := "a-long-name-of-a-node-" + family + "\U0001f600\U0001f600\U0001f600x"
	nodes, _ := storeRing(t, 3, "a", "b", "c", id)
	b := storePage(t, nodes[3])
	b.until(`[...document.querySelectorAll('#shares div')].some(bar => bar.dataset.label.startsWith('\u2026\u{1f468}'))`, time.Minute)

	script(t, nodes[3], cli.ExitOK, "leave")
	b.until(`/removed \| 0.00 %/.test([...document.querySelector('#members tbody tr').cells].map(td => td.textContent).join(' | '))`, time.Minute)
	b.until(tableRow("stores", "kv")+`.includes('| unknown |')`, time.Minute)
	b.quiet()
}
