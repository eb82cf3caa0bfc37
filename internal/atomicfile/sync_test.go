package atomicfile

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
)

func TestSyncDir(t *testing.T) {
	for dir, want := range map[string]error{
		t.TempDir():                           nil,
		"/proc":                               nil, // its fsync fails with EINVAL
		filepath.Join(t.TempDir(), "missing"): fs.ErrNotExist,
	} {
		if err := syncDir(dir); !errors.Is(err, want) {
			t.Errorf("syncDir(%q) = %v, want %v", dir, err, want)
		}
	}
}
