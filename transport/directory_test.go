package transport_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/clusterluck/clusterluck/transport"
)

// An idleService is never sent a request.
type idleService struct {
	transport.Service
	id int
}

// unlistening returns a kernel without a listener.
func unlistening(t testing.TB) *transport.Kernel {
	t.Helper()
	k, err := transport.Start(context.Background(), transport.Config{ID: "a", Insecure: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { k.Close() })
	return k
}

func mustRegister(t testing.TB, k *transport.Kernel, name string, s transport.Service) {
	t.Helper()
	if err := k.Register(name, s); err != nil {
		t.Fatal(err)
	}
}

func memoryAfterGC() (m runtime.MemStats) {
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return m
}

// The table grows, shrinks and reuses names here, while a reader must always find a
// name that stays registered.
func TestRegistryMatchesAMap(t *testing.T) {
	k, rng := unlistening(t), rand.New(rand.NewPCG(1, 2))
	model := map[string]transport.Service{"fixed": idleService{id: -1}}
	mustRegister(t, k, "fixed", model["fixed"])
	var stop atomic.Bool
	var reader sync.WaitGroup
	defer reader.Wait()
	defer stop.Store(true)
	reader.Go(func() {
		for !stop.Load() {
			if _, ok := k.Lookup("fixed"); !ok {
				t.Error("a concurrent Lookup missed a registered name")
				return
			}
		}
	})
	for i := range 40_000 {
		name := strconv.Itoa(rng.IntN(500))
		if got, ok := k.Lookup(name); got != model[name] || ok != (got != nil) {
			t.Fatalf("step %d: Lookup(%q) = %v, %v, want %v", i, name, got, ok, model[name])
		}
		if growing := i/5000%2 == 0; growing && rng.IntN(4) > 0 {
			if err := k.Register(name, idleService{id: i}); (err == nil) != (model[name] == nil) {
				t.Fatalf("step %d: Register(%q) = %v while the name has %v", i, name, err, model[name])
			} else if err == nil {
				model[name] = idleService{id: i}
			}
		} else {
			k.Unregister(name, model[name], nil)
			delete(model, name)
		}
		if i%500 == 0 {
			if names := k.Names(); len(names) != len(model) || slices.ContainsFunc(names, func(n string) bool { return model[n] == nil }) {
				t.Fatalf("step %d: Names() = %v, want the keys of %v", i, names, model)
			}
		}
	}
}

func TestRegistryCostIsConstantPerName(t *testing.T) {
	const n = 5000
	k := unlistening(t)
	before := memoryAfterGC()
	for round := range 4 {
		for i := range n {
			mustRegister(t, k, strconv.Itoa(round*n+i), idleService{})
		}
		name := strconv.Itoa(round * n)
		if allocs := testing.AllocsPerRun(100, func() { k.Lookup(name); k.Lookup("absent") }); allocs != 0 {
			t.Errorf("Lookup allocates %v times, want 0", allocs)
		}
		for i := range n {
			k.Unregister(strconv.Itoa(round*n+i), idleService{}, nil)
		}
	}
	after := memoryAfterGC()
	if each := (after.TotalAlloc - before.TotalAlloc) / (4 * n); each > 1000 {
		t.Errorf("registering and unregistering a name allocates %d bytes, want at most 1,000", each)
	}
	if kept := int64(after.HeapAlloc - before.HeapAlloc); kept > 100<<10 {
		t.Errorf("%d bytes remain in use after all names are gone, want at most 100 KiB", kept)
	}
}

func BenchmarkLookup(b *testing.B) {
	for _, n := range []int{4, 1000, 100_000} {
		b.Run(fmt.Sprintf("servers=%d", n), func(b *testing.B) {
			k, names := unlistening(b), make([]string, n)
			for i := range names {
				names[i] = "server-" + strconv.Itoa(i)
				mustRegister(b, k, names[i], idleService{})
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				k.Lookup(names[i%n])
			}
		})
	}
}
