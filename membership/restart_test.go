package membership_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

func TestWholeClusterRestartsFromDisk(t *testing.T) {
	ringOnDisk(t, 3, func(w *world) {
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n2", Weight: 7}))
		elapse(5 * time.Second)
		w.Kill("n1", "n2", "n3")
		for _, id := range []string{"n1", "n2", "n3"} {
			back := w.Restart(id)
			if got := ids(back); got != "n1 n2 n3" || weight(back, "n2") != 7 {
				t.Errorf("from its disk %s knows %q, and n2 with weight %d", id, got, weight(back, "n2"))
			}
		}
		if took := w.since(func() {}); took > 5*time.Second {
			t.Errorf("after %v they agreed", took)
		}
	})
}

// A change is on disk by the time its call returns.
func TestLocalChangeSurvivesCrash(t *testing.T) {
	ringOnDisk(t, 2, func(w *world) {
		w.Partition("n1") // no other node receives the change
		w.ok("insert", w.Node("n1").Insert(w.Context(), node("n3", 4)))
		if got := ids(w.Restart("n1")); got != "n1 n2 n3" {
			t.Errorf("a node that was killed after an insertion knows %q", got)
		}
	})
}

// Changes from other members are saved after a delay, so Close must flush them.
func TestCloseSavesRemoteChanges(t *testing.T) {
	ringOnDisk(t, 2, func(w *world) {
		w.ok("insert", w.Node("n2").Insert(w.Context(), node("n3", 4)))
		elapse(100 * time.Millisecond)
		w.ok("close", w.Node("n1").Close())
		w.Kill("n2")
		if got := ids(w.Restart("n1")); got != "n1 n2 n3" {
			t.Errorf("a node that was closed after an insertion by another knows %q", got)
		}
	})
}

func TestDisklessNodeRejoinsAfterRestart(t *testing.T) {
	ring(t, 3, func(w *world) {
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n2", Weight: 7}))
		w.Kill("n2")
		w.WaitAgree()
		if took := w.since(func() { w.Restart("n2") }); took > 35*time.Second {
			t.Errorf("it took %v", took)
		}
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		if got := weight(w.Node("n2"), "n2"); got != 7 {
			t.Errorf("the weight that it had is %d now", got)
		}
	})
}

// In the JavaScript library, members keep dialing the old address until an operator
// removes the node and inserts it again.
func TestNodeRestartsAtNewAddress(t *testing.T) {
	for _, disk := range []bool{true, false} {
		addr := map[string]string{}
		c := clustertest.Config{Node: func(c *membership.Config) {
			if addr[c.ID] != "" {
				c.Addr = addr[c.ID]
			}
			if !disk {
				c.Dir, c.Join = "", []string{"n1:7022"}
			}
		}}
		bubble(t, c, 3, func(w *world) {
			addr["n2"] = "n2:9000"
			w.Restart("n2")
			w.wantRing("n1 n2 n3", "n1", "n2", "n3")
			elapse(time.Minute)
			for _, id := range []string{"n1", "n3"} {
				if m, _ := w.Node(id).Member("n2"); m.Addr != "n2:9000" || m.Status != membership.StatusAlive {
					t.Errorf("with its disk %t: %s has n2 at %s, %s", disk, id, m.Addr, m.Status)
				}
			}
			w.Network().Refuse("n3") // so that n3 must dial n2
			w.Restart("n3")
			elapse(time.Minute)
			w.wantMesh()
		})
	}
}

// A node moves, loses its state, and restarts at its first address. It knows no members, and
// they dial its last address. Update must redirect them, although the node's entry already
// holds the first address.
func TestUpdateRedirectsToOriginalAddress(t *testing.T) {
	addr := "n3:7022"
	c := clustertest.Config{Node: func(c *membership.Config) {
		if c.ID == "n3" {
			c.Addr = addr
		}
	}}
	bubble(t, c, 3, func(w *world) {
		addr = "n3:9000"
		w.Restart("n3")
		w.WaitAgree()
		w.Kill("n3")
		w.Wipe("n3")
		addr = "n3:7022"
		w.Restart("n3")
		elapse(time.Minute)
		if !w.Node("n3").Alone() {
			t.Fatal("n3 was found at an address that no member should dial")
		}
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n3", Addr: addr}))
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
	})
}

// withClosedNode starts two nodes, makes n2 save its state several times, and closes it.
// It then calls change with the directory of n2, and runs test, whose start function
// restarts n2 in that directory.
func withClosedNode(t *testing.T, change func(dir string), test func(w *world, dir string, start func() error)) {
	t.Helper()
	var dir string
	c := clustertest.Config{Node: func(c *membership.Config) { dir = c.Dir }}
	bubble(t, c, 2, func(w *world) {
		w.ok("update", w.Node("n2").Update(w.Context(), membership.Node{ID: "n1", Weight: 7}))
		elapse(5 * time.Second)
		w.ok("close", w.Node("n2").Close())
		change(dir)
		test(w, dir, func() error {
			c, err := membership.Start(w.Context(), membership.Config{
				ID: "n2", Addr: "n2:7022", Insecure: true, Network: w.Network().Host("n2"), Dir: dir,
			})
			if err == nil {
				w.Cleanup(func() { c.Close() })
			}
			return err
		})
	})
}

func states(dir string) []string {
	paths, _ := filepath.Glob(filepath.Join(dir, "state.?"))
	return paths
}

// The JavaScript library crashes on some of these files, and reports the others only as
// invalid JSON.
func TestCorruptStateErrorExplainsRecovery(t *testing.T) {
	damage := map[string]func(string) error{
		"empty":     func(p string) error { return os.Truncate(p, 0) },
		"cut short": func(p string) error { return os.Truncate(p, 20) },
		"garbage":   func(p string) error { return os.WriteFile(p, []byte("null"), 0o600) },
		"bit flip": func(p string) error {
			data, err := os.ReadFile(p)
			data[len(data)/2] ^= 1
			return errors.Join(err, os.WriteFile(p, data, 0o600))
		},
	}
	for name, harm := range damage {
		t.Run(name, func(t *testing.T) {
			all := func(dir string) {
				for _, p := range states(dir) {
					if err := harm(p); err != nil {
						t.Fatal(err)
					}
				}
			}
			withClosedNode(t, all, func(w *world, dir string, start func() error) {
				err := start()
				if err == nil || !strings.Contains(err.Error(), dir) || !strings.Contains(err.Error(), "remove both files to start as a new node") {
					t.Fatalf("both states are damaged: %v", err)
				}
				for _, p := range states(dir) {
					w.ok("remove", os.Remove(p))
				}
				w.ok("start as the error says", start())
			})
		})
	}
}

func TestNodeStartsWithOneCorruptStateFile(t *testing.T) {
	one := func(dir string) {
		if err := os.Truncate(states(dir)[0], 10); err != nil {
			t.Fatal(err)
		}
	}
	withClosedNode(t, one, func(w *world, _ string, start func() error) { w.ok("start", start()) })
}

func TestUnusableOrForeignDirIsRejected(t *testing.T) {
	ringOnDisk(t, 1, func(w *world) {
		taken := w.TempDir()
		first, err := membership.Start(w.Context(), membership.Config{ID: "a", Addr: "n1:1", Ring: "r", Insecure: true, Network: w.Network().Host("n1"), Dir: taken})
		w.ok("start", err)
		w.ok("insert", first.Insert(w.Context(), node("b", 0)))
		start := func(id, ring, dir string) string {
			c, err := membership.Start(w.Context(), membership.Config{ID: id, Addr: "n1:2", Ring: ring, Insecure: true, Network: w.Network().Host("n1"), Dir: dir})
			if err == nil {
				c.Close()
				return "nothing"
			}
			return err.Error()
		}
		if got := start("a", "r", taken); !strings.Contains(got, "in use") {
			t.Errorf("a directory in use by another node: %s", got)
		}
		w.ok("close", first.Close())
		for _, tt := range []struct{ id, ring, dir, want string }{
			{"b", "r", taken, `belongs to node "a", not "b"; to keep that ID, set --id, CLUSTERLUCK_ID or Config.ID to "a"`},
			{"a", "s", taken, `belongs to ring "r"`},
			{"a", "r", belowFile(t), syscall.ENOTDIR.Error()},
			{"a", "r", readOnly(t), "give this node another directory"},
			{"a", "", taken, "nothing"},
		} {
			if got := start(tt.id, tt.ring, tt.dir); !strings.Contains(got, tt.want) {
				t.Errorf("node %s of ring %q in %s: %s, want %q", tt.id, tt.ring, tt.dir, got, tt.want)
			}
		}
	})
}

// belowFile returns a path whose parent is a regular file.
func belowFile(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(file, "dir")
}

// readOnly returns a directory in which this process cannot create the files of a node.
func readOnly(t *testing.T) string {
	t.Helper()
	if runtime.GOOS == "linux" && os.Geteuid() == 0 {
		return "/proc/self" // not writable even by root
	}
	dir := filepath.Join(t.TempDir(), "dir")
	if err := os.Mkdir(dir, 0o500); err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS == "windows" || os.Geteuid() == 0 {
		// The mode has no effect, so a directory takes the name of the first file.
		if err := os.Mkdir(filepath.Join(dir, "lock"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// A full disk does not stop a node. It rejects local changes, which it could not save,
// still applies remote ones, and reports each outage once.
func TestNodeSurvivesFullDisk(t *testing.T) {
	var dir string
	c := clustertest.Config{Node: func(c *membership.Config) {
		if c.ID == "n1" {
			dir = c.Dir
		}
	}}
	bubble(t, c, 2, func(w *world) {
		n1 := w.Node("n1")
		block := filepath.Join(dir, "state.new")
		if runtime.GOOS == "linux" { // every write to /dev/full fails with ENOSPC
			w.ok("fill the disk", os.Symlink("/dev/full", block))
			if err := n1.Insert(w.Context(), node("n3", 0)); err == nil || !strings.Contains(err.Error(), "free some disk space") {
				t.Errorf("a change when the disk is full: %v", err)
			}
			elapse(time.Minute) // the first attempt removes the symlink
		}
		// A directory with this name prevents the file from being created.
		w.ok("block the disk", os.MkdirAll(filepath.Join(block, "x"), 0o700))
		if err := n1.Insert(w.Context(), node("n3", 0)); err == nil || !strings.Contains(err.Error(), block) {
			t.Errorf("a change that is not on disk: %v", err)
		}
		w.ok("update elsewhere", w.Node("n2").Update(w.Context(), membership.Node{ID: "n2", Weight: 9}))
		elapse(time.Minute)
		if got := ids(n1); got != "n1 n2" || weight(n1, "n2") != 9 {
			t.Errorf("with a full disk n1 knows %q, and n2 with weight %d", got, weight(n1, "n2"))
		}
		w.ok("make room", os.RemoveAll(block))
		elapse(time.Minute)
		w.ok("insert", n1.Insert(w.Context(), node("n3", 0)))
		var told []membership.EventKind
		for _, e := range events(n1, membership.Unsaved, membership.Saved) {
			told = append(told, e.Kind)
		}
		for i, kind := range told { // one pair of events for each outage, however long
			if want := [...]membership.EventKind{membership.Unsaved, membership.Saved}[i%2]; kind != want {
				t.Errorf("with a temporarily full disk, n1 emitted %v", told)
			}
		}
		if len(told) < 2 || len(told) > 4 {
			t.Errorf("with a temporarily full disk, n1 emitted %v", told)
		}
	})
}

// Two processes with the same ID run on opposite sides of a partition. After it heals, all
// members agree on the earlier one, and the other emits a Clash event.
func TestDuplicateIDAcrossPartition(t *testing.T) {
	c := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir = ""
		if c.ID == "twin" {
			c.ID = "n2"
		}
	}}
	bubble(t, c, 3, func(w *world) {
		w.Partition("n2")
		w.WaitAgree()
		dup := w.Add("twin")
		w.ok("the twin meets", dup.Meet(w.Context(), "n1:7022"))
		elapse(time.Minute)
		w.Heal()
		elapse(time.Minute)
		for _, id := range []string{"n1", "n3"} {
			if m, _ := w.Node(id).Member("n2"); m.Addr != "n2:7022" || m.Status != membership.StatusAlive {
				t.Errorf("%s has n2 at %s, %s", id, m.Addr, m.Status)
			}
		}
		if told := events(dup, membership.Clash); len(told) != 1 {
			t.Errorf("the process that gave up its ID emitted %+v", told)
		}
		before := w.Network().Stats("*", "*").Bytes
		elapse(time.Minute)
		if rate := (w.Network().Stats("*", "*").Bytes - before) / 60; rate > 5000 {
			t.Errorf("gossip about the duplicate continues at %d bytes a second", rate)
		}
	})
}
