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
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/textfile/textfiletest"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
)

// configOf returns the configuration that serve reads from args and the environment, and its flags.
func configOf(stderr io.Writer, args ...string) (c service.Config, flags *pflag.FlagSet, err error) {
	e, s := &app.Env{Now: time.Now, Getenv: os.Getenv, Stderr: stderr}, new(serveFlags)
	cmd := &cobra.Command{Use: "serve"}
	s.register(cmd.Flags())
	e.AddFlags(cmd.Flags())
	if err = errors.Join(cmd.ParseFlags(args), e.Accept(cmd)); err == nil {
		c, err = s.config(e)
	}
	return c, cmd.Flags(), err
}

func TestFlagsDescribeTheNode(t *testing.T) {
	c, _, err := configOf(io.Discard, strings.Fields(`--id a --hostname= --port 9 --advertise db.example --ring r --zone z --data-dir d
		--weight 7 --min-members 2 --no-relay --layout clusterluck --pfactor 4 --default-weight 5 --meet "b,c@h:1" --meet dns+srv:db
		--evict-after 5m --evict-quorum 3 --readmit --forget-after 1h --key short --allow-weak-cookie --leave-on-exit
		--http off --http-token-file unused`)...)
	want := membership.Config{
		ID: "a", Addr: "0.0.0.0:9", Advertise: "db.example:0", Ring: "r", Zone: "z", Dir: "d", Weight: 7, MinMembers: 2, NoRelay: true,
		Layout: membership.Layout{Rule: hashring.Clusterluck, Copies: 4, Weight: 5}, Join: []string{"h:1", "srv:db"},
		Eviction:    membership.Eviction{After: 5 * time.Minute, Side: membership.QuorumStays, Quorum: 3, Readmit: true},
		ForgetAfter: time.Hour, Cookie: "short", AllowWeakCookie: true, Logger: c.Node.Logger,
	}
	if err != nil || !c.Leave || !reflect.DeepEqual(c.Node, want) {
		t.Errorf("got  %+v, Leave %v and %v\nwant %+v", c.Node, c.Leave, err, want)
	}
}

// A supervisor may wait for a missing cookie file, but not for a flag to become valid.
func TestInvalidFlagOutranksMissingCookie(t *testing.T) {
	t.Chdir(t.TempDir())
	for layout, want := range map[string]int{"v1": cli.ExitNotFound, "x": cli.ExitUsage} {
		_, _, err := configOf(io.Discard, "--cookie-file", "missing", "--layout", layout)
		if got := cli.Code(err); got != want {
			t.Errorf("--layout %s: got exit code %d for %q, want %d", layout, got, err, want)
		}
	}
}

// Package service promises to read every flag of serve from the environment, with the same result.
func TestServiceReadsTheEnvironmentOfServe(t *testing.T) {
	testenv.NewHome(t).Use(t)
	files := strings.NewReplacer("COOKIES", textfiletest.File(t, comment+"\n"+cookie+"\nanother-cookie-of-the-test\n"),
		"TOKEN", textfiletest.File(t, "token-of-the-test\n"), "EMPTY", textfiletest.File(t, ""))
	covered := map[string]bool{"color": true, "config": true, "context": true, "timeout": true} // not about the node
	for _, flag := range []string{"database", "database-file", "database-table"} {
		covered[flag] = true // they select the target of other commands
	}
	covered["container"] = true // it selects the paths of the command's image, which a service's image lacks
	covered["store"] = true     // a program opens the storage of its own store
	for _, line := range []string{
		"", "id=a instance=b", "instance=b", "host=10.0.0.7 hostname=10.0.0.8:1", "hostname=[::1] port=9", "host=[::1]:9 port=9",
		"advertise=db.example ring=r zone=z data-dir=d weight=0x10 min-members=2 no-relay=1",
		"layout=clusterluck replicas=4 default-weight=5", "pfactor=4 rfactor=5 replicas=4",
		"meet=b@10.0.0.8:1,dns+srv:db evict-after=5m readmit=true forget-after=1h leave-on-exit=true",
		"http=off", "http-token-file=TOKEN log-format=json", "cookie-file=COOKIES", "key=short allow-weak-cookie=true", "insecure=true",
		"evict-quorum=2", "evict-side=quorum evict-quorum=3", "evict-side=oldest", "evict-side=any", "evict-side=majority",
		"host=10.0.9.0/24 advertise=fdaa::/16", "host=[fdaa::/16]:9 advertise=10.0.9.0/24:9", "hostname=fdaa::/16 port=9",

		"! evict-side=lease", "! evict-side=quorum", "! evict-quorum=-1", "! evict-side=any evict-quorum=2",
		"! host=a:1 port=2", "! host=a:1 hostname=b:2", "! host=:1", "! port=65536", "! advertise=a/b", "! weight=x", "! layout=x",
		"! replicas=1 pfactor=3", "! evict-after=-1s", "! forget-after=-1s", "! readmit=yes", "! log-format=xml", "! http-token-file=COOKIES",
		"! cookie-file=EMPTY", "! key=k cookie-file=COOKIES", "! insecure=1 key=k", "! insecure=1 cookie-file=COOKIES",
		"! key=clk1-admin-0123456789abcdef", "! tls-ca=EMPTY", "! tls-cert=EMPTY", "! tls-key=EMPTY",
		"! host=10.0.9.0/33", "! host=fdaa::/16:7022", "! advertise=10.0.9/24", "! host=10.0.9.0/24:1 port=2",
	} {
		t.Run(line, func(t *testing.T) {
			line, invalid := strings.CutPrefix(line, "!")
			var name string
			for setting := range strings.FieldsSeq(line) {
				flag, value, _ := strings.Cut(setting, "=")
				covered[flag], name = true, settings.EnvName(flag)
				t.Setenv(name, files.Replace(value))
			}
			s, _, serveErr := configOf(io.Discard)
			want := s.Node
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
			if !reflect.DeepEqual(got.Node, want) {
				t.Errorf("got  %+v\nwant %+v", got.Node, want)
			}
			if got.Leave != s.Leave || got.Token != s.Token || (got.HTTP == "off") != (s.HTTP == "off") {
				t.Errorf("got %+v, want the equivalent of %+v", got, s)
			}
		})
	}
	_, flags, _ := configOf(io.Discard)
	flags.VisitAll(func(f *pflag.Flag) {
		if !covered[f.Name] {
			t.Errorf("no case sets --%s: read it in service.FromEnv, and add one", f.Name)
		}
	})
}
