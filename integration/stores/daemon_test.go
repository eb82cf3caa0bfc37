//go:build (postgres || mysql || vitess) && linux

package stores_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

func newSandbox(t testing.TB) dbserver.Sandbox {
	// Not t.TempDir, whose parent an unprivileged user may be unable to enter.
	dir, err := os.MkdirTemp("", "stores")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	box, err := dbserver.NewSandbox(dir)
	must(t, err)
	return box
}

// A daemon is a server process that can be killed and started again.
type daemon struct {
	box     dbserver.Sandbox
	program string
	args    []string
	process *proc.Process
	killed  bool // by crash
}

// newDaemon returns a daemon that is not yet running. It ends with the test.
func newDaemon(t testing.TB, box dbserver.Sandbox, program string, args ...string) *daemon {
	d := &daemon{box: box, program: program, args: args}
	t.Cleanup(func() {
		d.logUnplannedExit(t)
		d.crash()
	})
	return d
}

// spawn starts the process with additional arguments.
func (d *daemon) spawn(args ...string) (err error) {
	d.killed = false
	d.process, err = proc.Start(d.box.Command(d.program, slices.Concat(d.args, args)...))
	return err
}

func (d *daemon) await(probe func(context.Context) error) error { return d.process.Await(probe) }

// crash kills the process, and waits until it has exited.
func (d *daemon) crash() {
	if d.process != nil {
		d.killed = true
		d.process.Kill()
	}
}

// logUnplannedExit tells a failed test that the process has ended by itself, which looks like stalled hosts.
func (d *daemon) logUnplannedExit(t testing.TB) {
	if !t.Failed() || d.process == nil || d.killed {
		return
	}
	select {
	case <-d.process.Done():
		text := d.process.Text()
		t.Logf("%s has ended (%v); its output ends with:\n%s", d.program, d.process.ProcessState, text[max(0, len(text)-32<<10):])
	default:
	}
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }
