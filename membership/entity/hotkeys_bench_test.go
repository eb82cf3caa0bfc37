package entity_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/hotkeys"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// BenchmarkMetering reports the cost of the meters and their sweeps, as a percentage of
// the cheapest call: a local one to an active entity whose handler does nothing. Each round makes
// real calls for one sweep interval, and then repeats only their metering.
func BenchmarkMetering(b *testing.B) {
	for _, n := range []int{1, 1000, 10_000} {
		b.Run(fmt.Sprint("keys=", n), func(b *testing.B) {
			h, keys := startIdleKind(b, n), make([]string, n)
			profile, meters := hotkeys.NewManualProfile(), make([]hotkeys.Meter, n)
			call := func(i int) {
				if _, err := entity.Call[int](context.Background(), h.Client(), keys[i%n], "nop", 1); err != nil {
					b.Fatal(err)
				}
			}
			for i := range keys {
				keys[i] = strconv.Itoa(i)
				call(i)
				meters[i].Init(profile, keys[i], serverMailbox{h.Server()})
			}
			var calls int
			var calling, metering time.Duration
			for b.Loop() {
				began, made := time.Now(), 0
				for ; made%1024 != 0 || time.Since(began) < time.Second; made++ {
					call(made)
				}
				calls, calling, began = calls+made, calling+time.Since(began), time.Now()
				for i, j := 0, 0; i < made; i++ {
					meters[j].Begin(true)
					meters[j].End(1)
					if j++; j == n {
						j = 0
					}
				}
				profile.Sweep()
				metering += time.Since(began)
			}
			reportMetering(b, calls, calling, metering)
		})
	}
}

// BenchmarkMeteringWithSketch is like BenchmarkMetering for the case that uses the sketch most: each call
// activates another key, and evicts one.
func BenchmarkMeteringWithSketch(b *testing.B) {
	h, profile := startIdleKind(b, 100), hotkeys.NewManualProfile()
	keys, meters := make([]string, 1000), make([]hotkeys.Meter, 1000)
	var calls int
	var calling, metering time.Duration
	for b.Loop() {
		for i := range keys {
			keys[i] = strconv.Itoa((calls + i) % 100_000)
			meters[i] = hotkeys.Meter{}
		}
		began := time.Now()
		for i := range keys {
			if _, err := entity.Call[int](context.Background(), h.Client(), keys[i], "nop", 1); err != nil {
				b.Fatal(err)
			}
		}
		calls, calling, began = calls+len(keys), calling+time.Since(began), time.Now()
		for i := range keys {
			m := &meters[i]
			m.Init(profile, keys[i], serverMailbox{h.Server()})
			for _, handler := range []bool{false, true} { // Init, and the call
				m.Begin(handler)
				m.End(i)
			}
			m.Close()
		}
		profile.Sweep()
		metering += time.Since(began)
	}
	reportMetering(b, calls, calling, metering)
}

func reportMetering(b *testing.B, calls int, calling, metering time.Duration) {
	b.ReportMetric(float64(calling)/float64(calls), "ns/op")
	b.ReportMetric(float64(metering)/float64(calls), "meter-ns/op")
	b.ReportMetric(100*float64(metering)/float64(calling-metering), "%")
}

func startIdleKind(b *testing.B, maxActive int) *entity.Host {
	node, err := membership.Start(b.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { node.Close() })
	h, err := entity.Start(b.Context(), node, entity.Kind[int]{Name: "idle", MaxActive: maxActive, Init: func(_ context.Context, e *entity.Entity[int]) error {
		entity.Update(e, "nop", func(context.Context, *int, int) (int, error) { return 0, nil })
		return nil
	}})
	if err != nil {
		b.Fatal(err)
	}
	return h
}

// A serverMailbox reads the queue of a server, as an activation does.
type serverMailbox struct{ server *genserver.Server }

func (m serverMailbox) Waiting() int { return m.server.Stats().Waiting }
