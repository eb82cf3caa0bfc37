//go:build unix

package genserver_test

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var touch = genserver.Method[string, int]{Server: "rooms", Name: "touch"}

// BenchmarkChildren compares a call through the parent with a call by the child's name. The children are running, and
// the calls visit them in turn. B/child is the live memory of a child that has handled one call, with its stack.
func BenchmarkChildren(b *testing.B) {
	for _, n := range []int{10, 100_000} {
		b.Run(fmt.Sprintf("children=%d", n), func(b *testing.B) {
			cookie := transport.NewCookie()
			here, there := startBenchKernel(b, "a", cookie), startBenchKernel(b, "b", cookie)
			here.Know("b", there.Addr())

			keys, names := make([]string, n), make([]string, n)
			for i := range keys {
				keys[i] = strconv.Itoa(i)
			}
			before := memoryAfterGC()
			startRooms(b, there, keys, names)
			after := memoryAfterGC()
			perChild := float64(after.HeapAlloc+after.StackInuse-before.HeapAlloc-before.StackInuse) / float64(n)

			for _, from := range []struct {
				name    string
				k       *transport.Kernel
				callers int // for each CPU; 0 for one caller
			}{{"local", there, 0}, {"local-parallel", there, 16}, {"remote", here, 0}, {"remote-parallel", here, 16}} {
				for _, via := range []string{"name", "parent"} {
					call := func(i int) {
						m := touch
						if via == "name" {
							m = touch.On(names[i%n])
						}
						if _, err := m.Call(context.Background(), from.k, "b", keys[i%n]); err != nil {
							b.Error(err)
						}
					}
					b.Run(fmt.Sprintf("from=%s/via=%s", from.name, via), func(b *testing.B) {
						callInTurn(b, from.callers, call)
						if n > 1000 { // a few children disappear in the noise
							b.ReportMetric(perChild, "B/child")
						}
					})
				}
			}
		})
	}
}

func startBenchKernel(b *testing.B, id, cookie string) *transport.Kernel {
	k, err := transport.Start(context.Background(), transport.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { k.Close() })
	return k
}

// startRooms starts a child for each key, and stores the names of the children.
func startRooms(b *testing.B, k *transport.Kernel, keys, names []string) {
	initRoom := func(_ context.Context, s *genserver.Server, key string) error {
		i, err := strconv.Atoi(key)
		names[i] = s.Name()
		touch.On(s.Name()).Handle(s, func(context.Context, genserver.From, string) (int, error) { return 1, nil })
		return err
	}
	parent, err := genserver.Start(k, touch.Server, func(_ context.Context, s *genserver.Server) error {
		genserver.NewChildren(s, time.Hour, initRoom).Route(touch, func(key string) string { return key })
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { parent.Stop(context.Background()) })

	for _, key := range keys {
		if _, err := touch.Call(context.Background(), k, k.ID(), key); err != nil {
			b.Fatal(err)
		}
	}
}

// callInTurn times call with successive numbers, from the given number of goroutines for each CPU, or from one.
func callInTurn(b *testing.B, callers int, call func(i int)) {
	before := cpuTime(b)
	defer func() { b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/call") }()

	if callers == 0 {
		for i := 0; b.Loop(); i++ {
			call(i)
		}
		return
	}

	var offset atomic.Int64
	b.SetParallelism(callers)
	b.RunParallel(func(pb *testing.PB) {
		for i := int(offset.Add(3001)); pb.Next(); i++ {
			call(i)
		}
	})
}
