package genserver_test

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// BenchmarkServers starts idle servers and then stops them. Its figures are per server.
func BenchmarkServers(b *testing.B) {
	for _, n := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprintf("servers=%d", n), func(b *testing.B) {
			k, err := transport.Start(b.Context(), transport.Config{ID: "a", Insecure: true})
			if err != nil {
				b.Fatal(err)
			}
			defer k.Close()
			servers := make([]*genserver.Server, n)
			before := memoryAfterGC()
			var running runtime.MemStats
			for b.Loop() {
				for i := range servers {
					if servers[i], err = genserver.Start(k, strconv.Itoa(i), func(context.Context, *genserver.Server) error { return nil }); err != nil {
						b.Fatal(err)
					}
				}
				b.StopTimer()
				running = memoryAfterGC()
				b.StartTimer()
				for _, s := range servers {
					if err := s.Stop(context.Background()); err != nil {
						b.Fatal(err)
					}
				}
				clear(servers)
			}
			total := float64(b.N * n)
			b.ReportMetric(float64(b.Elapsed())/total, "ns/server")
			b.ReportMetric(float64(memoryAfterGC().TotalAlloc-before.TotalAlloc)/total, "alloc-B/server")
			b.ReportMetric(float64(int64(running.HeapAlloc+running.StackInuse-before.HeapAlloc-before.StackInuse))/float64(n), "live-B/server")
		})
	}
}

func memoryAfterGC() (m runtime.MemStats) {
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return m
}

// BenchmarkSupervisor starts a supervisor, makes all its children restart, and stops it. Its figures are per
// child, and must not grow with their number.
func BenchmarkSupervisor(b *testing.B) {
	for _, strategy := range []genserver.Strategy{genserver.OneForOne, genserver.OneForAll, genserver.RestForOne} {
		for _, n := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("strategy=%d/children=%d", strategy, n), func(b *testing.B) {
				k := loopback(b, "a")
				total := make(map[string]time.Duration)
				for b.Loop() {
					cycleChildren(b, k, strategy, n, func(step string, do func()) {
						began := time.Now()
						do()
						total[step] += time.Since(began)
					})
				}
				for step, took := range total {
					b.ReportMetric(float64(took)/float64(b.N*n), step+"-ns/child")
				}
			})
		}
	}
}
