package atomicfile

import (
	"errors"
	"os"
	"runtime"
	"syscall"
)

// syncDir makes earlier renames in dir durable. It does nothing where a directory cannot
// be synced: on Windows, and on file systems that reject the call, as some network and
// FUSE file systems do.
func syncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, d.Close())
}
