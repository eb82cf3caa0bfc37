//go:build postgres && linux

package stores_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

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
		f.underLoad(
			func() { f.command(current, "a", 0, "is drained", "drain", "b") },
			func() { f.command(old, "a", 0, "is drained", "drain", "d") },
			func() { f.command(current, "a", 0, "hosts entities again", "drain", "b", "--undo") },
			func() { f.command(old, "c", 0, "hosts entities again", "drain", "d", "--undo") },
			func() { f.command(old, "c", 0, "ledger", "entity", "kinds") },
			func() { f.command(current, "a", 0, "ledger", "entity", "kinds") },
			func() { f.command(old, "c", 0, `"ok"`, "remove", "b") },
			func() { f.command(current, "a", 0, `"ok"`, "remove", "d") },
		)
		f.wantMembers("a", "c", "driver")
	})
	t.Run("pools in a mixed cluster", func(t *testing.T) { rollOutPool(t, old, current) })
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

// rollOutPool upgrades the members of a pool, drains one of each version with the command of the other, and rolls
// back. The hosts have the pool's servers, and this process sends the requests, none of which may fail.
func rollOutPool(t *testing.T, old, current string) {
	f, ids := newFleet(t), []string{"a", "b", "c"}
	for _, id := range ids {
		f.start(old, id, "-pool")
	}
	pool := f.node.Pool("relay")
	f.await("the pool has all members", func() bool { return pool.Ring().Len() == len(ids) })
	f.update = func(_ context.Context, key string, n int) error {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		_, err := membership.CallPool[struct{}](ctx, pool, membership.KeyCall{Key: key, Server: "relay", Event: "append", Value: relayed{key, n}})
		return err
	}

	replace := func(programs, id string) func() {
		return func() {
			f.stop(id)
			f.start(programs, id, "-pool")
		}
	}
	drain := func(programs, through, id string) func() {
		return func() {
			f.command(programs, through, 0, "relay", "drain", id)
			f.await(id+" has left the pool", func() bool { return !pool.Ring().Has(id) })
			f.command(programs, through, 0, "relay", "drain", id, "--undo")
			f.await(id+" is in the pool again", func() bool { return pool.Ring().Has(id) })
		}
	}
	f.underLoad(
		replace(current, "a"), drain(current, "a", "b"), drain(old, "b", "a"), replace(current, "b"), replace(current, "c"),
		replace(old, "a"), replace(old, "b"), replace(old, "c"),
	)
	if f.failed.Load() > 0 {
		t.Errorf("%d calls have failed, the last with %s", f.failed.Load(), f.lastFailure())
	}
}

// A relayed mirrors the type of that name in testdata/host.
type relayed struct {
	Key string
	N   int
}

// buildPrograms returns two directories with the programs host and clusterluck: those of
// the last release, and those of this checkout.
func buildPrograms(t *testing.T) (old, current string) {
	const host = "./integration/stores/testdata/host"
	tree := checkOut(t, host)
	old, current = t.TempDir(), t.TempDir()
	runIn(t, tree, "go", "build", "-buildvcs=false", "-o", old, host, "./cmd/clusterluck")
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", current, host, "./cmd/clusterluck")
	return old, current
}

// checkOut returns a directory with the files of the last release, and with one program of this checkout.
func checkOut(t *testing.T, program string) string {
	release, err := os.ReadFile(filepath.Join(root, "scripts/released"))
	must(t, err)
	tree := t.TempDir()
	runIn(t, root, "bash", "scripts/unpack.sh", strings.TrimSpace(string(release)), tree)
	must(t, os.RemoveAll(filepath.Join(tree, program)))
	must(t, os.CopyFS(filepath.Join(tree, program), os.DirFS(filepath.Join(root, program))))
	return tree
}
