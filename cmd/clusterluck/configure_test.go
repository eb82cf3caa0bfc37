package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

func TestConfigureChangesTheSettings(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		configure := func(code int, flags string, says ...string) {
			t.Helper()
			wantSays(t, code, append(to(nodes[0]), strings.Fields("configure "+flags)...), says...)
		}
		wantSays(t, cli.ExitOK, append(to(nodes[0]), "status"), "layout v1, replicas unspecified, default weight 3")

		configure(cli.ExitUsage, "--replicas 0 --yes", "want 1 or more")
		configure(cli.ExitUsage, "--layout v9 --yes", "--layout")
		configure(cli.ExitUsage, "--layout clusterluck", "to:   layout clusterluck", "% of all keys would get another first owner", "add --yes")
		if got := nodes[0].Settings(); got != (membership.Settings{}) {
			t.Errorf("commands that failed have set %+v", got)
		}

		configure(cli.ExitOK, "--replicas 3 --default-weight 6 --yes", "0.0% of all keys", "another number of replicas")
		configure(cli.ExitOK, "--layout clusterluck --yes")
		converge(t, nodes, 3)
		if got, want := nodes[2].Settings().Layout, (membership.Layout{Rule: hashring.Clusterluck, Copies: 3, Weight: 6}); got != want {
			t.Errorf("the layout is %+v, want %+v", got, want)
		}
		wantSays(t, cli.ExitOK, append(to(nodes[2]), "status"), "layout clusterluck, replicas 3, default weight 6")
	})
}

func TestServeAdoptsTheSettingsOfItsCluster(t *testing.T) {
	cookie := cookieFile(t)
	start := func(id string, flags ...string) *process {
		return startServe(t, append([]string{"--id", id, "--port", "0", "--http", "off", "--cookie-file", cookie}, flags...)...)
	}
	a := start("a", "--replicas", "3", "--default-weight", "6")
	b := start("b", "--meet", a.addr)
	b.until(t, "joined through seed")
	c := start("c", "--meet", a.addr, "--replicas", "2")
	c.until(t, "configured layout differs")

	wantSays(t, cli.ExitOK, append(b.at(cookie), "status"), "replicas 3, default weight 6")
	wantSays(t, cli.ExitOK, append(b.at(cookie), "weight", "b"), "6")
	if log := a.text() + b.text(); strings.Contains(log, "layout") {
		t.Errorf("a node that was given no other settings warns:\n%s", log)
	}
}

func TestCheckReportsAStateThatCannotBeSaved(t *testing.T) {
	testenv.SkipOnWindows(t, "the open lock file keeps the directory from being removed")
	cookie, dir := cookieFile(t), filepath.Join(t.TempDir(), "b")
	a := startServe(t, "--id", "a", "--port", "0", "--http", "off", "--cookie-file", cookie)
	b := startServe(t, "--id", "b", "--port", "0", "--http", "off", "--cookie-file", cookie, "--meet", a.addr, "--data-dir", dir)
	b.until(t, "joined through seed")
	awaitCheck := func(code int, says string) {
		t.Helper()
		testenv.Await(t, time.Minute, "check to print "+says, func() bool {
			stdout, _, got := command(t, "", append(a.at(cookie), "check")...)
			return got == code && strings.Contains(stdout, says)
		})
	}
	awaitCheck(cli.ExitOK, "they agree")

	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	wantSays(t, cli.ExitOK, append(a.at(cookie), "update", "a", "5"))
	awaitCheck(cli.ExitDegraded, "b cannot save its state")
	wantSays(t, cli.ExitOK, append(a.at(cookie), "status"), "cannot save their state: b")

	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	awaitCheck(cli.ExitOK, "they agree")
}
