package serve

import (
	"errors"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/internal/textfile/textfiletest"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
)

// serveFromEnv returns the node that serve would start, and its flags.
func serveFromEnv() (c membership.Config, s *serveFlags, flags *pflag.FlagSet, err error) {
	e, s := &app.Env{Now: time.Now, Getenv: os.Getenv, Stderr: io.Discard}, new(serveFlags)
	cmd := &cobra.Command{Use: "serve"}
	s.register(cmd.Flags())
	e.AddFlags(cmd.Flags())
	if err = e.Accept(cmd); err == nil {
		c, err = nodeConfig(e, s)
	}
	if err == nil && s.tokenFile != "" {
		_, err = readToken(s.tokenFile)
	}
	return c, s, cmd.Flags(), err
}

// Package service promises to read every flag of serve from the environment, with the same result.
func TestServiceReadsTheEnvironmentOfServe(t *testing.T) {
	home := t.TempDir()
	for _, name := range []string{"XDG_CONFIG_HOME", "HOME", "AppData"} {
		t.Setenv(name, home)
	}
	files := strings.NewReplacer("COOKIES", textfiletest.File(t, comment+"\n"+cookie+"\nanother-cookie-of-the-test\n"),
		"TOKEN", textfiletest.File(t, "token-of-the-test\n"), "EMPTY", textfiletest.File(t, ""))
	covered := map[string]bool{"color": true, "config": true, "context": true, "timeout": true} // not about the node
	for _, flag := range []string{"database", "database-file", "database-table"} {
		covered[flag] = true // they select the target of other commands
	}
	for _, line := range []string{
		"", "id=a instance=b", "instance=b", "host=10.0.0.7 hostname=10.0.0.8:1", "hostname=[::1] port=9", "host=[::1]:9 port=9",
		"advertise=db.example ring=r zone=z data-dir=d weight=0x10 min-members=2 no-relay=1",
		"layout=clusterluck replicas=4 default-weight=5", "pfactor=4 rfactor=5 replicas=4",
		"meet=b@10.0.0.8:1,dns+srv:db evict-after=5m readmit=true forget-after=1h leave-on-exit=true",
		"http=off http-token-file=TOKEN log-format=json", "cookie-file=COOKIES", "key=short allow-weak-cookie=true", "insecure=true",
		"evict-quorum=2", "evict-side=quorum evict-quorum=3", "evict-side=oldest", "evict-side=any", "evict-side=majority",

		"! evict-side=lease", "! evict-side=quorum", "! evict-quorum=-1", "! evict-side=any evict-quorum=2",
		"! host=a:1 port=2", "! host=a:1 hostname=b:2", "! host=:1", "! port=65536", "! advertise=a/b", "! weight=x", "! layout=x",
		"! replicas=1 pfactor=3", "! evict-after=-1s", "! forget-after=-1s", "! readmit=yes", "! log-format=xml", "! http-token-file=COOKIES",
		"! cookie-file=EMPTY", "! key=k cookie-file=COOKIES", "! insecure=1 key=k", "! insecure=1 cookie-file=COOKIES",
		"! key=clk1-admin-0123456789abcdef", "! tls-ca=EMPTY", "! tls-cert=EMPTY", "! tls-key=EMPTY",
	} {
		t.Run(line, func(t *testing.T) {
			line, invalid := strings.CutPrefix(line, "!")
			var name string
			for setting := range strings.FieldsSeq(line) {
				flag, value, _ := strings.Cut(setting, "=")
				covered[flag], name = true, settings.EnvName(flag)
				t.Setenv(name, files.Replace(value))
			}
			want, s, _, serveErr := serveFromEnv()
			got, err := service.FromEnv()
			if invalid {
				if serveErr == nil || !errors.Is(err, membership.ErrConfig) || !strings.Contains(err.Error(), name) {
					t.Errorf("serve: %v\nFromEnv: %v\nwant two errors, the second about %s", serveErr, err, name)
				}
				return
			}
			if serveErr != nil || err != nil {
				t.Fatalf("serve: %v\nFromEnv: %v", serveErr, err)
			}
			if reflect.TypeOf(got.Node.Logger.Handler()) != reflect.TypeOf(want.Logger.Handler()) {
				t.Errorf("got a %T, want a %T", got.Node.Logger.Handler(), want.Logger.Handler())
			}
			got.Node.Logger, want.Logger = nil, nil
			if len(want.AcceptCookies) == 0 {
				want.AcceptCookies = got.Node.AcceptCookies[:0] // nil or empty
			}
			if !reflect.DeepEqual(got.Node, want) {
				t.Errorf("got  %+v\nwant %+v", got.Node, want)
			}
			if got.Leave != s.leaveOnExit || (got.Token == "") != (s.tokenFile == "") || (got.HTTP == "off") != (s.http == "off") {
				t.Errorf("got %+v, want the equivalent of %+v", got, s)
			}
		})
	}
	_, _, flags, _ := serveFromEnv()
	flags.VisitAll(func(f *pflag.Flag) {
		if !covered[f.Name] {
			t.Errorf("no case sets --%s: read it in service.FromEnv, and add one", f.Name)
		}
	})
}
