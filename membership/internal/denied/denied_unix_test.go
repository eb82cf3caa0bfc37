//go:build unix

package denied_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/denied"
)

func TestExplain(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	err := errors.Join(
		os.Chmod(dir, 0o751), os.WriteFile(in("cookie"), nil, 0o600),
		os.Symlink("cookie", in("relative")), os.Symlink(in("relative"), in("absolute")),
		os.Symlink("missing", in("dangling")), os.Symlink("loop", in("loop")),
	)
	if err != nil {
		t.Fatal(err)
	}

	user := fmt.Sprintf("permission denied (this process runs as user %d and group %d", os.Geteuid(), os.Getegid())
	owned := func(path string) string { return fmt.Sprintf("%s; %s has owner %d, group ", user, path, os.Geteuid()) }
	for _, tt := range []struct{ name, prefix, suffix string }{
		{"cookie", owned(in("cookie")), " and mode 0600)"},
		{"absolute", owned(in("cookie")), " and mode 0600)"},
		{"missing/lock", owned(dir), " and mode 0751)"},
		{"dangling", owned(dir), " and mode 0751)"},
		{"loop", user + ")", ""},
	} {
		err := denied.Explain(in(tt.name), syscall.EACCES)
		if text := err.Error(); !errors.Is(err, fs.ErrPermission) || !strings.HasPrefix(text, tt.prefix) || !strings.HasSuffix(text, tt.suffix) {
			t.Errorf("%s: got %q, want %s...%s", tt.name, text, tt.prefix, tt.suffix)
		}
	}

	for _, other := range []error{nil, syscall.ENOENT, syscall.EROFS} {
		if got := denied.Explain(in("cookie"), other); got != other {
			t.Errorf("%v became %v", other, got)
		}
	}
}
