package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// Each line runs against a ring of a, and of b, 1, 2 and 3 with weight 5 at port 1.
func TestVerbsAcceptBothAddressForms(t *testing.T) {
	tests := []struct {
		line   string
		code   int
		change string // the members that differ afterward, as -ID or ID=ADDR/WEIGHT
		says   string
	}{
		{"remove b", cli.ExitOK, "-b", `"ok": true`},
		{"remove b 127.0.0.1:1", cli.ExitOK, "-b", ""},
		{"remove x", cli.ExitNotFound, "", "'x' is not defined"},
		{"remove a", cli.ExitFailed, "", "cannot remove itself"},
		{"remove b 1", cli.ExitUsage, "", "use mremove"},
		{"remove 1 2 b", cli.ExitUsage, "", "use mremove"},
		{"mremove 1 2 b", cli.ExitOK, "-1 -2 -b", ""},
		{"mremove b x", cli.ExitNotFound, "", "'x' is not defined"},
		{"mremove b 127.0.0.1:1 1 127.0.0.1:1", cli.ExitOK, "-1 -b", ""},
		{"update b 9", cli.ExitOK, "b=127.0.0.1:1/9", ""},
		{"update x 9", cli.ExitNotFound, "", "'x' is not defined"},
		{"update b 0", cli.ExitUsage, "", "invalid weight"},
		{"update b 127.0.0.1:1", cli.ExitUsage, "", "invalid weight"},
		{"update x 127.0.0.1:2 9", cli.ExitOK, "x=127.0.0.1:2/9", ""},
		{"insert x [::1]:2 -w 4", cli.ExitOK, "x=[::1]:2/4", ""},
		{"insert x [::1] 2", cli.ExitOK, "x=[::1]:2/3", ""},
		{"insert x ::1", cli.ExitUsage, "", "[::1]:7022"},
		{"insert x 127.0.0.1:0", cli.ExitUsage, "", "want 1 to 65535"},
		{"minsert 7 127.0.0.1:2 8 127.0.0.1:3 9 127.0.0.1:4", cli.ExitOK, "7=127.0.0.1:2/3 8=127.0.0.1:3/3 9=127.0.0.1:4/3", ""},
		{"minsert x 127.0.0.1:2 y 127.0.0.1 3", cli.ExitUsage, "", "for every node"},
		{"plan insert x 127.0.0.1:2 -o json", cli.ExitOK, "", `"addr": "127.0.0.1:2"`},
		{"plan update x 127.0.0.1:2 9 -o json", cli.ExitOK, "", `"weight": 9`},
		{"meet 127.0.0.1:1", cli.ExitUnreachable, "", "cannot meet 127.0.0.1:1"},
		{"meet 127.0.0.1 1", cli.ExitUsage, "", "such as 127.0.0.1:1"},
		{"meet 127.0.0.1:1 127.0.0.1:2", cli.ExitUsage, "", "one HOST:PORT"},

		// These resemble the forms above, but have their JavaScript meaning.
		{"remove 1 2 3", cli.ExitOK, "-1", "not as IDs"},
		{"mremove 1 2 3", cli.ExitOK, "-1", "not as IDs"},
		{"mremove b 127.0.0.1 1 2", cli.ExitUsage, "", "plan remove"},
		{"remove x 127.0.0.1 1", cli.ExitOK, "", `"ok": true`},
		{"remove b 127.0.0.1:1 1", cli.ExitOK, "-b", "already has a port"},
		{"remove b 127.0.0.1 1 2", cli.ExitOK, "-b", "ignoring extra arguments"},
		{"update b 127.0.0.1 9", cli.ExitOK, "b=127.0.0.1:9/5", ""},
		{"update b ::1 9", cli.ExitOK, "b=[::1]:9/5", ""},
		{"update a 127.0.0.1:7022 7022", cli.ExitOK, "", "already has a port"},
		{"insert x:1 127.0.0.1 2", cli.ExitOK, "x:1=127.0.0.1:2/3", ""},
	}
	for _, tt := range tests {
		t.Run(tt.line, func(t *testing.T) {
			a := node(t, "a")
			for _, id := range []string{"b", "1", "2", "3"} {
				if err := a.Insert(t.Context(), membership.Node{ID: id, Addr: "127.0.0.1:1", Weight: 5}); err != nil {
					t.Fatal(err)
				}
			}
			before := a.Members()
			wantSays(t, tt.code, append(to(a), strings.Fields(tt.line)...), tt.says)
			if got := changed(before, a.Members()); got != tt.change {
				t.Errorf("the ring changed by %q, want %q", got, tt.change)
			}
		})
	}
}

func changed(before, after []membership.Member) string {
	var changes []string
	for _, m := range before {
		if !slices.ContainsFunc(after, func(n membership.Member) bool { return n.ID == m.ID }) {
			changes = append(changes, "-"+m.ID)
		}
	}
	for _, m := range after {
		if !slices.ContainsFunc(before, func(n membership.Member) bool { return n.ID == m.ID && n.Addr == m.Addr && n.Weight == m.Weight }) {
			changes = append(changes, fmt.Sprintf("%s=%s/%d", m.ID, m.Addr, m.Weight))
		}
	}
	return strings.Join(changes, " ")
}

func TestMeetTakesAnAddress(t *testing.T) {
	a := node(t, "a")
	wantSays(t, cli.ExitOK, append(to(a), "meet", a.Addr()), "cannot meet itself")
	for id, prefix := range map[string]string{"b": "", "c": "c@", "d": "d "} {
		wantSays(t, cli.ExitOK, append(to(a), strings.Fields("meet "+prefix+node(t, id).Addr())...), `"ok": true`)
		wantSays(t, cli.ExitOK, append(to(a), "has", id), `"data": true`)
	}
}

func TestOverlappingSettingsFollowPrecedence(t *testing.T) {
	tests := []struct {
		line, env, file string
		want            string // flag=value pairs, or a part of the error
	}{
		{"-H h:1", "", `{}`, "hostname=h port=1"},
		{"-H [::1]:1", "", `{}`, "hostname=::1 port=1"},
		{"-H ::1", "", `{}`, "hostname=::1 port=7022"},
		{"-H h:1 -p 1", "", `{}`, "port=1"},
		{"-H h:1", "PORT=2", `{}`, "port=1"},
		{"-p 2", "HOSTNAME=h:1", `{}`, "hostname=h port=2"},
		{"", "HOSTNAME=h:1", `{"port": 2}`, "hostname=h port=1"},
		{"", "", `{"port": 2, "context": "c", "contexts": {"c": {"hostname": "h:1"}}}`, "hostname=h port=2"},
		{"serve", "", `{"port": 2, "serve": {"host": "h:1"}}`, "host=h port=1"},
		{"", "HOSTNAME=h:1 PORT=2", `{}`, "CLUSTERLUCK_HOSTNAME=h:1 conflicts with CLUSTERLUCK_PORT=2"},
		{"", "", `{"hostname": "h:1", "port": 2}`, `conflicts with "port": 2 in`},
		{"-H h:http", "", `{}`, "invalid --hostname h:http"},
		{"-H :1", "", `{}`, "invalid --hostname :1"},
		{"serve", "", `{}`, "replicas=2 pfactor=2 default-weight=3 rfactor=3"},
		{"serve", "", `{"pfactor": 4, "rfactor": 5}`, "replicas=4 default-weight=5"},
		{"serve", "REPLICAS=4 DEFAULT_WEIGHT=5", `{"pfactor": 1}`, "replicas=4 pfactor=4 default-weight=5 rfactor=5"},
		{"serve", "", `{"replicas": 1, "serve": {"pfactor": 4}}`, "replicas=4"},
		{"serve", "REPLICAS=4 PFACTOR=4", `{}`, "replicas=4"},
		{"serve", "REPLICAS=2 PFACTOR=4", `{}`, "CLUSTERLUCK_REPLICAS=2 conflicts with CLUSTERLUCK_PFACTOR=4"},
		{"serve", "", `{"default-weight": 1, "rfactor": 4}`, `conflicts with "rfactor": 4`},
	}
	for _, tt := range tests {
		t.Run(tt.line+" "+tt.env+" "+tt.file, func(t *testing.T) {
			h := home{t, testenv.NewHome(t), map[string]string{}}
			for pair := range strings.FieldsSeq(tt.env) {
				name, value, _ := strings.Cut(pair, "=")
				h.env["CLUSTERLUCK_"+name] = value
			}
			file := filepath.Join(h.Config, "config.json")
			if err := os.WriteFile(file, []byte(tt.file), 0o600); err != nil {
				t.Fatal(err)
			}
			args := append([]string{"config", "show", "--config", file, "-o", "ndjson"}, strings.Fields(tt.line)...)
			if strings.Contains(tt.want, "conflicts") || strings.Contains(tt.want, "invalid") {
				h.says(cli.ExitUsage, tt.want, args...)
				return
			}
			for pair := range strings.FieldsSeq(tt.want) {
				name, value, _ := strings.Cut(pair, "=")
				h.says(cli.ExitOK, fmt.Sprintf(`"flag":%q,"value":%q`, name, value), args...)
			}
		})
	}
}

func TestHostWithPortSelectsTheNode(t *testing.T) {
	a, b := node(t, "a"), node(t, "b")
	_, port, _ := net.SplitHostPort(b.Addr())
	script := fmt.Sprintf("has a -o table\n-H %s has b -o table\nhas b -p %s -o table\nhas b -o table", b.Addr(), port)
	for _, flags := range [][]string{to(a), {"-H", a.Addr(), "-a", cookie}} {
		if stdout, stderr, _ := command(t, script, flags...); stdout != "true\ntrue\ntrue\nfalse\n" {
			t.Errorf("a session with %q prints %s%s", flags, stdout, stderr)
		}
	}

	// Earlier releases can read a context only if its host and port are separate.
	h := home{t, testenv.NewHome(t), nil}
	h.says(cli.ExitOK, "", "context", "add", "b", "-H", b.Addr())
	h.says(cli.ExitOK, "--hostname 127.0.0.1 --port "+port, "context", "ls")
	h.says(cli.ExitUsage, "conflicts", "context", "add", "c", "-H", b.Addr(), "-p", "1")
}

func TestShortFormsComplete(t *testing.T) {
	nodes := formRing(t, "a", "b")
	_, port, _ := net.SplitHostPort(nodes[1].Addr())
	for line, want := range map[string]string{
		"remove ":             "a b",
		"mremove b ":          "a",
		"update b ":           "3",
		"update b 1":          "127.0.0.1",
		"update b 127.0.0.1 ": port,
		"meet ":               nodes[1].Addr(),
		"meet b":              "b",
		"meet b ":             nodes[1].Addr(),
	} {
		stdout, _, _ := command(t, "", append([]string{"__complete", "-H", nodes[0].Addr(), "-a", cookie}, strings.Split(line, " ")...)...)
		if got := strings.Join(strings.Fields(stdout), " "); got != want+" :4" {
			t.Errorf("%q completes to %q, want %q", line, got, want)
		}
	}
}

func TestMembersListsTheRing(t *testing.T) {
	a := node(t, "a")
	odd := membership.Node{ID: "b\x1b[2J", Addr: "127.0.0.1:1", Weight: 5, Zone: "eu\x1b[0m"}
	if err := a.Insert(t.Context(), odd); err != nil {
		t.Fatal(err)
	}
	rows := strings.Split(wantSays(t, cli.ExitOK, append(to(a), "members"), `b\x1b[2J`, `5  eu\x1b[0m  127.0.0.1:1`), "\n")
	if got := strings.Join(strings.Fields(rows[0]+" "+rows[1]), " "); got != "NODE STATE WEIGHT ZONE ADDRESS a alive 3 - "+a.Addr() {
		t.Errorf("the table starts with %q", got)
	}
	var members []membership.Member
	err := json.Unmarshal([]byte(wantSays(t, cli.ExitOK, append(to(a), "members", "-o", "json"))), &members)
	if err != nil || len(members) != 2 || members[1].ID != odd.ID || members[1].Zone != odd.Zone {
		t.Errorf("the JSON output has %v: %v", members, err)
	}
}
