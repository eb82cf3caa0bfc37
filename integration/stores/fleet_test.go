//go:build (postgres || mysql || vitess) && linux

package stores_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// The load keeps updating half of the keys. The others are written once, and stay dormant.
const ledgerKeys, ledgerCallers = 1000, 8

// A fleet is a cluster of host processes, and a member in this process that calls them.
type fleet struct {
	*testing.T
	dir   string
	node  *membership.Cluster
	hosts map[string]*proc.Process
	addrs map[string]string

	unmigrated bool // its hosts may use the compatibility adapter

	// The calls of the ledger.
	update func(ctx context.Context, key string, n int) error
	read   func(ctx context.Context, key string) ([]int, error)

	failure         atomic.Pointer[error] // the latest
	acked           [ledgerKeys][]int     // each key has one caller
	updates, failed atomic.Int64
}

func newFleet(t *testing.T) *fleet {
	node, err := membership.Start(t.Context(), membership.Config{ID: "driver", Addr: "127.0.0.1:0", Insecure: true})
	must(t, err)
	f := &fleet{
		T: t, dir: t.TempDir(), node: node,
		hosts: make(map[string]*proc.Process), addrs: make(map[string]string),
	}
	client := entity.NewClient(t.Context(), node, "ledger")
	f.update = func(ctx context.Context, key string, n int) error {
		_, err := entity.Call[struct{}](ctx, client, key, "append", n)
		return err
	}
	f.read = func(ctx context.Context, key string) ([]int, error) {
		return entity.Call[[]int](ctx, client, key, "read", struct{}{})
	}
	t.Cleanup(func() {
		f.killAll()
		node.Close()
		log, _ := os.ReadFile(filepath.Join(f.dir, "log"))
		if !f.unmigrated && bytes.Contains(log, []byte("compatibility adapter")) {
			t.Error("a host has used the compatibility adapter, so the run has missed the native path")
		}
		if t.Failed() {
			t.Logf("the hosts' log ends with:\n%s", log[max(0, len(log)-8<<10):])
		}
	})
	return f
}

// start runs the host program of a directory, and waits until it is ready.
func (f *fleet) start(programs, id string, args ...string) {
	f.Helper()
	log, err := os.OpenFile(filepath.Join(f.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(f.T, err)
	defer log.Close()
	cmd := exec.Command(filepath.Join(programs, "host"), append(args, "-id", id, "-join", f.node.Addr())...)
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p, err := proc.Start(cmd)
	must(f.T, err)
	f.hosts[id] = p
	f.addrs[id] = p.Line(f.T)
}

// stop makes a host drain and exit.
func (f *fleet) stop(id string) {
	f.Helper()
	must(f.T, f.hosts[id].Process.Signal(syscall.SIGTERM))
	must(f.T, f.hosts[id].Wait())
	delete(f.hosts, id)
}

func (f *fleet) kill(id string) {
	f.hosts[id].Process.Kill()
	f.hosts[id].Wait()
	delete(f.hosts, id)
}

func (f *fleet) killAll() {
	for id := range f.hosts {
		f.kill(id)
	}
}

// command runs the clusterluck program of a directory against a host.
func (f *fleet) command(programs, id string, code int, want string, args ...string) {
	f.Helper()
	cmd := exec.CommandContext(f.Context(), filepath.Join(programs, "clusterluck"), append(args, "--insecure", "-H", f.addrs[id])...)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		f.Fatalf("%q on %s: %v, want exit code %d and %q:\n%s", args, id, err, code, want, out)
	}
}

func (f *fleet) await(what string, done func() bool) {
	f.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); pause(f.Context(), 10*time.Millisecond) {
		if time.Now().After(deadline) {
			f.Fatalf("timed out waiting until %s; the latest failure is %q", what, f.lastFailure())
		}
	}
}

// lastFailure returns the error of the latest update that has failed, or "".
func (f *fleet) lastFailure() string {
	if err := f.failure.Load(); err != nil {
		return (*err).Error()
	}
	return ""
}

func (f *fleet) wantMembers(ids ...string) {
	f.Helper()
	f.await(fmt.Sprint("the members are ", ids), func() bool {
		return slices.EqualFunc(f.node.Members(), ids, func(m membership.Member, id string) bool { return m.ID == id })
	})
}

// underLoad runs the steps in order, with updates before, during and after each. It then
// checks the states.
func (f *fleet) underLoad(steps ...func()) {
	f.Helper()
	ctx, stop := context.WithTimeout(f.Context(), 5*time.Minute)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for caller := range ledgerCallers {
		callers.Go(func() {
			for n := caller; pause(ctx, time.Millisecond); n += ledgerCallers {
				key := n
				if n >= ledgerKeys {
					key = n % (ledgerKeys / 2 / ledgerCallers * ledgerCallers)
				}
				call, cancel := context.WithTimeout(f.Context(), 2*time.Second)
				if err := f.update(call, fmt.Sprint(key), n); err != nil {
					f.failure.Store(&err)
					f.failed.Add(1)
				} else {
					f.acked[key] = append(f.acked[key], n)
					f.updates.Add(1)
				}
				cancel()
			}
		})
	}
	progress := func() {
		want := f.updates.Load() + 2*ledgerKeys
		f.await("updates succeed", func() bool { return f.updates.Load() >= want })
	}
	progress()
	for _, step := range steps {
		step()
		progress()
	}
	stop()
	callers.Wait()
	f.check()
}

// check reads every key. A failed update may or may not be there.
func (f *fleet) check() {
	f.Helper()
	lost, repeated := 0, 0
	for key, acked := range f.acked {
		ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
		entries, err := f.read(ctx, fmt.Sprint(key))
		cancel()
		must(f.T, err)
		for _, n := range acked {
			if !slices.Contains(entries, n) {
				lost++
			}
		}
		slices.Sort(entries)
		repeated += len(entries) - len(slices.Compact(entries))
	}
	f.Logf("%d updates acknowledged, %d lost, %d repeated; %d calls failed", f.updates.Load(), lost, repeated, f.failed.Load())
	if lost+repeated > 0 {
		f.Fail()
	}
}
