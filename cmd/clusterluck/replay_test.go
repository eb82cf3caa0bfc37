package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/shell"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// updateReplay rewrites replay_differs.json with the current differences. New ones have no
// reason, and fail the test until one is added.
var updateReplay = flag.Bool("update-replay", false, "rewrite testdata/replay_differs.json")

const differsFile = "testdata/replay_differs.json"

// The replies must match the recorded sessions of the JavaScript clusterluck, except for
// the differences that are listed with a reason.
func TestRecordedSessions(t *testing.T) {
	var listed, found []difference
	data, err := os.ReadFile(differsFile)
	if err == nil {
		err = json.Unmarshal(data, &listed)
	}
	if err != nil && !*updateReplay {
		t.Fatal(err)
	}
	testenv.NewHome(t).Use(t)
	testenv.Bubble(t, func(t *testing.T) {
		o := &original{t: t, net: transporttest.New(1), nodes: make(map[string]*membership.Cluster), links: app.NewLinks()}
		o.settle = func() { time.Sleep(5 * time.Second) } // costs nothing in a bubble
		defer o.close()
		for _, name := range []string{"single_node", "shell", "two_nodes", "failures"} {
			steps := readSession(t, name)
			if len(steps) < 10 {
				t.Errorf("%s: only %d commands were read", name, len(steps))
			}
			found = append(found, o.replay(name, steps)...)
		}
	})
	for i, d := range found {
		if at := slices.IndexFunc(listed, d.same); at >= 0 {
			found[i].Reason = listed[at].Reason
			listed = slices.Delete(listed, at, at+1)
		}
		if found[i].Reason == "" {
			t.Errorf("%s: %s\nthe original: %s\nhere: %s", d.Session, d.Command, d.Original, d.Ours)
		}
	}
	for _, d := range listed {
		t.Errorf("%s: %s: is listed as different, and is not: here %s", d.Session, d.Command, d.Ours)
	}
	if *updateReplay {
		var b bytes.Buffer
		if err := cli.JSON.WriteJSON(&b, found); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(differsFile, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// replay runs the commands of a session and returns where the replies differ.
func (o *original) replay(name string, steps []step) (differ []difference) {
	section := ""
	for _, step := range steps {
		if section == "" || step.section != section && name == "shell" { // in other sessions, each section continues from the previous one
			o.reset()
		}
		switch section = step.section; {
		case step.said == saidDisconnected:
			o.stop()
		case strings.Contains(section, "without a cookie") && o.cookie != "":
			o.stop()
			o.start("foo", "")
		case len(o.nodes) == 0:
			o.start("foo", "cookie")
		case name == "two_nodes" && o.nodes["bar"] == nil:
			o.start("bar", "cookie")
		}
		o.settle()
		ours := o.run(step)
		if !equal(step, ours) {
			command := strings.TrimPrefix(step.flags+" "+step.command, "-I foo -H localhost -p 7022 -a cookie ") // the flags that most commands have
			differ = append(differ, difference{name, command, value(step.said), value(ours), ""})
		}
	}
	return differ
}

// equal reports whether a reply matches the recorded one byte for byte. It ignores the
// order of weights, which is sorted by ID here and arbitrary in the recording.
func equal(s step, ours string) bool {
	if s.said == ours || s.command != "weights" {
		return s.said == ours
	}
	var a, b any
	return json.Unmarshal([]byte(s.said), &a) == nil && json.Unmarshal([]byte(ours), &b) == nil && reflect.DeepEqual(a, b)
}

// An original runs nodes that stand in for those of the recorded sessions.
type original struct {
	t      *testing.T
	net    *transporttest.Network
	nodes  map[string]*membership.Cluster
	cookie string // the cookie of the node that was started last
	links  *app.Links
	settle func() // waits for the effects of a command
}

// start starts a node, foo at port 7022 or bar at 7023. Stretching a passphrase takes 100
// ms, so the replay reuses nodes where it can.
func (o *original) start(id, cookie string) {
	c := membership.Config{
		ID: id, Addr: map[string]string{"foo": "localhost:7022", "bar": "localhost:7023"}[id], Ring: "ring",
		Network: o.net.Host("localhost"), Cookie: cookie, AllowWeakCookie: cookie != "", Insecure: cookie == "",
		Layout: membership.Layout{Rule: hashring.Clusterluck, Copies: 2},
	}
	node, err := membership.Start(context.Background(), c)
	if err != nil {
		o.t.Fatal(err)
	}
	o.nodes[id], o.cookie = node, cookie
}

// reset returns the nodes to their initial state.
func (o *original) reset() {
	for _, node := range o.nodes {
		_, _ = node.Leave(context.Background()) // fails, since the inserted nodes do not run and cannot confirm
		if err := node.Join(context.Background(), "ring"); err != nil {
			o.t.Fatal(err)
		}
	}
}

func (o *original) stop() {
	for id, node := range o.nodes {
		if err := node.Close(); err != nil {
			o.t.Error(err)
		}
		delete(o.nodes, id)
	}
}

func (o *original) close() {
	o.links.Close(true)
	o.stop()
	o.net.Close()
}

// run runs a command, and returns its reply or a placeholder.
func (o *original) run(step step) string {
	args, err := shell.Split(step.flags + " " + step.command)
	if err != nil {
		o.t.Fatal(err)
	}
	var out, errs bytes.Buffer
	e := &app.Env{
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs, Now: time.Now, Args: args,
		Getenv: func(name string) string { return map[string]string{"CLUSTERLUCK_ALLOW_WEAK_COOKIE": "true"}[name] },
		Links:  o.links, Network: o.net.Host("localhost"),
	}
	code := execute(context.Background(), e)
	switch {
	case strings.HasPrefix(out.String(), "{"):
		return out.String()
	case code == cli.ExitUsage && out.Len() == 0, code == cli.ExitOK && strings.Contains(out.String(), "Usage:"):
		return saidUsage
	case step.said == saidDisconnected && code == cli.ExitUnreachable:
		return saidDisconnected
	}
	return fmt.Sprintf("exit %d", code)
}
