package buildinfo

import (
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

func TestDescribe(t *testing.T) {
	module := func(version string, settings ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: version}, Settings: settings}
	}
	revision, modified := debug.BuildSetting{Key: "vcs.revision", Value: "abc"}, debug.BuildSetting{Key: "vcs.modified", Value: "true"}
	tests := []struct {
		name, stamped string
		info          *debug.BuildInfo
		want          string
	}{
		{"release archive", "v0.2.0", module(devel), "v0.2.0"},
		{"go install at a version", "", module("v0.0.0-20260101000000-abcdef012345"), "v0.0.0-20260101000000-abcdef012345"},
		{"go build in a checkout", "", module(devel, revision), "(devel) abc"},
		{"go build with modified files", "", module(devel, revision, modified), "(devel) abc+changes"},
		{"go run", "", module(devel), "(devel) checkout at def"},
		{"no build information", "", nil, "(devel) checkout at def"},
	}
	for _, tt := range tests {
		if got := describe(tt.stamped, tt.info, func() string { return "def" }); !strings.HasPrefix(got, tt.want+" go") {
			t.Errorf("%s: got %q, want %q and the Go version", tt.name, got, tt.want)
		}
	}
}

func TestCheckedOut(t *testing.T) {
	ours, other := t.TempDir(), t.TempDir()
	if err := os.MkdirAll(filepath.Join(ours, "cmd", "ringbench"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(ours, "cmd", "ringbench", "go.mod"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	none := errors.New("no git")
	tests := []struct {
		name, top, commit, changes string
		topErr, statusErr          error
		want                       string
	}{
		{"clean", ours, "abc", "", nil, nil, "abc"},
		{"changed files", ours, "abc", " M run.go", nil, nil, "abc+changes"},
		{"unknown whether changed", ours, "abc", "", nil, none, "abc+changes"},
		{"another project", other, "abc", "", nil, nil, ""},
		{"no git", "", "", "", none, none, ""},
		{"no commit yet", ours, "", "", nil, nil, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := checkedOut(func(args ...string) (string, error) {
				switch {
				case args[0] == "status":
					return tt.changes, tt.statusErr
				case args[1] == "HEAD":
					return tt.commit, nil
				default:
					return tt.top, tt.topErr
				}
			})
			if got != tt.want {
				t.Errorf("checkedOut = %q, want %q", got, tt.want)
			}
		})
	}
}
