package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// ringbench must rebuild the live ring from every list of members: a plan from the
// list to the node's own ring moves nothing.
func TestRingbenchRebuildsRingFromMemberLists(t *testing.T) {
	if !testenv.Long() {
		t.Skip("builds ringbench and runs it a hundred times; run with -long")
	}
	dir := t.TempDir()
	ringbench, live := filepath.Join(dir, "ringbench.exe"), filepath.Join(dir, "live.json")
	if out, err := exec.Command("go", "build", "-C", "../ringbench", "-buildvcs=false", "-ldflags=-s -w", "-o", ringbench, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, tt := range map[string]struct {
		layout membership.Layout
		weight int
		// The JSON replies of the JavaScript library's commands have no place for these settings.
		unstated string
	}{
		"default":            {},
		"weights":            {weight: 12, unstated: "nodes"},
		"points":             {membership.Layout{Points: 100}, 5, "nodes weights"},
		"JavaScript layout":  {layout: membership.Layout{Rule: hashring.Clusterluck}},
		"JavaScript, points": {membership.Layout{Rule: hashring.Clusterluck, Points: 7}, 2, "nodes weights"},
	} {
		var first *membership.Cluster
		for i, id := range []string{"a", "node b", "c"} {
			config := membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Profile: membership.Local, Layout: tt.layout}
			if i > 0 {
				config.Join, config.Weight, config.Zone = []string{first.Addr()}, tt.weight, "eu"
			}
			c, err := membership.Start(t.Context(), config)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			if i == 0 {
				first = c
			}
		}
		if _, stderr, code := command(t, "", append(to(first), "wait", "--nodes", "3", "--agree")...); code != 0 {
			t.Fatal(stderr)
		}
		encoded, err := json.Marshal(first.Ring())
		if err == nil {
			err = os.WriteFile(live, encoded, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, verb := range []string{"members", "status", "check", "ring", "inspect", "nodes", "weights"} {
			for _, format := range []string{"table", "json", "ndjson"} {
				if format != "table" && strings.Contains(tt.unstated, verb) {
					continue
				}
				list, _, _ := command(t, "", append(to(first), verb, "-o", format)...)
				var stderr bytes.Buffer
				cmd := exec.Command(ringbench, "plan", "--from", "-", "--to", live)
				cmd.Stdin, cmd.Stderr = strings.NewReader(list), &stderr
				if out, err := cmd.Output(); err != nil || !bytes.Contains(out, []byte("No key changes its owner")) {
					t.Errorf("%s: %s -o %s prints\n%.600s\nwhich gives %v\n%s%s", name, verb, format, list, err, out, &stderr)
				}
			}
		}
	}
}
