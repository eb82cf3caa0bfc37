package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// formRing starts nodes, and waits until they have converged on one ring.
func formRing(t *testing.T, ids ...string) (nodes []*membership.Cluster) {
	t.Helper()
	for _, id := range ids {
		var join []string
		if len(nodes) > 0 {
			join = []string{nodes[0].Addr()}
		}
		nodes = append(nodes, node(t, id, join...))
	}
	converge(t, nodes, len(ids))
	return nodes
}

// converge waits until nodes agree on a ring of n members.
func converge(t *testing.T, nodes []*membership.Cluster, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, c := range nodes {
		for e := range c.EventsSince(ctx, 0) {
			if len(c.Members()) == n && (e.Kind == membership.Entered || e.Kind == membership.Exited) {
				break
			}
		}
		if err := c.WaitConverged(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

// kill crashes victim, and waits until witness declares it down.
func kill(t *testing.T, victim, witness *membership.Cluster) {
	t.Helper()
	victim.Kernel().Abort()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for e := range witness.EventsSince(ctx, 0) {
		if e.Kind == membership.Down && e.Node == victim.ID() {
			return
		}
	}
	t.Fatalf("%s does not notice that %s is dead", witness.ID(), victim.ID())
}

// wantSays runs a command, and checks its exit code and that stdout or stderr contains
// each text. It returns stdout.
func wantSays(t *testing.T, code int, args []string, says ...string) string {
	t.Helper()
	stdout, stderr, got := command(t, "", args...)
	for _, text := range says {
		if !strings.Contains(stdout+stderr, text) {
			t.Errorf("the output of %v lacks %q:\n%s%s", args[6:], text, stdout, stderr)
		}
	}
	if got != code {
		t.Errorf("%v exits %d, want %d:\n%s%s", args[6:], got, code, stdout, stderr)
	}
	return stdout
}

func TestStatusAndCheckReportDownMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		a := to(nodes[0])
		wantSays(t, cli.ExitOK, append(a, "status"), `ring "ring": all 3 members agree`, "this node")
		wantSays(t, cli.ExitOK, append(a, "check"), "3 of 3 members responded, and they agree")
		kill(t, nodes[2], nodes[0])
		wantSays(t, cli.ExitOK, append(a, "status"), "2 of 3 members are up, and they agree; down: c")
		wantSays(t, cli.ExitDegraded, append(a, "check"), "no response: c", "c did not respond: connection refused")
		wantSays(t, cli.ExitUnreachable, append(a, "servers", "c"), "c is down: connection refused; see clusterluck why c")
		wantSays(t, cli.ExitOK, append(a, "status", "--color", "always"), "c     \x1b[31mdown\x1b[0m        3")
		wantSays(t, cli.ExitDegraded, append(a, "check", "--color", "always"), "c     \x1b[31mno response\x1b[0m        -")

		var s struct {
			Members []struct {
				State  membership.Status
				Owns   float64
				Silent time.Time `json:"silent_since"`
			}
		}
		if err := json.Unmarshal([]byte(wantSays(t, cli.ExitOK, append(a, "status", "-o", "json"))), &s); err != nil {
			t.Fatal(err)
		}
		sum := 0.0
		for _, m := range s.Members {
			sum += m.Owns
		}
		if len(s.Members) != 3 || sum < 0.999 || sum > 1.001 || s.Members[2].State != membership.StatusDown || s.Members[2].Silent.IsZero() {
			t.Errorf("status is %+v", s)
		}
	})
}

// A keyOwners is an element of the JSON output of owners.
type keyOwners struct {
	Key    string   `json:"key"`
	Hash   string   `json:"hash"`
	Point  string   `json:"point"`
	Owners []string `json:"owners"`
}

// The command computes owners locally, and must get the same result as the node.
func TestOwnersMatchTheNode(t *testing.T) {
	nodes := formRing(t, "a", "b", "c")
	keys := []string{"", "user:1", "user:2", "\x1b[31m", "d", "e", "f"}
	out, stderr, code := command(t, strings.Join(keys[1:], "\n"), append(to(nodes[0]), "owners", keys[0], "--file", "-", "--copies", "2", "-o", "ndjson")...)
	if code != cli.ExitOK {
		t.Fatalf("exits %d: %s", code, stderr)
	}
	places := json.NewDecoder(strings.NewReader(out))
	for _, key := range keys {
		var p keyOwners
		if err := places.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if got, want := strings.Join(p.Owners, " "), strings.Join(nodes[1].Owners(key, 2), " "); p.Key != key || got != want {
			t.Errorf("key %q belongs to %s, but the command reports that %q belongs to %s", key, want, p.Key, got)
		}
		owner := ""
		for point := range nodes[0].Ring().All() {
			if point.Label == p.Point {
				owner = point.Node
			}
		}
		if owner != p.Owners[0] {
			t.Errorf("key %q hits point %s of %q, but belongs to %s", key, p.Point, owner, p.Owners[0])
		}
	}
	wantSays(t, cli.ExitUsage, append(to(nodes[0]), "owners"), "specify either keys")
	wantSays(t, cli.ExitNotFound, append(to(nodes[0]), "owners", "--file", "no-such-file"), "no-such-file")
}

func TestWhyExplainsRemoval(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		if err := nodes[1].Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		converge(t, nodes[:2], 2)
		a := to(nodes[0])
		wantSays(t, cli.ExitOK, append(a, "why", "c"), "c is not in the ring", "b removed c", "c is no longer in the ring: removed by b")
		wantSays(t, cli.ExitOK, append(a, "why", "b"), "b is in the ring and is up, according to a", "b joined the ring by meeting another node")
		converge(t, nodes[2:], 1)
		wantSays(t, cli.ExitOK, append(to(nodes[2]), "status"), "c is standalone: b removed it from the ring")
		fresh := to(node(t, "new"))
		wantSays(t, cli.ExitOK, append(fresh, "status"), "new is standalone: it has not joined a cluster since it started")
		wantSays(t, cli.ExitOK, append(fresh, "check"), "new is standalone: see clusterluck status for the reason")
		wantSays(t, cli.ExitOK, append(fresh, "join", "shop"), "true")
		wantSays(t, cli.ExitOK, append(fresh, "status"), `new is standalone in ring "shop": it has not joined a cluster`)
		wantSays(t, cli.ExitNotFound, append(a, "why", "nobody"), `a has no record of node "nobody"`)
		wantSays(t, cli.ExitOK, append(a, "events"), "c is no longer in the ring: removed by b")
		out := wantSays(t, cli.ExitOK, append(a, "events", "-o", "ndjson"))
		for line := range strings.Lines(out) {
			var e clusterhttp.Event
			if err := json.Unmarshal([]byte(line), &e); err != nil || e.Seq == 0 || e.Meaning == "" {
				t.Errorf("%s is read as %+v, error %v", line, e, err)
			}
		}
	})
}

// When the reader of the output exits, as head does, the command must exit without waiting
// for another event.
func TestEventsExitsWhenOutputCloses(t *testing.T) {
	a := node(t, "a")
	if err := a.Insert(t.Context(), membership.Node{ID: "b", Addr: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	var said strings.Builder
	e := &app.Env{Stdin: r, Stdout: w, Stderr: &said, Now: time.Now, Args: append(to(a), "events", "-f"), Getenv: func(string) string { return "" }}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ended := make(chan int)
	go func() { ended <- execute(ctx, e) }()
	if line, err := bufio.NewReader(r).ReadString('\n'); err != nil {
		t.Fatalf("%q, %v", line, err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if code := <-ended; code != cli.ExitOK {
		t.Errorf("exits %d and prints %s", code, &said)
	}
}

// A person is an input stream that claims to be a terminal.
type person struct{ io.Reader }

func (person) IsTerminal() bool { return true }

func TestPlanTakesEffectOnCommit(t *testing.T) {
	nodes := formRing(t, "a", "b", "c")
	a := to(nodes[0])
	testenv.NewHome(t).Use(t)
	at := func(code int, stdin io.Reader, says string, args ...string) {
		t.Helper()
		var out strings.Builder
		e := &app.Env{Stdin: stdin, Stdout: &out, Stderr: &out, Now: time.Now, Args: append(a, args...), Getenv: func(string) string { return "" }}
		if got := execute(t.Context(), e); got != code || !strings.Contains(out.String(), says) {
			t.Errorf("%v exits %d and prints\n%s\nwant %d and %q", args, got, &out, code, says)
		}
	}
	nobody := strings.NewReader("")
	at(cli.ExitNotFound, nobody, "no plan", "commit", "--yes")
	at(cli.ExitOK, nobody, "Nothing has changed yet", "plan", "remove", "c")
	at(cli.ExitUsage, nobody, "add --yes", "commit")
	at(cli.ExitFailed, person{strings.NewReader("n\n")}, "nothing was changed", "commit")
	if len(nodes[0].Members()) != 3 {
		t.Fatal("the ring changed without confirmation")
	}
	at(cli.ExitOK, person{strings.NewReader("y\n")}, "done: remove c", "commit")
	if _, ok := nodes[0].Member("c"); ok {
		t.Error("c is there after the commit")
	}
	at(cli.ExitNotFound, nobody, "no plan", "commit", "--yes")

	at(cli.ExitFailed, person{strings.NewReader("\n")}, "and reassign their keys? [y/N]", "remove", "b", "127.0.0.1", "1")
	if _, ok := nodes[0].Member("b"); !ok {
		t.Error("b was removed without confirmation")
	}
	at(cli.ExitOK, nobody, "FROM", "plan", "update", "b", "9")
	if err := nodes[0].Insert(t.Context(), membership.Node{ID: "x", Addr: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	at(cli.ExitFailed, nobody, "has changed since the plan was made", "commit", "--yes")
	at(cli.ExitNotFound, nobody, `no member "nobody"`, "plan", "remove", "nobody")
	at(cli.ExitNotFound, nobody, `no member "nobody"`, "plan", "update", "nobody", "9")
	at(cli.ExitFailed, nobody, "a cannot remove itself: connect to another member", "plan", "remove", "a")
	at(cli.ExitUsage, nobody, "port", "plan", "insert", "y", "host", "port")
	at(cli.ExitUsage, nobody, "weight", "plan", "update", "b", "heavy")
	at(cli.ExitUsage, nobody, "insert, update or remove", "plan")

	home := testenv.NewHome(t)
	home.Use(t)
	if err := os.MkdirAll(filepath.Join(home.Config, "clusterluck", "plan.json"), 0o700); err != nil {
		t.Fatal(err)
	}
	at(cli.ExitFailed, nobody, "FROM", "plan", "remove", "b")
	at(cli.ExitFailed, nobody, "cannot save the plan for commit", "plan", "remove", "b")
}

func TestOwnersFailsOnNodeThatLeft(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		if _, err := nodes[1].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantSays(t, cli.ExitFailed, append(to(nodes[1]), "owners", "k"), "no longer in the ring")
	})
}
