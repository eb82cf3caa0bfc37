package genserver_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// BenchmarkLoad sends 64-byte messages to one server over loopback.
func BenchmarkLoad(b *testing.B) {
	ctx, body := context.Background(), make([]byte, 64)
	here, there := loopback(b, "here"), loopback(b, "there")
	if _, err := here.Connect(ctx, there.Addr()); err != nil {
		b.Fatal(err)
	}
	s, err := genserver.Start(there, "echo", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, req []byte) ([]byte, error) { return req, nil })
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Kill()
	call := func(b *testing.B) {
		if _, err := genserver.Call[[]byte](ctx, here, "echo@there", "echo", body); err != nil {
			b.Error(err)
		}
	}
	for _, n := range []int{1, 64, 1024} {
		b.Run(fmt.Sprintf("outstanding=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			var calls atomic.Int64
			var callers sync.WaitGroup
			for range n {
				callers.Go(func() {
					for calls.Add(1) <= int64(b.N) {
						call(b)
					}
				})
			}
			callers.Wait()
		})
	}
	b.Run("cast", func(b *testing.B) {
		b.ReportAllocs()
		for range b.N {
			if err := genserver.Cast(ctx, here, "echo@there", "echo", body); err != nil {
				b.Fatal(err)
			}
		}
		call(b)
	})
}

// BenchmarkOptIns measures the median time of a lone call with and without SetInline, and
// 64 KiB casts with and without HandleBorrowed, over loopback.
func BenchmarkOptIns(b *testing.B) {
	ctx, small, large := context.Background(), make([]byte, 64), make([]byte, 64<<10)
	here, there := loopback(b, "here"), loopback(b, "there")
	if _, err := here.Connect(ctx, there.Addr()); err != nil {
		b.Fatal(err)
	}
	echo := func(_ context.Context, _ genserver.From, req []byte) ([]byte, error) { return req, nil }
	s, err := genserver.Start(there, "echo", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "own", echo)
		genserver.HandleBorrowed(s, "borrowed", echo)
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Kill()
	call := func(b *testing.B) {
		if _, err := genserver.Call[[]byte](ctx, here, "echo@there", "own", small); err != nil {
			b.Fatal(err)
		}
	}
	for _, inline := range []bool{true, false} {
		b.Run(fmt.Sprintf("inline=%t", inline), func(b *testing.B) {
			s.SetInline(inline)
			var times []time.Duration
			for b.Loop() {
				start := time.Now()
				call(b)
				times = append(times, time.Since(start))
			}
			slices.Sort(times)
			b.ReportMetric(float64(times[len(times)/2]), "p50-ns")
		})
	}
	for _, event := range []string{"own", "borrowed"} {
		b.Run("body="+event, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(len(large)))
			for range b.N {
				if err := genserver.Cast(ctx, here, "echo@there", event, large); err != nil {
					b.Fatal(err)
				}
			}
			call(b)
		})
	}
}
