//go:build postgres && linux

package stores_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// memoryRelease is the release that can neither be told to drain nor move states to a store.
const memoryRelease = "2bd4d347ae77bdc9f827015e4bdf54d9cf556ca8"

// Each subtest runs hosts as processes under load, and checks that every acknowledged update
// is there exactly once in the end.
func TestPostgresProcessesLoseNothing(t *testing.T) {
	old, current := buildPrograms(t)
	t.Run("pause", func(t *testing.T) {
		f := newFleet(t)
		for _, id := range []string{"a", "b", "c"} {
			f.start(current, id, "-failover-delay", "30s")
		}
		f.underLoad(func() {
			must(t, f.hosts["b"].Process.Signal(syscall.SIGSTOP))
			pause(t.Context(), 10*time.Second)
			f.await("b is down", func() bool { m, _ := f.node.Member("b"); return m.Status == membership.StatusDown })
			must(t, f.hosts["b"].Process.Signal(syscall.SIGCONT))
			f.await("b is up", func() bool { m, _ := f.node.Member("b"); return m.Status == membership.StatusAlive })
		})
	})
	t.Run("commands", func(t *testing.T) {
		f := newFleet(t)
		for _, id := range []string{"a", "b", "c", "d", "e"} {
			f.start(current, id)
		}
		f.underLoad(
			func() { f.command(current, "b", 0, `"ok"`, "leave") },
			func() { f.command(current, "a", 0, "is drained", "drain", "c") },
			func() { f.command(current, "a", 0, "hosts entities again", "drain", "c", "--undo") },
			func() { f.command(current, "a", 0, "drained first", "plan", "remove", "c", "d") },
			func() { f.command(current, "a", 0, "done", "commit", "--yes") },
			func() { f.command(old, "e", 0, `"ok"`, "leave", "--timeout", "1m") },
			func() { f.command(current, "a", 1, "no other host", "leave") },
		)
		f.wantMembers("a", "driver")
	})
	t.Run("commands in a mixed cluster", func(t *testing.T) {
		f := newFleet(t)
		f.start(old, "a")
		f.start(old, "b")
		f.start(current, "c")
		f.start(current, "d")
		const refusal = "cannot be told to drain"
		f.underLoad(func() {
			f.command(current, "b", 1, refusal, "leave")
			f.command(current, "a", 1, refusal, "remove", "b")
			f.command(old, "c", 1, refusal, "remove", "b")
			f.command(current, "a", 1, "without this command", "drain", "b")
			f.command(current, "a", 0, refusal, "plan", "remove", "b")
		}, func() {
			f.command(current, "a", 0, `"ok"`, "remove", "d") // the command drains d, because a would not
		}, func() {
			f.stop("b")
			f.command(current, "c", 0, `"ok"`, "remove", "b")
		})
		f.wantMembers("a", "c", "driver")
	})
	for name, surge := range map[string]bool{"rollout in place": false, "rollout with surge": true} {
		t.Run(name, func(t *testing.T) { rollOutStore(t, old, current, surge) })
	}
}

// rollOutStore replaces old hosts in memory mode by current ones on PostgreSQL.
func rollOutStore(t *testing.T, old, current string, surge bool) {
	f, url := newFleet(t), newServer(t).url()
	var steps []func()
	for _, id := range []string{"a", "b", "c"} {
		f.start(old, id)
		stop := func() { f.stop(id) }
		if surge {
			steps = append(steps, func() { f.start(current, id+"2", "-store", url) }, stop)
		} else {
			steps = append(steps, stop, func() { f.start(current, id, "-store", url) })
		}
	}
	f.underLoad(steps...)
	f.killAll() // now only the database has the states
	f.start(current, "z", "-store", url)
	f.check()
}

// buildPrograms returns two directories with the programs host and clusterluck: those of
// memoryRelease, and those of this checkout.
func buildPrograms(t *testing.T) (old, current string) {
	const host = "./integration/stores/testdata/host"
	tree := checkOut(t, memoryRelease, host)
	old, current = t.TempDir(), t.TempDir()
	runIn(t, tree, "go", "build", "-buildvcs=false", "-o", old, host, "./cmd/clusterluck")
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", current, host, "./cmd/clusterluck")
	return old, current
}

// checkOut returns a directory with the files of a release, and with one program of this checkout.
func checkOut(t *testing.T, release, program string) string {
	tree := t.TempDir()
	runIn(t, root, "bash", "scripts/unpack.sh", release, tree)
	must(t, os.CopyFS(filepath.Join(tree, program), os.DirFS(filepath.Join(root, program))))
	return tree
}
