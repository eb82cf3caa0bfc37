// Package buildinfo reports the version and the commit of the running command.
package buildinfo

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
)

// version is set by the linker in release archives; see scripts/dist.sh.
var version string

const devel = "(devel)"

// String returns the module version, the commit if the build recorded it, the
// Go version and the platform.
func String() string {
	info, _ := debug.ReadBuildInfo()
	return describe(version, info, func() string { return "" })
}

// Describe is like [String], but falls back to [Checkout] if the build recorded
// neither a version nor a commit.
func Describe(ctx context.Context) string {
	info, _ := debug.ReadBuildInfo()
	return describe(version, info, func() string { return Checkout(ctx) })
}

// Checkout asks git for the current commit of the checkout that the command was
// compiled in, and appends "+changes" if files are modified. It serves builds
// that record no commit, such as "go run". It returns "" for a command that has
// a version, and if the checkout or git is missing.
func Checkout(ctx context.Context) string {
	info, ok := debug.ReadBuildInfo()
	_, file, _, _ := runtime.Caller(0)
	if !ok || cmp.Or(version, info.Main.Version, devel) != devel || !filepath.IsAbs(file) {
		return ""
	}
	return checkedOut(func(args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, "git", args...)
		cmd.Dir = filepath.Dir(file)
		out, err := cmd.Output()
		return strings.TrimSpace(string(out)), err
	})
}

func describe(stamped string, info *debug.BuildInfo, checkout func() string) string {
	info = cmp.Or(info, &debug.BuildInfo{})
	v, commit := cmp.Or(stamped, info.Main.Version, devel), ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = " " + s.Value + commit
		case s.Key == "vcs.modified" && s.Value == "true":
			commit += "+changes"
		}
	}
	if v == devel && commit == "" {
		if head := checkout(); head != "" {
			commit = " checkout at " + head
		}
	}
	return fmt.Sprintf("%s%s %s %s/%s", v, commit, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// checkedOut asks git for the commit. It ignores the repository of another
// project that the source was copied into.
func checkedOut(git func(args ...string) (string, error)) string {
	top, err := git("rev-parse", "--show-toplevel")
	if err != nil {
		return ""
	}
	if _, err := os.Stat(filepath.Join(top, "cmd", "ringbench", "go.mod")); err != nil {
		return ""
	}
	commit, err := git("rev-parse", "HEAD")
	if err != nil || commit == "" {
		return ""
	}
	if changes, err := git("status", "--porcelain"); err != nil || changes != "" {
		commit += "+changes"
	}
	return commit
}
