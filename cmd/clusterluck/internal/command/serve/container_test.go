package serve

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/internal/textfile/textfiletest"
)

func TestContainerChangesOnlyDefaults(t *testing.T) {
	for _, tt := range []struct{ args, variable, file, want string }{
		{"", "", "{}", "127.0.0.1 127.0.0.1:7080 dir= cookie="},
		{"--container", "", "{}", "0.0.0.0 0.0.0.0:7080 dir=/data cookie=/run/secrets/cookie"},
		{"--container=false", "CLUSTERLUCK_CONTAINER=true", "{}", "127.0.0.1 127.0.0.1:7080 dir= cookie="},
		{"--container --host 10.0.9.0/24:9 --data-dir=", "", "{}", "10.0.9.0/24 0.0.0.0:7080 dir= cookie=/run/secrets/cookie"},
		{"--container -H 127.0.0.1", "", "{}", "127.0.0.1 0.0.0.0:7080 dir=/data cookie=/run/secrets/cookie"},
		{"--container --insecure", "", "{}", "0.0.0.0 0.0.0.0:7080 dir=/data cookie="},
		{"--container", "CLUSTERLUCK_HOSTNAME=10.0.0.7", "{}", "10.0.0.7 0.0.0.0:7080 dir=/data cookie=/run/secrets/cookie"},
		{"--container", "CLUSTERLUCK_HTTP=off", "{}", "0.0.0.0 off dir=/data cookie=/run/secrets/cookie"},
		{"--container", "CLUSTERLUCK_KEY=k", "{}", "0.0.0.0 0.0.0.0:7080 dir=/data cookie="},
		{"--container", "CLUSTERLUCK_COOKIE_FILE=c", "{}", "0.0.0.0 0.0.0.0:7080 dir=/data cookie=c"},
		{"--container", "", `{"key": "k", "serve": {"data-dir": "d"}}`, "0.0.0.0 0.0.0.0:7080 dir=d cookie="},
	} {
		name, value, _ := strings.Cut(tt.variable, "=")
		environment := map[string]string{name: value, "CLUSTERLUCK_CONFIG": textfiletest.File(t, tt.file)}
		e := &app.Env{Now: time.Now, Getenv: func(name string) string { return environment[name] }, Stderr: io.Discard}
		s, cmd := new(serveFlags), &cobra.Command{Use: "serve"}
		s.register(cmd.Flags())
		e.AddFlags(cmd.Flags())
		err := errors.Join(cmd.ParseFlags(strings.Fields(tt.args)), e.Accept(cmd))

		host := s.lookup("host")
		if host == "" {
			host = s.lookup("hostname")
		}
		got := fmt.Sprintf("%s %s dir=%s cookie=%s", host, s.http, s.lookup("data-dir"), s.lookup("cookie-file"))
		if err != nil || got != tt.want {
			t.Errorf("%s serve %s, with the file %s:\ngot  %s, %v\nwant %s", tt.variable, tt.args, tt.file, got, err, tt.want)
		}
	}
}
