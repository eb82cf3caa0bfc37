package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/ring"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/shell"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/transport"
)

// TestRecordedSessions compares the replies themselves with those of the JavaScript
// clusterluck.
func TestVerbExitCodes(t *testing.T) {
	a := node(t, "a")
	tests := []struct {
		name string
		args string
		code int
		says string // on stdout
		adds string // on stderr
	}{
		{"a node that is not there", "get nobody", cli.ExitNotFound, `"message": "'nobody' is not defined in this ring."`, ""},
		{"an answer that is no", "has nobody", cli.ExitOK, `"data": false`, ""},
		{"nobody to meet: the node took the command all the same", "meet b 127.0.0.1 1", cli.ExitUnreachable, `"ok": true`, "clusterluck: cannot meet 127.0.0.1:1: " + refusedText(t) + "; start a node there"},
		{"meeting itself", "meet a 127.0.0.1 1", cli.ExitOK, `"ok": true`, "a node cannot meet itself"},
		{"removing itself", "remove a 127.0.0.1 1", cli.ExitFailed, `"ok": false`, ""},
		{"a weight that is too large", "insert b 127.0.0.1 1 -w 70000", cli.ExitUsage, "weight 70000", ""},
		{"a node twice", "minsert b 127.0.0.1 1 b 127.0.0.1 2", cli.ExitUsage, "twice", ""},
		{"a port that is none", "insert b 127.0.0.1 99999", cli.ExitUsage, "", "want 1 to 65535"},
		{"one argument too few", "update b 127.0.0.1", cli.ExitUsage, "", "ID [HOST:PORT] WEIGHT"},
		{"one argument too many", "weight a b", cli.ExitOK, `"data": 3`, `ignoring extra arguments: ["b"]`},
		{"a weight that is none", "update a 127.0.0.1 1 heavy", cli.ExitUsage, "", `invalid weight "heavy"`},
		{"a whole line as one argument", "'get nobody'", cli.ExitNotFound, `"ok": false`, ""},
		{"a form that does not exist", "nodes -o yaml", cli.ExitUsage, "", "use json, table or ndjson"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			args, err := shell.Split(tt.args)
			if err != nil {
				t.Fatal(err)
			}
			stdout, stderr, code := command(t, "", append(to(a), args...)...)
			if code != tt.code || !strings.Contains(stdout, tt.says) || !strings.Contains(stderr, tt.adds) || (tt.says == "") != (stdout == "") {
				t.Errorf("exits %d and prints %q and %q, want %d, %q and %q", code, stdout, stderr, tt.code, tt.says, tt.adds)
			}
		})
	}
}

// A node with another cookie is reachable, so the exit code must be that for a refusal.
func TestMeetWithAnotherCookieIsRefused(t *testing.T) {
	a := node(t, "a")
	stranger, err := transport.Start(t.Context(), transport.Config{ID: "b", Addr: "127.0.0.1:0", Cookie: "another cookie of some length"})
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Abort()
	host, port, _ := strings.Cut(stranger.Addr(), ":")
	if _, stderr, code := command(t, "", append(to(a), "meet", "b", host, port)...); code != cli.ExitRefused || !strings.Contains(stderr, "give both nodes the same cookie") {
		t.Errorf("exits %d and prints %q", code, stderr)
	}
}

func TestVerbOutputFormats(t *testing.T) {
	a := node(t, "a")
	if _, stderr, code := command(t, "", append(to(a), "insert", "b\x1b[2J", "10.0.0.2", "7022", "-w", "5")...); code != 0 {
		t.Fatal(stderr)
	}
	for args, want := range map[string]string{
		"weights -o table":    "NODE      WEIGHT\na              3\nb\\x1b[2J       5\n",
		"weights -o ndjson":   `{"ok":true,"data":{"a":3,"b\u001b[2J":5}}` + "\n",
		"weight a -o table":   "3\n",
		"get nobody -o table": "",
	} {
		if stdout, stderr, _ := command(t, "", append(to(a), strings.Fields(args)...)...); stdout != want {
			t.Errorf("%s prints\n%s%s, want\n%s", args, stdout, stderr, want)
		}
	}
	stdout, _, _ := command(t, "", append(to(a), "inspect")...)
	var r struct {
		Data struct{ Tree []struct{ Key string } }
	}
	if err := json.Unmarshal([]byte(stdout), &r); err != nil || len(r.Data.Tree) != 54*8 {
		t.Fatalf("inspect prints %d points: %v", len(r.Data.Tree), err)
	}
	for i, p := range r.Data.Tree {
		if !regexp.MustCompile("^[0-9a-f]{11}$").MatchString(p.Key) || i > 0 && p.Key < r.Data.Tree[i-1].Key {
			t.Errorf("point %d has the key %q", i, p.Key)
		}
	}
}

// The examples in the help must run unchanged, in order. The one for leave runs last, since
// it ends the ring.
func TestVerbExamplesRun(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := node(t, "ams-1")
		codes := map[string]int{"meet": cli.ExitUnreachable} // nothing listens at that address
		e := new(app.Env)
		var examples []string
		for _, verb := range append(ring.NewReadCommands(e), ring.NewChangeCommands(e)...) {
			if verb.Name() != "leave" {
				examples = append(examples, strings.ReplaceAll(verb.Example, "  clusterluck ", ""))
			}
		}
		for _, example := range append(examples, "leave") {
			name, _, _ := strings.Cut(example, " ")
			stdout, stderr, code := command(t, "", append(to(a), strings.Fields(example)...)...)
			if code != codes[name] || stdout == "" {
				t.Errorf("clusterluck %s exits %d and prints %q and %q", example, code, stdout, stderr)
			}
		}
		if !a.Alone() {
			t.Error("the node is still in a ring")
		}
	})
}

// refusedText returns this system's words for a refused connection.
func refusedText(t *testing.T) string {
	t.Helper()
	_, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", proc.ReservePort(t)))
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok {
		t.Fatalf("a dial of a closed port returned %v", err)
	}
	return strings.TrimSuffix(errno.Error(), ".")
}
