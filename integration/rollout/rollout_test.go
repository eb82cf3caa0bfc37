package rollout_test

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestProcessesFollowTheGuide(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the command, and starts processes")
	}
	dir := t.TempDir()
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", dir, "../../cmd/clusterluck").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for name, test := range map[string]func(*fleet){"rename": renameUnderLoad, "stuck message": deliverStuckMessage} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newFleet(t, filepath.Join(dir, "clusterluck")))
		})
	}
}

func renameUnderLoad(f *fleet) {
	// Only the rewrite converts these keys.
	totals := make(ledger)
	for i := range testenv.Size(20, 200, 660) {
		totals.record(f, "original", fmt.Sprint("dormant", i), i+1)
	}
	l := startLoad(f)
	defer l.stop()
	l.rollOut("prepare")

	// The pauses leave messages of each shape for the other release to deliver.
	for _, step := range []struct{ release, queued string }{
		{"switch", oldRecord.Name},
		{"prepare", record.Name}, // the rollback
	} {
		f.operate(0, "entity pause sales", 0, "")
		l.advance()
		l.rollOut(step.release)
		if f.queued(step.queued) == 0 {
			f.Fatalf("no message to %s has waited for the release %q", step.queued, step.release)
		}
		f.operate(0, "entity resume sales", 0, "")
		f.await("the other release's messages have arrived", func() bool { return f.queued(step.queued) == 0 })
	}
	l.rollOut("switch")

	f.operate(0, "entity rewrite sales", 0, "no saved state needs Kind.Upgrade")
	f.await("no old message is queued", func() bool { return f.queued(oldRecord.Name) == 0 })
	l.rollOut("clean up")

	l.stop()
	var calls int64
	for i := range l.callers {
		maps.Copy(totals, l.callers[i].totals)
		calls += l.callers[i].calls.Load()
	}
	totals.verify(f)
	f.Logf("%d calls under load, %d states", calls, 2*len(totals))
}

func deliverStuckMessage(f *fleet) {
	totals := make(ledger)
	f.operate(0, "entity pause sales", 0, "")
	totals.record(f, "original", "tea", 450)
	f.deploy("hasty")
	f.operate(0, "entity resume sales", 0, "")
	f.operate(0, "check", 6, "kind sales: the receiver's release cannot handle at least 1 message")
	f.operate(0, "entity queue sales", 0, "Price")
	f.deploy("repair")
	totals.verify(f)
}

// A ledger holds the expected total of each key. Only its owner calls those keys.
type ledger map[string]int

// record adds a sale as the given release does, and checks the reply.
func (l ledger) record(f *fleet, release, key string, cents int) {
	ctx, cancel := context.WithTimeout(f.Context(), patience)
	defer cancel()
	l[key] += cents
	if got, err := releases[release].call(ctx, f.node, key, cents); got != l[key] || err != nil {
		f.Errorf("release %q, key %s: got the total %d, %v, want %d", release, key, got, err, l[key])
	}
}

// verify checks that no message is left, and that each sale has reached its key and its audit key once.
func (l ledger) verify(f *fleet) {
	f.await("the queue is empty", func() bool { return f.queued(oldRecord.Name)+f.queued(record.Name) == 0 })
	for key, total := range l {
		for _, key := range []string{key, auditPrefix + key} {
			ledger{key: total}.record(f, "clean up", key, 0)
		}
	}
	f.operate(0, "check", 0, "")
}

// A load has a caller for each host. It calls all hosts in the way of that host's release.
type load struct {
	fleet   *fleet
	callers [2]caller
	keys    int // of each caller
	stop    func()
}

type caller struct {
	release atomic.Value // of string
	calls   atomic.Int64
	totals  ledger
}

func startLoad(f *fleet) *load {
	var stopped atomic.Bool
	var running sync.WaitGroup
	l := &load{fleet: f, keys: testenv.Size(4, 16, 16), stop: func() {
		stopped.Store(true)
		running.Wait()
	}}
	for i := range l.callers {
		c := &l.callers[i]
		c.release.Store("original")
		c.totals = make(ledger)
		running.Go(func() {
			pace := time.Tick(testenv.Size[time.Duration](25, 5, 5) * time.Millisecond)
			for n := 0; !stopped.Load() && !f.Failed(); n++ {
				c.totals.record(f, c.release.Load().(string), fmt.Sprintf("busy%d-%d", i, n%l.keys), n+1)
				c.calls.Add(1)
				<-pace
			}
		})
	}
	return l
}

// rollOut replaces one host and its caller at a time.
func (l *load) rollOut(release string) {
	for i := range l.callers {
		l.fleet.restart(i, release)
		l.callers[i].release.Store(release)
		l.advance()
	}
}

// advance waits until every key has had another call.
func (l *load) advance() {
	for i := range l.callers {
		calls := &l.callers[i].calls
		want := calls.Load() + int64(l.keys) + 1
		l.fleet.await("calls succeed", func() bool { return calls.Load() >= want })
	}
}
