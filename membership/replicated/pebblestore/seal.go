package pebblestore

// Pebble takes damage in its manifest or its last log for a write that a crash has interrupted. It drops the
// rest of that file, and deletes the tables that the rest names. After Close no write was interrupted, so Close
// records the checksums of those files in a seal, and Open treats a file that differs from it as damaged.

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	sealName     = "CLOSED"
	markerPrefix = "marker."
)

// errManifest marks damage that no salvage can skip, because only the manifest tells which tables count.
var errManifest = fmt.Errorf("damaged manifest%.0w", errDamaged)

// seal writes the seal if it can. Without one, as on a full disk, the next Open proceeds as after a crash.
func seal(dir string) {
	lines, err := checksums(dir)
	if err != nil {
		return
	}
	draft := filepath.Join(dir, sealName+".new")
	defer os.Remove(draft)
	f, err := os.Create(draft)
	if err != nil {
		return
	}

	_, err = f.WriteString(strings.Join(lines, ""))
	if errors.Join(err, f.Sync(), f.Close()) == nil {
		_ = os.Rename(draft, filepath.Join(dir, sealName))
	}
}

// checkUnsealed finds the damage that the manifest and the last log show by themselves.
func checkUnsealed(dir string) error { return cmp.Or(checkManifest(dir), checkLastLog(dir)) }

// unseal compares the files with the seal, if there is one, and then removes it. The seal is a list of the files'
// checksums, which a clean close has written.
func unseal(dir string) error {
	path := filepath.Join(dir, sealName)
	sealed, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return checkUnsealed(dir)
	}
	if err != nil {
		return err
	}

	// Each line of the seal names a file and its checksum, so a line that no longer matches names a changed file.
	lines, err := checksums(dir)
	if err != nil {
		return err
	}
	var changed []string
	var manifest string // the current one, which is the last
	for line := range strings.Lines(string(sealed)) {
		name, _, _ := strings.Cut(line, " ")
		if isManifest(name) {
			manifest = name
		}
		if !slices.Contains(lines, line) {
			changed = append(changed, name)
		}
	}

	// A salvage can skip other damage, but not damage to the current manifest, or to a marker file, which names that
	// manifest. Look for those first, because their error prevents the salvage.
	const text = "the file %.40q has changed since the storage was closed%.0w"
	for _, name := range changed {
		if manifest != "" && name == manifest || strings.HasPrefix(name, markerPrefix) {
			return fmt.Errorf(text, name, errManifest)
		}
	}
	if len(changed) > 0 {
		return fmt.Errorf(text, changed[0], errDamaged)
	}

	if err := checkUnsealed(dir); err != nil { // the seal does not show damage that has preceded it
		return err
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return syncDir(dir)
}

// checksums returns a line for each manifest and log, and for the markers, which name the current manifest.
func checksums(dir string) (lines []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		name := e.Name()
		if !isManifest(name) && !strings.HasSuffix(name, ".log") && !strings.HasPrefix(name, markerPrefix) {
			continue
		}

		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		sum := crc32.NewIEEE()
		size, err := io.Copy(sum, f)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
		lines = append(lines, fmt.Sprintf("%s %d %08x\n", name, size, sum.Sum32()))
	}
	return lines, nil
}

// syncDir makes the entries of a directory durable.
func syncDir(path string) error {
	dir, err := vfs.Default.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// syncParents makes the path to a directory durable. That includes the parents that have existed, because their
// creator may not have synced them. Some cannot be synced, and are not this process's own.
func syncParents(dir string) error {
	dir, err := filepath.Abs(dir)
	for err == nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = syncDir(dir)
		for _, harmless := range []error{os.ErrPermission, syscall.EINVAL, syscall.EROFS, errors.ErrUnsupported} {
			if errors.Is(err, harmless) {
				err = nil
			}
		}
	}
	return err
}
