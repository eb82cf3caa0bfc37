package main

import (
	"encoding/json"
	"fmt"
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
	"github.com/clusterluck/clusterluck/transport"
)

// A home runs command lines that share the settings of one user.
type home struct {
	t *testing.T
	testenv.Home
	env map[string]string
}

func (h home) says(code int, want string, args ...string) string {
	h.t.Helper()
	h.Use(h.t)
	var out strings.Builder
	e := &app.Env{
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Now: time.Now, Args: args, Network: loopback,
		Getenv: func(name string) string { return h.env[name] },
	}
	if got := execute(h.t.Context(), e); got != code || !strings.Contains(out.String(), want) {
		h.t.Errorf("%v exits %d and prints\n%s\nwant %d and %q", args, got, &out, code, want)
	}
	return out.String()
}

func TestContextSelectsNode(t *testing.T) {
	a := node(t, "a")
	h := home{t, testenv.NewHome(t), map[string]string{}}
	host, port, _ := strings.Cut(a.Addr(), ":")
	secret := filepath.Join(h.Config, "secret")
	if err := os.WriteFile(secret, []byte(cookie+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(h.Config, "clusterluck", "config.json")
	if err := os.MkdirAll(filepath.Dir(config), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(config, []byte(`{"serve": {"weight": 5}, "later": [1]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	h.says(cli.ExitOK, "", "context", "add", "prod", "-H", host, "-p", port, "--cookie-file", secret)
	h.says(cli.ExitOK, "", "context", "add", "other", "-H", "nowhere.invalid")
	h.says(cli.ExitOK, "", "context", "use", "prod")
	h.says(cli.ExitOK, "prod     yes", "context", "ls")
	h.says(cli.ExitOK, "a is standalone", "status")
	h.says(cli.ExitUnreachable, "nowhere.invalid", "--context", "other", "--cookie-file", secret, "status")
	h.says(cli.ExitUsage, "--cookie-file", "context", "add", "leak", "-a", cookie)
	h.says(cli.ExitUsage, "no connection flags to save", "context", "add", "empty")
	h.says(cli.ExitNotFound, "no such context", "context", "use", "nobody")
	h.env["CLUSTERLUCK_CONTEXT"] = "other"
	h.says(cli.ExitUnreachable, "nowhere.invalid", "--cookie-file", secret, "status")
	h.env["CLUSTERLUCK_CONTEXT"] = "nobody"
	h.says(cli.ExitUsage, "no context", "status")
	delete(h.env, "CLUSTERLUCK_CONTEXT")
	h.env["CLUSTERLUCK_KEY"] = "what is nearer to the command line counts"
	h.says(cli.ExitOK, "a is standalone", "--cookie-file", secret, "status")
	h.says(cli.ExitUsage, "mutually exclusive", "--cookie-file", secret, "-a", cookie, "status")
	delete(h.env, "CLUSTERLUCK_KEY")
	h.says(cli.ExitOK, "", "context", "rm", "prod")
	h.says(cli.ExitOK, "other            --hostname", "context", "ls")

	data, err := os.ReadFile(config)
	info, failed := os.Stat(config)
	if err != nil || failed != nil || info.Mode().Perm() != testenv.PrivateMode() {
		t.Fatalf("errors %v, %v; mode %v", err, failed, info.Mode())
	}
	for _, text := range []string{`"weight": 5`, `"later"`} {
		if !strings.Contains(string(data), text) {
			t.Errorf("%s is not in the file any more:\n%s", text, data)
		}
	}
}

// A name such as ring is both a command and a flag of another command.
func TestConfigKeyMayNameCommandOrFlag(t *testing.T) {
	h := home{t, testenv.NewHome(t), map[string]string{}}
	config := filepath.Join(h.Config, "config.json")
	for _, tt := range []struct {
		file, want string
		args       []string
	}{
		{`{"ring": "shop"}`, `"value": "shop"`, []string{"config", "show", "serve", "-o", "json"}},
		{`{"ring": "shop"}`, `"svg"`, []string{"config", "show", "ring", "-o", "json"}},
		{`{"ring": {"svg": "r.svg"}}`, "\"ring\",\n    \"value\": \"\"", []string{"config", "show", "serve", "-o", "json"}},
		{`{"ring": {"svg": "r.svg"}}`, `"value": "r.svg"`, []string{"config", "show", "ring", "-o", "json"}},
		{`{"contexts": {"a": {}}, "context": "a"}`, `"port"`, []string{"config", "show", "context", "-o", "json"}},
		{`{"serve": {"tls_cert": "a.pem"}}`, `"tls_cert" in the section "serve" is not a flag`, []string{"version"}},
		{`{"status": {"weight": 5}}`, `"weight" in the section "status" is not a flag`, []string{"version"}},
		{`{"contexts": {"prod": {"host_name": "a"}}}`, `"host_name" in the context "prod" is not a flag`, []string{"version"}},
		{`{"status": 5}`, `"status" is neither a flag nor`, []string{"version"}},
		{`null`, "", []string{"context", "add", "a", "-H", "a"}},
		{`{"contexts": null}`, "", []string{"context", "add", "a", "-H", "a"}},
	} {
		if err := os.WriteFile(config, []byte(tt.file), 0o600); err != nil {
			t.Fatal(err)
		}
		h.says(cli.ExitOK, tt.want, append([]string{"--config", config}, tt.args...)...)
	}
}

func TestConfigShowReportsOriginsAndHidesSecrets(t *testing.T) {
	h := home{t, testenv.NewHome(t), map[string]string{"CLUSTERLUCK_KEY": cookie, "CLUSTERLUCK_PORT": "7099"}}
	out := h.says(cli.ExitOK, "CLUSTERLUCK_PORT", "config", "show", "--origin")
	if strings.Contains(out, cookie) || !strings.Contains(out, "(a cookie)") || !strings.Contains(out, "7099") {
		t.Errorf("config show prints\n%s", out)
	}
	h.says(cli.ExitOK, "pfactor", "config", "show", "serve")
	home{t, h.Home, nil}.says(cli.ExitOK, filepath.Join(h.Config, "clusterluck", "cookie"), "config", "show")
	h.env["CLUSTERLUCK_TIMEOUT"] = "1s" // the request timeout, which is not the --timeout of wait
	h.says(cli.ExitOK, "1m0s", "config", "show", "wait")
	h.says(cli.ExitUsage, "unknown command", "config", "show", "nothing")
}

// The values that config show reports must be those that the command uses.
func TestConfigShowAppliesTheRightContext(t *testing.T) {
	h := home{t, testenv.NewHome(t), map[string]string{}}
	h.says(cli.ExitOK, "", "context", "add", "prod", "-H", "prod.example")
	h.says(cli.ExitOK, "", "context", "add", "test", "-H", "test.example")
	h.says(cli.ExitOK, "", "context", "use", "prod")
	h.says(cli.ExitOK, "prod.example", "config", "show", "status")
	if out := h.says(cli.ExitOK, "127.0.0.1", "config", "show", "serve"); strings.Contains(out, "prod.example") {
		t.Errorf("serve takes no host from a context, but config show printed\n%s", out)
	}
	h.env["CLUSTERLUCK_CONTEXT"] = "test"
	h.says(cli.ExitOK, "test.example", "config", "show", "status")
}

func TestCookieNewAndDerive(t *testing.T) {
	a := node(t, "a")
	h := home{t, testenv.NewHome(t), nil}
	if made := strings.TrimSpace(h.says(cli.ExitOK, "clk1-", "cookie", "new")); made == strings.TrimSpace(h.says(cli.ExitOK, "clk1-", "cookie", "new")) {
		t.Error("two new cookies are one")
	}
	file := filepath.Join(h.Config, "observer")
	if out := h.says(cli.ExitOK, " to "+file, append(to(a), "cookie", "derive", "--role", "observer", "--file", file)...); strings.Contains(out, "clk1") {
		t.Errorf("the cookie is in the file, and printed: %s", out)
	}
	h.says(cli.ExitUsage, "exists", "cookie", "new", "--file", file)
	h.says(cli.ExitUsage, "observer or admin", "cookie", "derive", "--role", "king", "-a", cookie)
	look := append(to(a)[:4:4], "--cookie-file", file)
	h.says(cli.ExitOK, "a is standalone", append(look, "status")...)
	h.says(cli.ExitOK, "FROM", append(look, "plan", "insert", "x", "127.0.0.1", "1")...)
	h.says(cli.ExitRefused, "role", append(look, "commit", "--yes")...)
}

// The running members switch to a new cookie, and then reject the old one.
func TestCookiesAreRotated(t *testing.T) {
	simulate(t, func(t *testing.T) {
		next := transport.NewCookie()
		nodes := formRing(t, "a", "b")
		h := home{t, testenv.NewHome(t), nil}
		file := filepath.Join(h.Config, "next")
		if err := os.WriteFile(file, []byte(next), 0o600); err != nil {
			t.Fatal(err)
		}
		a := to(nodes[0])
		rotate := append(a, "cookie", "rotate", file, "--yes")
		h.says(cli.ExitNotFound, "no member has cookie", rotate...)
		give := func(c *membership.Cluster) {
			if err := c.SetCookies(t.Context(), cookie, next); err != nil {
				t.Fatal(err)
			}
		}
		give(nodes[0])
		h.says(cli.ExitDegraded, "is not accepted by b yet", rotate...)
		give(nodes[1])
		h.says(cli.ExitUsage, "add --yes", append(a, "cookie", "rotate", file)...)
		h.says(cli.ExitOK, "is retired", rotate...)
		h.says(cli.ExitRefused, "cookie", append(a, "status")...)
		look := append(a[:4:4], "--cookie-file", file)
		h.says(cli.ExitOK, "all 2 members agree", append(look, "status")...)
		h.says(cli.ExitOK, "dropped", append(look, "cookie", "rotate")...)
		h.says(cli.ExitOK, "is retired", append(look, "cookie", "rotate", file, "--yes")...)
		e := &app.Env{
			Stdin: strings.NewReader(""), Stdout: new(strings.Builder), Stderr: io.Discard, Now: time.Now, Network: loopback, Getenv: func(string) string { return "" },
			Args: append(look, "cookie", "rotate", file, "--yes", "-o", "json"),
		}
		if code := execute(t.Context(), e); code != cli.ExitOK || !json.Valid([]byte(fmt.Sprint(e.Stdout))) {
			t.Errorf("rotate -o json exits %d and prints\n%s", code, e.Stdout)
		}
	})
}

// An operator who reruns rotate may be using a cookie that the members have since dropped.
func TestInterruptedRotationExplainsHowToResume(t *testing.T) {
	simulate(t, func(t *testing.T) {
		next := transport.NewCookie()
		nodes := formRing(t, "a", "b")
		for _, c := range nodes {
			if err := c.SetCookies(t.Context(), cookie, next); err != nil {
				t.Fatal(err)
			}
		}
		id, err := transport.CookieID(next)
		if err != nil {
			t.Fatal(err)
		}
		h := home{t, testenv.NewHome(t), nil}
		a := to(nodes[0])
		h.says(cli.ExitOK, "accepted", append(a, "cookie", "rotate")...)
		if err := (membership.Operator{Kernel: nodes[0].Kernel(), Node: "a"}).RotateCookie(t.Context(), id, membership.CookieUsed); err != nil {
			t.Fatal(err)
		}
		if err := nodes[1].SetCookies(t.Context(), cookie); err != nil {
			t.Fatal(err)
		}
		wantTimeout(t, append(a, "cookie", "rotate", id, "--yes"), "run the command again with the new cookie in --cookie-file")
	})
}

func TestUnknownVariableIsReportedOnce(t *testing.T) {
	testenv.NewHome(t).Use(t)
	var stderr strings.Builder
	code := execute(t.Context(), &app.Env{
		Stdin: strings.NewReader("version\nversion\n"), Stdout: io.Discard, Stderr: &stderr, Getenv: func(string) string { return "" },
		Args: []string{}, Environ: []string{"CLUSTERLUCK_JOIN=a:1", "CLUSTERLUCK_MEET=a:1", "CLUSTERLUCK_CONFIG=c", "CLUSTERLUCK_DRAIN_TIMEOUT=1s"},
	})
	const want = "clusterluck: ignoring the unknown environment variable \"CLUSTERLUCK_JOIN\": did you mean CLUSTERLUCK_MEET?\n"
	if code != cli.ExitOK || stderr.String() != want {
		t.Errorf("exits %d and prints %q, want %q", code, &stderr, want)
	}
}

func TestSectionAppliesToItsSubcommands(t *testing.T) {
	h := home{t, testenv.NewHome(t), nil}
	config := saveFile(t, `{"hostname": "127.0.0.1:1", "entity": {"hostname": "127.0.0.1:2", "limit": 5}, "kinds": {"hostname": "127.0.0.1:3"}}`)
	simulate(t, func(t *testing.T) {
		h.t = t
		for line, port := range map[string]string{"status": "1", "entity keys cart": "2", "entity kinds": "3"} {
			out := h.says(cli.ExitUnreachable, "127.0.0.1:"+port, append(strings.Fields(line), "--config", config, "--insecure")...)
			if strings.Contains(out, "not a flag") {
				t.Errorf("%s warns of a flag that a subcommand has: %s", line, out)
			}
		}
	})
}

func TestWarningsAboutTheConfigFileFollowTheLogFormat(t *testing.T) {
	h := home{t, testenv.NewHome(t), nil}
	out := h.says(cli.ExitUsage, "wieght", "serve", "--log-format", "json", "--color", "pink", "--config", saveFile(t, `{"wieght": 5}`))
	if first, _, _ := strings.Cut(out, "\n"); !json.Valid([]byte(first)) {
		t.Errorf("the warning is no JSON: %s", first)
	}
}
