package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// hostileText would forge a line and clear the screen if it were printed raw.
const hostileText = "x\nclusterluck: forged\x1b[2J"

// wantNoForgery runs a command whose output includes hostileText.
func wantNoForgery(t *testing.T, n *membership.Cluster, code int, args ...string) string {
	t.Helper()
	stdout, stderr, got := command(t, "", append(to(n), args...)...)
	text := stdout + stderr
	if got != code || !strings.Contains(text, "forged") || strings.Contains(text, "\nclusterluck: forged") || strings.Contains(text, "\x1b") {
		t.Errorf("%q exits %d, want %d, and prints %q", args, got, code, text)
	}
	return stdout
}

func TestEntityCommandsCoverTheCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		hosts, a := hostCounters(t, nodes[1:]...), nodes[0] // a is no host
		for updated := a.Updated(); !a.Members()[1].Hosts("counter") || !a.Members()[2].Hosts("counter"); updated = a.Updated() {
			<-updated
		}
		script(t, a, cli.ExitOK, "wait --settled", "the entities have settled")
		addToCounters(t, hosts[0], 0, 1) // activates those that have moved
		script(t, a, cli.ExitOK, "entity kinds", "counter b memory", "counter c memory", "counter (total) 200 0 0")
		script(t, a, cli.ExitOK, "entity call counter 7 add 299\nentity get counter 7\nentity keys counter --largest 1", "300 {", `"state": 300`, "BYTES KEY 3 7")
		script(t, a, cli.ExitOK, "entity top --limit 1\nservers b", "busiest 1 counter", "$counter/*")
		script(t, a, cli.ExitOK, "owners 7", "see --kind")
		for i := range 10 {
			key := fmt.Sprint(i)
			var got struct{ Host string }
			if err := json.Unmarshal([]byte(wantSays(t, cli.ExitOK, append(to(nodes[1]), "entity", "get", "counter", key))), &got); err != nil {
				t.Fatal(err)
			}
			wantSays(t, cli.ExitOK, append(to(a), "owners", "--kind", "counter", key, "-o", "ndjson"), `"owners":["`+got.Host+`"]`)
		}

		wantSays(t, cli.ExitOK, append(to(a), "entity", "call", "counter", hostileText+"\xff", "add", "70000"))
		wantNoForgery(t, a, cli.ExitOK, "entity", "top")
		wantNoForgery(t, a, cli.ExitFailed, "entity", "keys", "counter") // a key has a line break
		wantNoForgery(t, a, cli.ExitFailed, "entity", "keys", "counter", "--largest", "1")
		if out := wantSays(t, cli.ExitOK, append(to(a), "entity", "keys", "counter", "-0")); !strings.Contains(out, hostileText+"\xff\x00") {
			t.Errorf("keys -0 prints %q", out)
		}
		wantNoForgery(t, a, cli.ExitNotFound, "entity", "get", "counter", hostileText)
		export := wantNoForgery(t, a, cli.ExitOK, "entity", "export", "counter")
		if strings.Count(export, "\n") != counters+1 || !strings.Contains(export, `{"key":"7","state":300`) || strings.Count(export, "key_base64") != 1 {
			t.Errorf("the export is %s", export)
		}
		var keys []struct{ Key string }
		if err := json.Unmarshal([]byte(wantSays(t, cli.ExitOK, append(to(a), "entity", "keys", "counter", "-o", "json"))), &keys); err != nil || len(keys) != counters+1 {
			t.Errorf("keys prints %d keys, %v", len(keys), err)
		}

		script(t, a, cli.ExitFailed, "entity get cart 1", "no host is ready")
		for _, line := range []string{"entity export cart", "entity top cart", "entity queue cart", "entity call counter 1 subtract", "owners --kind cart 1"} {
			script(t, a, cli.ExitNotFound, line)
		}
		for _, line := range []string{"entity", "entity top --limit 0", "entity get a/b 1", "entity call counter 1 add true", "owners --kind counter --copies 2 1"} {
			script(t, a, cli.ExitUsage, line)
		}

		script(t, a, cli.ExitOK, "entity call counter 7 add -- -299")
		addToCounters(t, hosts[0], 0, 1) // so that b has recent calls
		kill(t, nodes[2], nodes[0])
		kill(t, nodes[2], nodes[1])
		if out := wantSays(t, cli.ExitDegraded, append(to(a), "entity", "kinds"), "incomplete: c: it is down"); strings.Contains(out, "total") {
			t.Errorf("kinds prints a total without c:\n%s", out)
		}
		script(t, a, cli.ExitDegraded, "entity top", "busiest 1", "host c is down")
	})
}

func TestObserverSeesCountsButNoKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		hostCounters(t, nodes...)
		file := filepath.Join(t.TempDir(), "observer")
		wantSays(t, cli.ExitOK, append(to(nodes[0]), "cookie", "derive", "--role", "observer", "--file", file))
		observe := func(line string) []string {
			return append([]string{"-H", nodes[0].Addr(), "--cookie-file", file, "--color", "never"}, strings.Fields(line)...)
		}
		for _, line := range []string{"entity kinds", "check", "wait --settled", "owners --kind counter 1"} {
			wantSays(t, cli.ExitOK, observe(line))
		}
		for _, line := range []string{
			"top", "get counter 1", "call counter 1 add 1", "keys counter", "export counter", "queue counter", "retry counter 1", "drop counter 1",
			"set counter 1 1", "delete counter 1", "import counter " + saveFile(t, `{"key":"new","state":1}`), "retry counter --all", "drop counter --to 1",
			"purge counter", "export --all",
		} {
			if out := wantSays(t, cli.ExitRefused, observe("entity "+line), "read-only"); out != "" {
				t.Errorf("entity %s prints %q", line, out)
			}
		}
	})
}

func TestFailingMessageIsListedAndDropped(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := node(t, "a")
		send, fail := entity.Method[int, int]{Kind: "mail", Name: "send"}, entity.Method[int, int]{Kind: "mail", Name: "fail"}
		attempts := make(chan bool, 100)
		_, err := entity.Start(t.Context(), a, entity.Kind[int]{Name: "mail", Handlers: []entity.Handler[int]{
			entity.Handle(send, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
				fail.Send(tx, hostileText, n)
				return 0, nil
			}),
			entity.Handle(fail, func(context.Context, *entity.Tx[int], int) (int, error) {
				attempts <- true
				return 0, errors.New(hostileText)
			}),
		}})
		if err != nil {
			t.Fatal(err)
		}
		script(t, a, cli.ExitOK, "entity call mail k send 42")
		<-attempts
		<-attempts // by now the first failure is recorded
		id := strings.Fields(strings.Split(wantNoForgery(t, a, cli.ExitOK, "entity", "queue", "mail"), "\n")[1])[0]
		script(t, a, cli.ExitOK, "entity queue mail -o ndjson", `"method":"fail","request":42`, `"error":"x\n`)
		script(t, a, cli.ExitOK, "entity queue mail\nentity retry mail --all\nentity drop mail --to k", "x clusterluck: forged", "retried 1 row", "dropped 0 messages")
		script(t, a, cli.ExitOK, "entity retry mail "+id+"\nentity drop mail "+id+"\nentity queue mail", "is due now", "was dropped", "no late alarms")
		script(t, a, cli.ExitNotFound, "entity drop mail "+id)
		wantNoForgery(t, a, cli.ExitFailed, "entity", "call", "mail", "k", "fail", "1")
	})
}

func TestCheckAndWaitTellWhetherANodeCanRestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		hostCounters(t, nodes[:2]...)
		a := nodes[0]
		script(t, a, cli.ExitOK, "wait --restart c\ncheck --restart c", "c can restart now")
		script(t, a, cli.ExitDegraded, "check --restart b", "of kind counter in memory: run clusterluck drain b")
		script(t, a, cli.ExitOK, "drain b\nwait --restart b\ncheck --restart b", "b is drained: to undo that, run clusterluck drain --undo b b can restart now")
		script(t, a, cli.ExitDegraded, "check --restart a -o ndjson", `"safe":false,"risks":["a is the only host of kind counter`)
		script(t, a, cli.ExitNotFound, "check --restart d")
		script(t, a, cli.ExitNotFound, "wait --restart d")

		testenv.RegisterStats(nodes[2], func() membership.EntityStats {
			return membership.EntityStats{Kind: "cart", Settling: true, Waiting: 3, Slowest: 4 * time.Second}
		})

		const handoff, slow = "a handoff of kind cart is unfinished on c", "cart: 3 calls waiting, and the slowest took 4s"
		script(t, a, cli.ExitOK, "check", handoff)
		script(t, a, cli.ExitDegraded, "check --restart b", handoff)
		wantTimeout(t, append(to(a), "wait", "--settled"), handoff)
		script(t, a, cli.ExitOK, "servers c", "$cart/* 3", slow)
		script(t, a, cli.ExitOK, "top c --interval 100ms", "$cart/* 3", slow)
	})
}

func TestErrorsOfHandlersAreNotRawOrBlamedOnTheCookie(t *testing.T) {
	a := node(t, "a")
	_, err := genserver.Start(a.Kernel(), "s", func(_ context.Context, s *genserver.Server) error {
		for event, err := range map[string]error{
			"text": errors.New(hostileText), "code": genserver.NewError(hostileText, "failed"),
			"deny": fmt.Errorf("%w: %s", transport.ErrDenied, hostileText),
		} {
			genserver.Handle(s, event, func(context.Context, genserver.From, any) (any, error) { return nil, err })
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for event, code := range map[string]int{"text": cli.ExitFailed, "code": cli.ExitFailed, "deny": cli.ExitRefused} {
		wantNoForgery(t, a, code, "call", "s", event)
	}
}

func TestOwnersCanBeBalancedOverZones(t *testing.T) {
	a := node(t, "a")
	for i := range 5 {
		if err := a.Insert(t.Context(), membership.Node{ID: fmt.Sprint("n", i), Addr: a.Addr(), Zone: []string{"", "west"}[min(i/2, 1)]}); err != nil {
			t.Fatal(err)
		}
	}
	key := "k"
	for slices.Equal(a.Owners(key, 4), a.BalancedOwners(key, 4)) {
		key += "k"
	}
	want, _ := json.Marshal(a.BalancedOwners(key, 4))
	wantSays(t, cli.ExitOK, append(to(a), "owners", "--balanced", "--copies", "4", key, "-o", "ndjson"), string(want))

	h, err := clusterhttp.New(a, clusterhttp.Config{Token: "a-token-of-sufficient-length"})
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{"true": string(want), "maybe": "want true or false"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/api/v1/owners?n=4&key="+key+"&balanced="+value, nil)
		r.Header.Set("Authorization", "Bearer a-token-of-sufficient-length")
		if h.ServeHTTP(w, r); !strings.Contains(w.Body.String(), want) {
			t.Errorf("balanced=%s: got %s, want %s", value, w.Body, want)
		}
	}
}

func TestRestartIsUnsafeAtTheMinimumOfMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Network: loopback, Cookie: cookie, Profile: membership.Local, MinMembers: 2})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = a.Close() })
		nodes := []*membership.Cluster{a, node(t, "b", a.Addr())}
		converge(t, nodes, 2)
		const risk = "without b, fewer than the minimum of 2 members would be live"
		script(t, nodes[1], cli.ExitDegraded, "check --restart b", risk)
		wantTimeout(t, append(to(a), "wait", "--restart", "b"), risk)
		converge(t, append(nodes, node(t, "c", a.Addr())), 3)
		script(t, a, cli.ExitOK, "wait --restart b\ncheck --restart b")
	})
}
