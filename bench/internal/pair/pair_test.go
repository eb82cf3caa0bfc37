package pair_test

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/system"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The test binary also serves as the server process.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == pair.Flag {
		if err := pair.Serve(os.Args[2], os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	testenv.Main(m)
}

// remote returns the systems that serve other processes.
func remote() (all []system.System) {
	for _, s := range slices.Concat(system.All(), system.Routed()) {
		if s.Serve != nil {
			all = append(all, s)
		}
	}
	return all
}

// Every system must echo its calls and deliver the casts that it accepts. Otherwise its results would be meaningless.
func TestEverySystemAnswersAndDelivers(t *testing.T) {
	for _, s := range remote() {
		t.Run(s.Name, func(t *testing.T) {
			p, err := pair.Start(s)
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			outstanding := 8
			if s.CallsMax > 0 {
				outstanding = s.CallsMax
			}
			if _, err := load.Rate(p, outstanding, 20*time.Millisecond); err != nil {
				t.Errorf("calls: %v", err)
			}
			if _, err := load.StructRate(p, outstanding, 20*time.Millisecond); (err == nil) != (s.Codec != "") {
				t.Errorf("struct calls with codec %q: got error %v", s.Codec, err)
			}
			if s.CallsMax == 1 {
				return
			}
			f, err := load.OneWay(p, 1000, 100)
			if err != nil || f.Sent != 100 || f.Delivered != 100 {
				t.Errorf("%+v, %v, want 100 casts sent and delivered", f, err)
			}
		})
	}
}

// A serving process must be gone when its pair is closed, and calls must fail
// when it is killed.
func TestServingProcessEnds(t *testing.T) {
	s, err := system.ByName("tcp multiplexed")
	if err != nil {
		t.Fatal(err)
	}
	p, err := pair.Start(s)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	if _, err := p.Wait(0, time.Second); err == nil {
		t.Error("the serving process answers after its end")
	}

	p, err = pair.Start(s)
	if err != nil {
		t.Fatal(err)
	}
	var calls sync.WaitGroup
	calls.Go(func() {
		for {
			if _, err := p.Call(nil, []byte("x")); err != nil {
				return
			}
		}
	})
	p.Kill()
	calls.Wait()
	p.Close()
}

// each runs a benchmark against each of the systems that allows that many outstanding calls.
func each(b *testing.B, systems []system.System, outstanding int, run func(b *testing.B, p *pair.Pair)) {
	for _, s := range systems {
		if s.CallsMax > 0 && s.CallsMax < outstanding {
			continue
		}
		b.Run("peer="+s.Name, func(b *testing.B) {
			p, err := pair.Start(s)
			if err != nil {
				b.Fatal(err)
			}
			defer p.Close()
			b.ReportAllocs()
			run(b, p)
		})
	}
}

// BenchmarkCall times calls between two processes. The allocations are the client's only.
func BenchmarkCall(b *testing.B) {
	for _, outstanding := range []int{1, 64, 1024} {
		b.Run(fmt.Sprintf("outstanding=%d", outstanding), func(b *testing.B) {
			each(b, remote(), outstanding, func(b *testing.B, p *pair.Pair) {
				req := make([]byte, load.Small)
				b.SetParallelism((outstanding + runtime.GOMAXPROCS(0) - 1) / runtime.GOMAXPROCS(0))
				if outstanding == 1 {
					for b.Loop() {
						if _, err := p.Call(nil, req); err != nil {
							b.Fatal(err)
						}
					}
					return
				}
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						if _, err := p.Call(nil, req); err != nil {
							b.Error(err)
							return
						}
					}
				})
			})
		})
	}
}

// BenchmarkStructCall times calls with a struct, 64 at a time, for a fixed duration.
// It reports the CPU time of both processes, which depends less on other load than the
// rate does.
func BenchmarkStructCall(b *testing.B) {
	const outstanding = 64
	systems := slices.DeleteFunc(remote(), func(s system.System) bool { return s.Codec == "" })
	each(b, systems, outstanding, func(b *testing.B, p *pair.Pair) {
		cpu := func() time.Duration {
			server, _ := measure.OfProcess(p.PID())
			return server + measure.Process.Now()
		}
		before := cpu()
		calls, err := load.StructRate(p, outstanding, time.Second)
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(cpu()-before)/float64(calls.Calls+calls.Warm), "cpu-ns/call")
		b.ReportMetric(calls.Rate(), "calls/s")
	})
}

// BenchmarkCast times casts from one process to another, until the last has
// arrived.
func BenchmarkCast(b *testing.B) {
	for _, size := range []int{64, 1 << 10, 64 << 10} {
		b.Run(fmt.Sprintf("size=%d", size), func(b *testing.B) {
			each(b, remote(), 2, func(b *testing.B, p *pair.Pair) {
				b.SetBytes(int64(size))
				f, err := load.OneWay(p, size, b.N)
				if err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(float64(f.Lost())/float64(b.N), "lost/op")
			})
		})
	}
}

func TestUnknownSystemIsAnError(t *testing.T) {
	for _, name := range []string{"no such", "channel"} {
		if err := pair.Serve(name, nil, nil); err == nil {
			t.Errorf("%q is served", name)
		}
	}
}

// A path must cost at least its delay and its transmission time, or the rows that use it
// measure loopback.
func TestPathDelaysAndLimits(t *testing.T) {
	path := pair.Path{RTT: 10 * time.Millisecond, Rate: 10_000_000}
	for _, name := range []string{"genserver", "grpc unary tls"} {
		t.Run(name, func(t *testing.T) {
			s, err := system.ByName(name)
			if err != nil {
				t.Fatal(err)
			}
			p, err := pair.StartOver(s, path)
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			if got, err := load.Latency(p, 0); err != nil || time.Duration(got.P50) < path.RTT {
				t.Errorf("a call took %v, want at least %v: %v", time.Duration(got.P50), path.RTT, err)
			}
			if got, err := load.Transfers(p, 2<<20, 0); err != nil || got > float64(path.Rate) {
				t.Errorf("got %.0f B/s, want at most %d: %v", got, path.Rate, err)
			}
		})
	}
}
