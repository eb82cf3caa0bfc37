package fsync_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/clusterluck/clusterluck/internal/fsync"
)

func TestDir(t *testing.T) {
	for dir, want := range map[string]error{
		t.TempDir():                           nil,
		"/proc":                               nil, // its fsync fails with EINVAL
		filepath.Join(t.TempDir(), "missing"): fs.ErrNotExist,
	} {
		if err := fsync.Dir(dir); !errors.Is(err, want) {
			t.Errorf("Dir(%q) = %v, want %v", dir, err, want)
		}
	}
}
