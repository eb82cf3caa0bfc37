//go:build unix

package transport_test

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
)

// BenchmarkIdleLinks measures the cost of an idle connection at each end: memory including goroutine stacks, and CPU time and
// garbage per second. One operation is one idle second. Links take eight seconds to become idle, so the rates cover only the
// second half of the run:
//
//	go test -run '^$' -bench IdleLinks -benchtime 30x ./transport
func BenchmarkIdleLinks(b *testing.B) {
	for _, n := range []int{8, 32} {
		for _, quiet := range []bool{false, true} {
			b.Run(fmt.Sprintf("nodes=%d/quiet=%v", n, quiet), func(b *testing.B) { benchmarkIdleLinks(b, n, quiet) })
		}
	}
}

func benchmarkIdleLinks(b *testing.B, n int, quiet bool) {
	nodes := make([]*transport.Kernel, n)
	for i := range nodes {
		nodes[i] = node(b, fmt.Sprint("n", i), func(c *transport.Config) { c.QuietIdle = quiet })
		nodes[i].Register("echo", prompt{})
	}
	before := usage()
	for i, k := range nodes {
		for _, to := range nodes[:i] {
			if _, err := k.Connect(b.Context(), to.Addr()); err != nil {
				b.Fatal(err)
			}
		}
	}
	for _, k := range nodes { // use every link, since one that was never used costs less
		for _, to := range nodes {
			if k != to {
				k.Call(b.Context(), to.ID(), "echo", transport.Message{Body: make([]byte, 100)})
				k.Cast(b.Context(), to.ID(), "echo", transport.Message{Body: make([]byte, 100)})
			}
		}
	}
	ends := float64(n * (n - 1))
	var start use
	var began time.Duration
	half := (b.N + 1) / 2
	for i := range b.N {
		if i == b.N-half { // the links are idle by now, if b.N is large enough
			start, began = usage(), processor()
		}
		<-time.After(time.Second)
	}
	took := processor() - began
	end := usage()
	b.ReportMetric(float64(end.memory-before.memory)/ends, "B/end")
	b.ReportMetric(float64(end.stack-before.stack)/ends, "stack-B/end")
	b.ReportMetric(float64(end.goroutines-before.goroutines)/ends, "goroutines/end")
	b.ReportMetric(float64(end.garbage-start.garbage)/ends/float64(half), "garbage-B/end/s")
	b.ReportMetric(float64(took)/ends/float64(half), "cpu-ns/end/s")
	b.ReportMetric(0, "ns/op")
}

// A use is a snapshot of the process's resources, taken after garbage collection.
type use struct {
	memory, stack, garbage uint64 // bytes
	goroutines             int
}

func usage() use {
	for range 4 { // empties the pools and shrinks the stacks
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return use{m.HeapAlloc + m.StackInuse, m.StackInuse, m.TotalAlloc, runtime.NumGoroutine()}
}

// processor returns the CPU time that the process has used so far.
func processor() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// A process that was paused has received nothing meanwhile. It must not mistake that for silent peers and close its links.
func TestPausedNodeKeepsItsLinks(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const every = 200 * time.Millisecond
	if addr := os.Getenv("STAND_STILL"); addr != "" { // the child process
		k := node(t, fmt.Sprint("still", os.Getpid()), func(c *transport.Config) { c.PingEvery, c.PingTimeout = every, 3*every })
		if _, err := k.Connect(t.Context(), addr); err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, os.Stdin)
		return
	}
	downs := make(chan transport.Event, 10)
	k := node(t, "watcher", func(c *transport.Config) {
		c.OnEvent = func(e transport.Event) {
			if e.Kind == transport.LinkDown {
				downs <- e
			}
		}
	})
	// Each pause is one trial. Several nodes pause at once, so that their waits overlap.
	var children []*os.Process
	for range 3 {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPausedNodeKeepsItsLinks$")
		cmd.Env = append(os.Environ(), "STAND_STILL="+k.Addr())
		_, err := cmd.StdinPipe() // the child exits if this process does
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() }) // the end of the test's context kills it
		children = append(children, cmd.Process)
	}
	signalAll := func(s os.Signal) {
		for _, child := range children {
			if err := child.Signal(s); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitLinks(t, k, len(children))
	for range testenv.Size(2, 5, 5) {
		signalAll(syscall.SIGSTOP)
		<-time.After(5 * every)
		signalAll(syscall.SIGCONT)
		<-time.After(2 * every)
	}
	select {
	case e := <-downs:
		t.Errorf("the link ended: %v", e.Err)
	default:
	}
}
