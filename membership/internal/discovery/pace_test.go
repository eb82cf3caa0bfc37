package discovery_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
)

// within reports whether pause is within 50% of want.
func within(pause, want time.Duration) bool { return pause >= want/2 && pause <= want*3/2 }

// A standalone node repeats its lookups quickly at first, since its peers may just be
// starting, and then backs off. A member repeats them rarely. A node that becomes
// standalone again repeats them immediately.
func TestLookupBackoff(t *testing.T) {
	const s = time.Second
	want := []time.Duration{s / 2, s, 2 * s, 4 * s, 8 * s, 10 * s, 10 * s, time.Minute, time.Minute}
	var runs [][]time.Duration
	for seed := range uint64(20) {
		c := discovery.Config{Seeds: []string{"db:7"}, Rand: rand.New(rand.NewPCG(seed, 0))}
		bubble(t, c, nil, func(t *testing.T, f *discovery.Finder, n *names) {
			var pauses []time.Duration
			last := time.Now()
			for range f.Answers(t.Context()) {
				if now := time.Now(); now != last || len(pauses) > 0 {
					pauses = append(pauses, now.Sub(last))
					last = now
				}
				switch len(pauses) {
				case 7:
					for i := range 9 { // repeated calls must not postpone the next lookup
						time.AfterFunc(time.Duration(i)*3*s, func() { f.Hurry(false) })
					}
				case len(want):
					time.AfterFunc(7*s, func() { f.Hurry(true) })
				}
				if len(pauses) == len(want)+3 {
					break
				}
			}
			for i, p := range want {
				if !within(pauses[i], p) {
					t.Errorf("seed %d: pause %d is %v, want %v and a half more or less", seed, i, pauses[i], p)
				}
			}
			again := pauses[len(want):]
			if again[0] != 7*s || !within(again[1], s/2) || !within(again[2], s) {
				t.Errorf("seed %d: alone again after 7 s: pauses of %v", seed, again)
			}
			runs = append(runs, pauses)
		})
	}
	for i := range want {
		shortest := slices.MinFunc(runs, func(a, b []time.Duration) int { return int(a[i] - b[i]) })[i]
		longest := slices.MaxFunc(runs, func(a, b []time.Duration) int { return int(a[i] - b[i]) })[i]
		if longest-shortest < want[i]/2 {
			t.Errorf("pause %d lasts %v to %v: nodes that start together ask together", i, shortest, longest)
		}
	}
}

// Each lookup may lead to a contact that ends at once. The pace then changes twice per lookup.
func TestChangesOfThePaceCauseFewLookups(t *testing.T) {
	const burst = 10
	bubble(t, discovery.Config{Seeds: []string{"db:7"}}, nil, func(t *testing.T, f *discovery.Finder, n *names) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second+100*time.Millisecond)
		defer cancel()
		go func() {
			for hurry := true; ctx.Err() == nil; hurry = !hurry {
				f.Hurry(hurry)
				<-time.After(time.Millisecond)
			}
		}()

		began := time.Now()
		var times []time.Duration
		for range f.Answers(ctx) {
			times = append(times, time.Since(began))
		}
		<-time.After(time.Second) // the goroutine ends

		if want := burst + int(10*time.Second/discovery.DefaultPauseMin); len(times) != want {
			t.Fatalf("got %d lookups, want %d", len(times), want)
		}
		if times[burst-1] > 50*time.Millisecond || times[burst] < discovery.DefaultPauseMin {
			t.Errorf("got lookups at %v, want exactly %d without a pause", times, burst)
		}
	})
}

// An unresponsive DNS server delays only its own names. It delays neither the other seeds
// nor cancellation.
func TestHangingLookupDelaysOnlyItsSeed(t *testing.T) {
	c := discovery.Config{Seeds: []string{"db:7", "10.0.0.1:7"}}
	bubble(t, c, map[string][]string{"db": {"silent"}}, func(t *testing.T, f *discovery.Finder, n *names) {
		start, others := time.Now(), 0
		for a := range f.Answers(t.Context()) {
			if a.Seed == "" {
				others++
				continue
			}
			if after := time.Since(start); after != 15*time.Second || !errors.Is(a.Err, context.DeadlineExceeded) {
				t.Errorf("error %v after %v", a.Err, after)
			}
			break
		}
		if others < 4 {
			t.Errorf("the other seed was given %d times meanwhile", others)
		}
		start = time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for range f.Answers(ctx) {
		}
		if after := time.Since(start); after != time.Second {
			t.Errorf("the search ended %v after its start, want 1 s", after)
		}
		for range f.Answers(t.Context()) {
			if n.underWay() > 0 {
				break
			}
		}
		if n.underWay() > 0 {
			t.Error("a lookup is still in flight after the search ended")
		}
	})
}

func TestDefaultsFindThisMachine(t *testing.T) {
	f, err := discovery.New(discovery.Config{Seeds: []string{"localhost:7", "127.0.0.1:8"}, Own: []string{":7"}})
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]int)
	for a := range f.Answers(t.Context()) {
		if a.Err != nil {
			t.Error(a.Err)
		}
		if got[a.Seed] = len(a.Addrs); len(got) == 2 {
			break
		}
	}
	if got["localhost:7"] != 0 || got[""] != 1 {
		t.Errorf("found %v addresses by seed, want only the one of another port", got)
	}
}
