//go:build unix

package genserver_test

import (
	"context"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// BenchmarkQuietServers calls each of 5,000 servers in turn, every 0.2 s. Most of that time is idle, so
// the figure of interest is the CPU time of the process, which includes the servers' timers.
func BenchmarkQuietServers(b *testing.B) {
	k := loopback(b, "a")
	names := make([]string, 5000)
	for i := range names {
		names[i] = strconv.Itoa(i)
		s, err := genserver.Start(k, names[i], serveEcho)
		if err != nil {
			b.Fatal(err)
		}
		defer s.Kill()
	}
	round := func() {
		next := time.After(200 * time.Millisecond)
		for _, name := range names {
			if _, err := genserver.Call[int](context.Background(), k, name, "echo", 1); err != nil {
				b.Fatal(err)
			}
		}
		<-next
	}

	round()
	before := cpuTime(b)
	for b.Loop() {
		round()
	}
	b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N*len(names)), "cpu-ns/call")
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
