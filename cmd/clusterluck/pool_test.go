package main

import (
	"regexp"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

func TestStatusAndEventsShowPools(t *testing.T) {
	node := formRing(t, "a", "b")[0]
	for _, name := range []string{"web", "mail"} {
		if err := node.Pool(name).Register(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]string{"status": `POOLS\na .* mail, web\nb .* -\n`, "events": `joined pool mail`} {
		if got := wantSays(t, cli.ExitOK, append(to(node), command)); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s does not print %q:\n%s", command, want, got)
		}
	}
}
