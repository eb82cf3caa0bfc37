package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// A crash in the middle of a write leaves the old record.
func TestDiskAfterACrash(t *testing.T) {
	d := disk{t.TempDir(), (*os.File).Sync}
	for _, r := range []record{{Key: "a", State: []byte{1}}, {Name: "n1-x"}, {Key: "a", State: []byte{2}}} {
		if err := d.write(r); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(d.dir, "new.kv"), []byte(`{"Key":"a","Sta`), 0o600); err != nil {
		t.Fatal(err)
	}
	all, err := d.read()
	slices.SortFunc(all, func(r, s record) int { return strings.Compare(r.Key, s.Key) })
	if want := []record{{Name: "n1-x"}, {Key: "a", State: []byte{2}}}; !reflect.DeepEqual(all, want) || err != nil {
		t.Errorf("the disk has %v, %v; want %v", all, err, want)
	}
}

// To survive a power failure, the new file must be synced before the rename, and the
// directory before write returns.
func TestDiskSyncsInOrder(t *testing.T) {
	d := disk{dir: t.TempDir()}
	var syncs []string // each synced file, with its number of records
	d.sync = func(f *os.File) error {
		name, _ := filepath.Rel(d.dir, f.Name())
		data, _ := os.ReadFile(f.Name()) // a directory has none
		all, err := d.read()
		syncs = append(syncs, fmt.Sprintf("%s %s %d", name, data, len(all)))
		return err
	}
	if err := d.write(record{Key: "a"}); err != nil {
		t.Error(err)
	}
	want := []string{`new.kv {"Key":"a"} 0`, ".  1"}
	if runtime.GOOS == "windows" {
		want = want[:1] // it cannot sync a directory
	}
	if !slices.Equal(syncs, want) {
		t.Errorf("synced %q, want %q", syncs, want)
	}
	for good := range syncs {
		d.sync = func(*os.File) error {
			if good--; good < 0 {
				return os.ErrInvalid
			}
			return nil
		}
		if err := d.write(record{Key: "a"}); !errors.Is(err, os.ErrInvalid) {
			t.Errorf("when a sync fails the write returns %v", err)
		}
	}
}

// A write is acknowledged only after a second replica has synced it. The null device
// accepts writes but fails fsync, which exposes a store that does not sync.
func TestWritesAreSyncedByTwo(t *testing.T) {
	testenv.SkipOnWindows(t, "it has no links to the null device")
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		waitAll(t, c)
		owners := c.Node("n1").Owners("cart", copies)
		first := client{c.Node(owners[0])}
		for _, id := range owners[1:] {
			if err := os.Symlink(os.DevNull, filepath.Join(c.disks[id], "new.kv")); err != nil {
				t.Fatal(err)
			}
		}
		if err := first.put(t.Context(), "cart", "milk", vectorclock.Clock{}); !errors.Is(err, errQuorum) {
			t.Errorf("a write that one of three owners could sync returned %v, want %v", err, errQuorum)
		}
		got, err := disk{dir: c.disks[owners[0]]}.read() // the others have shut down, so the node refuses reads
		if !slices.ContainsFunc(got, func(r record) bool { return r.Key == "cart" && strings.Contains(string(r.State), "=milk") }) {
			t.Errorf("the owner with a working disk stored %v, %v", got, err)
		}
	})
}

// A node whose disk fails shuts down, so that the others notice. It can restart once the
// disk works.
func TestNodeShutsDownWhenItsDiskFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		n1 := client{c.Node("n1")}
		obstacle := filepath.Join(c.disks["n3"], "new.kv")
		if err := errors.Join(os.RemoveAll(obstacle), os.Mkdir(obstacle, 0o700)); err != nil {
			t.Fatal(err)
		}
		_ = n1.put(t.Context(), "cart", "milk", vectorclock.Clock{}) // fails if n3 is asked first
		time.Sleep(10 * time.Second)
		if m, _ := n1.node.Member("n3"); m.Status != membership.StatusStopped {
			t.Errorf("n3 is %s, want %s", m.Status, membership.StatusStopped)
		}
		if err := errors.Join(n1.put(t.Context(), "cart", "tea", vectorclock.Clock{}), os.Remove(obstacle)); err != nil {
			t.Fatal(err)
		}
		c.Restart("n3")
		waitAll(t, c)
	})
}

// A node whose disk hangs also shuts down, or clients would keep trying it first.
func TestNodeShutsDownWhenItsDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		release := make(chan struct{})
		st := &store{node: c.Node("n3"), disk: disk{t.TempDir(), func(*os.File) error {
			<-release
			return nil
		}}}
		ended := make(chan any, 1)
		go func() {
			defer func() { ended <- recover() }()
			st.save(record{Key: "cart"})
		}()
		time.Sleep(time.Minute)
		if m, _ := c.Node("n1").Member("n3"); m.Status != membership.StatusDown {
			t.Errorf("n3 is %s, want %s", m.Status, membership.StatusDown)
		}
		close(release)
		if <-ended == nil {
			t.Error("the store keeps running without its node after the disk recovers")
		}
	})
}

// A replica that fails during read repair does not count, and the read uses the third.
// Each of the two fails in turn, because either may reply first.
func TestReadSurvivesFailedRepair(t *testing.T) {
	for _, broken := range [][]string{{"n2"}, {"n3"}, {"n2", "n3"}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			waitAll(t, c)
			n1 := client{c.Node("n1")}
			var s siblings
			_, err := s.Put(&vectorclock.Clock{}, "n1", "=milk")
			_, kept := genserver.Call[struct{}](t.Context(), n1.node.Kernel(), "kv", "merge", entry{fingerprint(n1.node.Ring()), "cart", encode(s)})
			for _, id := range broken {
				err = errors.Join(err, os.Mkdir(filepath.Join(c.disks[id], "new.kv"), 0o700))
			}
			if err := errors.Join(err, kept); err != nil {
				t.Fatal(err)
			}
			want, wantErr := "[milk]", error(nil)
			if len(broken) == quorum {
				want, wantErr = "[]", errQuorum
			}
			if got, _, err := n1.get(t.Context(), "cart"); fmt.Sprint(got) != want || !errors.Is(err, wantErr) {
				t.Errorf("without the disks of %v the key has %v, %v; want %v, %v", broken, got, err, want, wantErr)
			}
		})
	}
}
