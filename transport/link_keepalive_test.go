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
)

// BenchmarkIdleLinks tells what a connection costs that carries nothing, at each of its
// ends: memory with the stacks of its goroutines, and what a second takes of processor
// and garbage. An operation is a second of silence. Connections rest after eight, and
// what the last half of the seconds took is told:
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
	for _, k := range nodes { // one that was never used costs less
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
		if i == b.N-half { // they rest by now, if it takes long enough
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

// A use is what the process takes, after a garbage collection.
type use struct {
	memory, stack, garbage uint64 // bytes
	goroutines             int
}

func usage() use {
	for range 4 { // what pools keep is gone, and stacks are short
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return use{m.HeapAlloc + m.StackInuse, m.StackInuse, m.TotalAlloc, runtime.NumGoroutine()}
}

// processor returns how much of it the process took so far.
func processor() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// A process that stood still has not heard its nodes because it did not listen. It must
// not give them up for that.
func TestNodeThatStoodStillKeepsItsLinks(t *testing.T) {
	const every = 200 * time.Millisecond
	if addr := os.Getenv("STAND_STILL"); addr != "" { // the process
		k := node(t, "still", func(c *transport.Config) { c.PingEvery, c.PingTimeout = every, 3*every })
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
	still := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestNodeThatStoodStillKeepsItsLinks$")
	still.Env = append(os.Environ(), "STAND_STILL="+k.Addr())
	stdin, err := still.StdinPipe()
	if err == nil {
		err = still.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitLinks(t, k, 1)
	for range 5 {
		still.Process.Signal(syscall.SIGSTOP)
		<-time.After(5 * every)
		still.Process.Signal(syscall.SIGCONT)
		<-time.After(2 * every)
	}
	select {
	case e := <-downs:
		t.Errorf("the link ended: %v", e.Err)
	default:
	}
	stdin.Close()
	still.Wait()
}
