package snapshot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
)

// The names of the files in a store's directory. Successive states alternate between the two
// stateNames.
const (
	lockName  = "lock"
	freshName = "state.new" // the temporary file; a leftover one is ignored
)

func stateNames() [2]string { return [2]string{"state.a", "state.b"} }

// A Store keeps the last two states on disk. It is not safe for concurrent use.
type Store struct {
	dir  string
	disk Disk
	lock io.Closer
	seq  uint64 // of the newest state on disk; 0: none
	at   int    // the index of its file in stateNames
	file []byte // a reusable buffer for the next file
}

// A Found is the state that [Open] loaded.
type Found struct {
	State []byte // nil if there was none
	Seq   uint64 // the number of states saved, including this one
	// Warning is an [Error] if the other state file is damaged, stale or missing. State may
	// then be older than the last one saved.
	Warning error
}

// Open creates the directory if necessary, locks it, and returns the newest valid state. It
// syncs the directory, so that this state is durable.
//
// The error is an [Error]. Open also fails if there are state files and none is usable,
// because the node would lose changes that it has acknowledged.
func Open(dir string, disk Disk) (*Store, Found, error) {
	s := &Store{dir: filepath.Clean(dir), disk: disk}
	if err := s.mkdir(s.dir); err != nil {
		return nil, Found{}, err
	}
	path := s.path(lockName)
	lock, err := disk.Lock(path)
	if err != nil {
		return nil, Found{}, failed("lock", path, err)
	}
	s.lock = lock

	found, err := s.load()

	// A power failure during a rename can leave one file under both its temporary and its final name. Remove the
	// temporary name, or the next Save would overwrite that state.
	if err == nil {
		err = s.remove(s.path(freshName))
	}
	if err == nil {
		err = s.settle() // syncs the directory and its ancestors, which a killed process may have left unsynced
	}
	if err != nil {
		lock.Close()
		return nil, Found{}, err
	}
	return s, found, nil
}

// Save stores a state, and returns once it is durable. It costs two syncs. After an error,
// which is an [Error], the new state may or may not be on disk. The previous one is intact,
// and Save may be retried.
func (s *Store) Save(version uint32, state []byte) error {
	s.file = AppendFile(s.file[:0], version, s.seq+1, state)
	fresh, at := s.path(freshName), 1-s.at
	if err := s.write(fresh); err != nil {
		_ = s.disk.Remove(fresh) // only to free space; the next Save overwrites it
		return failed("write", fresh, err)
	}
	path := s.path(stateNames()[at])
	if err := s.disk.Rename(fresh, path); err != nil {
		return failed("replace", path, err)
	}
	if err := s.disk.SyncDir(s.dir); err != nil {
		return failed("sync", s.dir, err)
	}
	s.seq, s.at = s.seq+1, at
	return nil
}

// Close unlocks the directory.
func (s *Store) Close() error { return s.lock.Close() }

func (s *Store) path(name string) string { return filepath.Join(s.dir, name) }

// write creates a file with the contents of s.file, and syncs it. A failed sync is not
// retried, because the kernel may have discarded the dirty pages.
func (s *Store) write(name string) error {
	f, err := s.disk.Create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(s.file)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// mkdir creates a directory and any missing parents.
func (s *Store) mkdir(dir string) error {
	err := s.disk.Mkdir(dir)
	if above := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && above != dir {
		if err := s.mkdir(above); err != nil {
			return err
		}
		err = s.disk.Mkdir(dir)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return failed("create", dir, err)
	}
	return nil
}

// remove removes a file if it is there.
func (s *Store) remove(name string) error {
	if err := s.disk.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return failed("remove", name, err)
	}
	return nil
}

// settle syncs the directory and all of its ancestors. A process that was killed may have
// renamed a file, or created the directories, without syncing them.
func (s *Store) settle() error {
	for dir := s.dir; ; dir = filepath.Dir(dir) {
		err := s.disk.SyncDir(dir)
		if errors.Is(err, fs.ErrPermission) && dir != s.dir {
			err = nil // this user cannot have created an entry in a directory that it cannot read
		}
		if err != nil {
			return failed("sync", dir, err)
		}
		if dir == filepath.Dir(dir) {
			return nil
		}
	}
}

// A candidate is the result of reading one of the two state files.
type candidate struct {
	path  string
	seq   uint64
	state []byte
	err   error // why there is no state
}

// load reads both state files, and returns the newest valid state.
func (s *Store) load() (Found, error) {
	var files [2]candidate
	for i, name := range stateNames() {
		c := candidate{path: s.path(name)}
		data, err := s.disk.ReadFile(c.path)
		unreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
		if err == nil {
			c.seq, c.state, err = ParseFile(data)
		}

		// A missing or damaged file is tolerated. One that cannot be read, or has an unknown version, is an error: it
		// may be intact, and hold the newest state.
		var version *VersionError
		if unreadable || errors.As(err, &version) {
			return Found{}, failed("read", c.path, err)
		}
		c.err = err
		files[i] = c
	}

	// Use the valid file with the higher sequence number. If neither file exists, s.at becomes 1, so that the first Save
	// writes the first file.
	secondIsNewer := files[1].err == nil && files[1].seq > files[0].seq
	if files[0].err != nil || secondIsNewer {
		s.at = 1
	}
	best, other := files[s.at], files[1-s.at]
	if best.err != nil {
		return Found{}, nothing(best, other) // nil if neither file exists
	}
	s.seq = best.seq

	return Found{State: best.state, Seq: best.seq, Warning: checkOther(best, other)}, nil
}

// nothing returns the error for two unusable files, or nil if neither exists.
func nothing(a, b candidate) error {
	if errors.Is(a.err, fs.ErrNotExist) {
		a, b = b, a
	}
	if errors.Is(a.err, fs.ErrNotExist) {
		return nil
	}
	e := failed("read", a.path, a.err)
	e.Help = fmt.Sprintf("%s is also unusable (%v); remove both files to start as a new node", b.path, failed("read", b.path, b.err).Err)
	return e
}

// checkOther returns a warning unless the other file holds the state just before the best one.
func checkOther(best, other candidate) error {
	e := failed("read", other.path, other.err)
	switch {
	case other.err == nil && other.seq+1 == best.seq:
		return nil
	case other.err == nil:
		e.Err = fmt.Errorf("holds state %d, but the other file holds state %d: %w", other.seq, best.seq, ErrStale)
		e.Help = "using the newer state"
	case errors.Is(other.err, fs.ErrNotExist) && best.seq == 1:
		return nil
	case errors.Is(other.err, fs.ErrNotExist):
		e.Err = ErrMissing
		e.Help = fmt.Sprintf("using state %d, which may not be the latest", best.seq)
	case other.seq > best.seq:
		e.Help = fmt.Sprintf("state %d is lost; using state %d", other.seq, best.seq)
	case other.seq != 0:
		e.Help = fmt.Sprintf("using the newer state %d", best.seq)
	default:
		e.Help = fmt.Sprintf("using state %d, which may not be the latest", best.seq)
	}
	return e
}
