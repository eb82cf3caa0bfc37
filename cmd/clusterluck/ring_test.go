package main

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
)

func TestHostileIDsAreEscaped(t *testing.T) {
	nodes := formRing(t, `<script>"a&`, "b\x1b[2J\u202e")
	file := filepath.Join(t.TempDir(), "ring.svg")
	wantSays(t, cli.ExitOK, append(to(nodes[0]), "ring", "--svg", file), "ring.svg")
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for d := xml.NewDecoder(bytes.NewReader(data)); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if e, ok := token.(xml.StartElement); ok && e.Name.Local == "script" {
			t.Error("an id is an element of the picture")
		}
	}
	// The address of an inserted member can be hostile too, and errors include it.
	if err := nodes[0].Insert(t.Context(), membership.Node{ID: "x", Addr: "no\x1bcwhere.invalid:1"}); err != nil {
		t.Fatal(err)
	}
	if _, stderr, _ := command(t, "", append(to(nodes[0]), "servers", "x")...); strings.Contains(stderr, "\x1b") || !strings.Contains(stderr, "cwhere.invalid") {
		t.Errorf("an error contains unescaped control characters: %q", stderr)
	}
	if err := nodes[0].Remove(t.Context(), "x"); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"ring"}, {"status"}, {"check"}, {"events"}, {"top", "--interval", "100ms"}, {"status", "-o", "json"}} {
		out := wantSays(t, cli.ExitOK, append(to(nodes[0]), args...))
		if strings.ContainsAny(out, "\x1b\u202e") {
			t.Errorf("%v printed unescaped control characters: %q", args, out)
		}
	}
}
