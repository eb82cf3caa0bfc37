package snapshot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
)

// Names in the directory of a store. The newest state and the one before it take
// turns at the two names of states.
const (
	lockName  = "lock"
	freshName = "state.new" // being written; what is left of it means nothing
)

func stateNames() [2]string { return [2]string{"state.a", "state.b"} }

// A Store keeps the newest state that it was given, and the one before. It is for
// one goroutine at a time.
type Store struct {
	dir  string
	disk Disk
	lock io.Closer
	seq  uint64 // of the newest state on disk; 0: none
	at   int    // which of the names it has
	file []byte // memory for the next one
}

// A Found is what was in the directory.
type Found struct {
	State []byte // nil if there was none
	Seq   uint64 // how many states were saved up to this one
	// Warning is an [Error] if the file beside that of State is not as it was left.
	// It says what that means: State may be older than what was saved last.
	Warning error
}

// Open makes the directory if it is missing, takes it for this process, and
// returns what it holds. That outlasts a power cut from now on, like everything
// that Save is given.
//
// The error is an [Error]. If there are states and none can be used, that is an
// error too: the node would forget what it promised.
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
	// A power cut amid a rename can leave a file with both names. It must lose the
	// one under which the next state will be written.
	if err == nil {
		err = s.remove(s.path(freshName))
	}
	if err == nil {
		err = s.settle()
	}
	if err != nil {
		lock.Close()
		return nil, Found{}, err
	}
	return s, found, nil
}

// Save returns once the state outlasts a power cut, in place of the one before. It
// costs two syncs. After an error, an [Error], the state may be on disk or not;
// the last one that was saved is, and Save can be tried again.
func (s *Store) Save(version uint32, state []byte) error {
	s.file = AppendFile(s.file[:0], version, s.seq+1, state)
	fresh, at := s.path(freshName), 1-s.at
	if err := s.write(fresh); err != nil {
		_ = s.disk.Remove(fresh) // for the room that it takes; the next Save writes over it anyway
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

// Close lets others have the directory.
func (s *Store) Close() error { return s.lock.Close() }

func (s *Store) path(name string) string { return filepath.Join(s.dir, name) }

// write makes a file of s.file. A file that could not be synced is never tried
// again, for the system may have forgotten what it did not write.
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

// mkdir makes a directory and what is missing above it.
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

// settle syncs the names in the directory, which a process that was killed may
// have left in memory, and those of the directory and all above it, which it may
// have made.
func (s *Store) settle() error {
	for dir := s.dir; ; dir = filepath.Dir(dir) {
		err := s.disk.SyncDir(dir)
		if errors.Is(err, fs.ErrPermission) && dir != s.dir {
			err = nil // what this user may not read, it did not write to either
		}
		if err != nil {
			return failed("sync", dir, err)
		}
		if dir == filepath.Dir(dir) {
			return nil
		}
	}
}

// A candidate is one of the two files of states, or its absence.
type candidate struct {
	path  string
	seq   uint64
	state []byte
	err   error // why there is no state
}

// load chooses between the two files.
func (s *Store) load() (Found, error) {
	var files [2]candidate
	for i, name := range stateNames() {
		c := candidate{path: s.path(name)}
		data, err := s.disk.ReadFile(c.path)
		if err == nil {
			c.seq, c.state, err = ParseFile(data)
		}
		var version *VersionError
		if errors.As(err, &version) || errors.Is(err, fs.ErrPermission) {
			return Found{}, failed("read", c.path, err) // it is whole, and may be the newest
		}
		c.err = err
		files[i] = c
	}
	if files[0].err != nil || files[1].err == nil && files[1].seq > files[0].seq {
		s.at = 1
	}
	best, other := files[s.at], files[1-s.at]
	if best.err != nil {
		return Found{}, nothing(best, other)
	}
	s.seq = best.seq
	return Found{State: best.state, Seq: best.seq, Warning: checkOther(best, other)}, nil
}

// nothing returns why neither file has a state, or nil if there never was one.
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

// checkOther returns what is wrong with the file beside the best one. In good order it
// has the state before that.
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
