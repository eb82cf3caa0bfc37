package entity

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

func TestSketchKeepsTheTopKeysInBoundedMemory(t *testing.T) {
	const calls = 200_000
	var s sketch
	s.add("slow", usage{calls: 1, slowest: time.Second})
	s.add("large", usage{calls: 1, size: 5000})
	r, hot := rand.New(rand.NewPCG(1, 2)), uint64(0)
	for i := range calls {
		key := strconv.Itoa(r.IntN(50_000))
		if i > calls/2 && i%50 == 0 { // it appears once the sketch is full, with 1% of all calls
			key, hot = "hot", hot+1
		}
		s.add(key, usage{calls: 1, slowest: time.Duration(r.IntN(1000)), size: r.IntN(1000)})
		if len(s.entries) > sketchMax || len(s.index) != len(s.entries) {
			t.Fatalf("%d entries, and %d in the index", len(s.entries), len(s.index))
		}
	}
	for _, key := range []string{"slow", "large", "hot"} {
		if i, ok := s.index[key]; !ok || s.entries[i].key != key {
			t.Fatalf("the sketch lost the key %q", key)
		}
	}
	if got := s.entries[s.index["hot"]].calls; got > hot || got+calls/sketchKeep < hot || s.floor > calls/sketchKeep {
		t.Errorf("the hot key has %d calls, want %d; the floor is %d", got, hot, s.floor)
	}
}

// BenchmarkMeter reports the cost of the meters and their sweeps, as a percentage of
// the cheapest call: a local one to an active entity whose handler does nothing. Each round makes
// real calls for one sweep interval, and then repeats only their metering.
func BenchmarkMeter(b *testing.B) {
	for _, n := range []int{1, 1000, 10_000} {
		b.Run(fmt.Sprint("keys=", n), func(b *testing.B) {
			h, keys := startIdleKind(b, n), make([]string, n)
			metered, activations := &Host{started: time.Now()}, make([]*activation, n)
			metered.profile.scheduled = true // the benchmark sweeps
			call := func(i int) {
				if _, err := Call[int](context.Background(), h.client, keys[i%n], "nop", 1); err != nil {
					b.Fatal(err)
				}
			}
			for i := range keys {
				keys[i] = strconv.Itoa(i)
				call(i)
				h.lock()
				activations[i] = &activation{host: metered, record: &record{key: keys[i]}, work: work{number: 2}, meter: meter{server: h.records[keys[i]].active.server}}
				h.unlock()
			}
			var calls int
			var calling, metering time.Duration
			for b.Loop() {
				began, made := time.Now(), 0
				for ; made%1024 != 0 || time.Since(began) < sweepInterval; made++ {
					call(made)
				}
				calls, calling, began = calls+made, calling+time.Since(began), time.Now()
				for i, j := 0, 0; i < made; i++ {
					activations[j].startMeter()
					activations[j].stopMeter(1)
					if j++; j == n {
						j = 0
					}
				}
				metered.profile.sweep()
				metering += time.Since(began)
			}
			reportMetering(b, calls, calling, metering)
		})
	}
}

// BenchmarkSketch is like BenchmarkMeter for the case that uses the sketch most: each call
// activates another key, and evicts one.
func BenchmarkSketch(b *testing.B) {
	h, metered := startIdleKind(b, 100), &Host{started: time.Now()}
	metered.profile.scheduled = true
	activations := make([]activation, 1000)
	var calls int
	var calling, metering time.Duration
	for b.Loop() {
		for i := range activations {
			activations[i] = activation{host: metered, record: &record{key: strconv.Itoa((calls + i) % 100_000)}}
		}
		began := time.Now()
		for i := range activations {
			if _, err := Call[int](context.Background(), h.client, activations[i].record.key, "nop", 1); err != nil {
				b.Fatal(err)
			}
		}
		calls, calling, began = calls+len(activations), calling+time.Since(began), time.Now()
		for i := range activations {
			a := &activations[i]
			for a.work.number = 1; a.work.number <= 2; a.work.number++ { // Init, and the call
				a.startMeter()
				a.stopMeter(i)
			}
			a.closeMeter()
		}
		metered.profile.sweep()
		metering += time.Since(began)
	}
	reportMetering(b, calls, calling, metering)
}

func reportMetering(b *testing.B, calls int, calling, metering time.Duration) {
	b.ReportMetric(float64(calling)/float64(calls), "ns/op")
	b.ReportMetric(float64(metering)/float64(calls), "meter-ns/op")
	b.ReportMetric(100*float64(metering)/float64(calling-metering), "%")
}

func startIdleKind(b *testing.B, maxActive int) *Host {
	node, err := membership.Start(b.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { node.Close() })
	h, err := Start(b.Context(), node, Kind[int]{Name: "idle", MaxActive: maxActive, Init: func(_ context.Context, e *Entity[int]) error {
		Update(e, "nop", func(context.Context, *int, int) (int, error) { return 0, nil })
		return nil
	}})
	if err != nil {
		b.Fatal(err)
	}
	return h
}
