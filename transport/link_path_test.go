package transport_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// These tests run in virtual time, so their rates and delays are properties of the
// protocol, and do not depend on the machine.

// route sets the round-trip time and the bandwidth, in bytes per second, between two
// nodes. The buffers are so large that only the kernels limit the queue.
func (w *world) route(a, b string, rtt time.Duration, rate int) {
	f := transporttest.Faults{DelayMin: rtt / 2, DelayMax: rtt / 2, Rate: rate, Buffer: 1 << 30, MSS: 8 << 10}
	w.net.Set(a, b, f)
	w.net.Set(b, a, f)
}

// A sink counts the bytes of requests and their streams. It answers an empty call with a
// longStream.
type sink struct {
	baseService
	bytes atomic.Int64
	reply []byte
}

func (s *sink) Write(p []byte) (int, error) {
	s.bytes.Add(int64(len(p)))
	return len(p), nil
}

func (s *sink) Deliver(d *transport.Delivery) bool {
	s.Write(d.Body)
	switch call, stream := d.Call, d.Stream; {
	case call.IsZero():
	case stream != nil:
		go func() {
			io.Copy(s, stream)
			stream.Close()
			call.Reply(nil)
		}()
	case len(d.Body) == 0:
		call.ReplyStream(nil, new(longStream))
	default:
		s.Write(s.reply)
		call.Reply(s.reply)
	}
	return true
}

// A transfer sends data between a and the sink of node b, until it fails or ctx is done.
type transfer func(ctx context.Context, a *transport.Kernel, s *sink)

func upload(ctx context.Context, a *transport.Kernel, _ *sink) {
	a.Call(ctx, "b", "sink", transport.Message{Stream: new(longStream)})
}

func download(ctx context.Context, a *transport.Kernel, s *sink) {
	if got, err := a.Call(ctx, "b", "sink", transport.Message{}); err == nil {
		io.Copy(s, got.Stream)
	}
}

// calls returns a transfer that keeps n calls outstanding.
func calls(n, size int) transfer {
	return func(ctx context.Context, a *transport.Kernel, _ *sink) {
		m := transport.Message{Body: make([]byte, size)}
		var wait sync.WaitGroup
		for range n {
			wait.Go(func() {
				for err := error(nil); err == nil; {
					_, err = a.Call(ctx, "b", "sink", m)
				}
			})
		}
		wait.Wait()
	}
}

func casts(ctx context.Context, a *transport.Kernel, _ *sink) {
	for m := (transport.Message{Body: make([]byte, 60<<10), NoQueue: true}); ctx.Err() == nil && a.Cast(ctx, "b", "sink", m) == nil; {
	}
}

// distant runs a test with two connected nodes. Node b has a sink and an echo service.
func distant(t *testing.T, rtt time.Duration, rate int, config func(*transport.Config), test func(w *world, a, b *transport.Kernel, s *sink)) {
	t.Helper()
	bubble(t, func(w *world) {
		a, b, s := w.start("a", config), w.start("b", config), new(sink)
		defer a.Abort()
		defer b.Abort()
		b.Register("sink", s)
		b.Register("echo", &echo{})
		w.route("a", "b", rtt, rate)
		w.connect(a, "b")
		test(w, a, b, s)
	})
}

// run starts a transfer, which ends when the returned function is called or the node closes.
func (w *world) run(f transfer, a *transport.Kernel, s *sink) context.CancelFunc {
	ctx, cancel := contextFor(w, time.Hour)
	go f(ctx, a, s)
	return cancel
}

// callFor makes small calls for d. It returns the time of the slowest, and the bytes per
// second that s received.
func (w *world) callFor(d time.Duration, a *transport.Kernel, s *sink) (slowest time.Duration, rate float64) {
	begin, before := time.Now(), s.bytes.Load()
	for time.Since(begin) < d {
		start := time.Now()
		if _, err := a.Call(w.t.Context(), "b", "echo", body("small")); err != nil {
			w.t.Fatal(err)
		}
		slowest = max(slowest, time.Since(start))
	}
	return slowest, float64(s.bytes.Load()-before) / time.Since(begin).Seconds()
}

// The path holds 1 MB, and the initial windows are a quarter of that.
func TestTransfersFillALongPath(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const rtt, bandwidth = 80 * time.Millisecond, 12_500_000
	small := func(c *transport.Config) { c.Window, c.WindowMax = 256<<10, 8<<20 }
	tests := []struct {
		name     string
		transfer transfer
		reply    int
		want     float64 // share of the bandwidth
	}{
		{"request stream", upload, 0, 0.95},
		{"reply stream", download, 0, 0.95},
		{"casts", casts, 0, 0.95},
		{"many calls", calls(100, 16<<10), 0, 0.95},
		{"many large requests", calls(16, 300<<10), 0, 0.85}, // only complete bodies count
		{"many large replies", calls(16, 1), 300 << 10, 0.85},
		{"one large request at a time", calls(1, 4<<20), 0, 0.5}, // each waits for a grant and a reply
		{"one large reply at a time", calls(1, 1), 4 << 20, 0.5},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			distant(t, rtt, bandwidth, small, func(w *world, a, _ *transport.Kernel, s *sink) {
				s.reply = make([]byte, tt.reply)
				defer w.run(tt.transfer, a, s)()
				elapse(10 * rtt)
				_, rate := w.callFor(40*rtt, a, s) // long enough that one large body barely changes the rate
				if rate < tt.want*bandwidth {
					w.t.Errorf("the transfer uses %.2f of the bandwidth, want at least %.2f", rate/bandwidth, tt.want)
				}
			})
		})
	}
}

// bursts is a transfer that pauses, so that it starts with a large window and an empty path.
func bursts(ctx context.Context, a *transport.Kernel, _ *sink) {
	for err := error(nil); err == nil; {
		_, err = a.Call(ctx, "b", "sink", transport.Message{Stream: io.LimitReader(filler{}, 4<<20)})
	}
}

func TestTransfersAddBoundedDelay(t *testing.T) {
	tests := []struct {
		name      string
		transfer  transfer
		rtt       time.Duration
		bandwidth int
		d         time.Duration
		want      float64 // share of the bandwidth
	}{
		{"upload", upload, 20 * time.Millisecond, 12_500_000, 2 * time.Second, 0.95},
		{"download", download, 20 * time.Millisecond, 12_500_000, 2 * time.Second, 0.95},
		{"large requests", calls(8, 1<<20), 20 * time.Millisecond, 12_500_000, 2 * time.Second, 0.6},
		{"from a small window", upload, 80 * time.Millisecond, 25_000_000, 2 * time.Second, 0.7},
		{"with pauses", bursts, 40 * time.Millisecond, 12_500_000, 2 * time.Second, 0.6},
		{"over several epochs", upload, 400 * time.Millisecond, 600_000, 45 * time.Second, 0.85},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			distant(t, tt.rtt, tt.bandwidth, nil, func(w *world, a, _ *transport.Kernel, s *sink) {
				go func() {
					elapse(tt.rtt * 3 / 4) // the first call has arrived
					w.run(tt.transfer, a, s)
				}()
				slowest, rate := w.callFor(tt.d, a, s)
				if slowest > 2*tt.rtt {
					w.t.Errorf("a call took %v, want at most twice the round trip of %v", slowest, tt.rtt)
				}
				if share := rate / float64(tt.bandwidth); share < tt.want {
					w.t.Errorf("the transfer uses %.2f of the bandwidth, want at least %.2f", share, tt.want)
				}
			})
		})
	}
}

// Calls limit the window of a transfer on a short path, but not far below the size that fills
// it. The limit is tightest at 130 us, where it starts to grow with the path.
func TestTransfersBesideCallsFillAFastNetwork(t *testing.T) {
	const bandwidth = 1_250_000_000 // 10 Gbit/s
	for _, rtt := range []time.Duration{20 * time.Microsecond, 130 * time.Microsecond, 200 * time.Microsecond, time.Millisecond} {
		t.Run(rtt.String(), func(t *testing.T) {
			distant(t, rtt, bandwidth, nil, func(w *world, a, _ *transport.Kernel, s *sink) {
				defer w.run(upload, a, s)()
				w.callFor(10*rtt+time.Millisecond, a, s)
				slowest, rate := w.callFor(10*time.Millisecond, a, s)
				if share := rate / bandwidth; share < 0.85 {
					w.t.Errorf("the transfer uses %.2f of the bandwidth, want at least 0.85", share)
				}
				// At this rate, the allowance of 500 us alone would let calls take longer.
				if limit := 2*rtt + 250*time.Microsecond; slowest > limit {
					w.t.Errorf("a call took %v, want at most %v", slowest, limit)
				}
			})
		})
	}
}

// Each direction first mistakes the other's queue for part of the path. That must correct
// itself at the next epoch, and not build up.
//
// The two directions compete for one allowance, and their shares depend on the order in which
// goroutines run. So the limit on the delay applies to every trial, and that on the rate to the median.
func TestTransfersInBothDirectionsShareTheDelay(t *testing.T) {
	const rtt, bandwidth, trials = 200 * time.Millisecond, 2_000_000, 5
	const least = 0.75 // share of the bandwidth
	var shares []float64
	for range trials {
		distant(t, rtt, bandwidth, nil, func(w *world, a, _ *transport.Kernel, s *sink) {
			defer w.run(upload, a, s)()
			defer w.run(download, a, s)()
			w.callFor(13*time.Second, a, s)
			slowest, rate := w.callFor(20*time.Second, a, s)
			if limit := rtt * 5 / 2; slowest > limit {
				w.t.Errorf("a call took %v, want at most %v", slowest, limit)
			}
			shares = append(shares, rate/bandwidth/2)
		})
		if len(shares) > trials/2 && slices.Min(shares) >= least && !testenv.Long() {
			return // the other trials cannot lower the median below that
		}
	}
	slices.Sort(shares)
	if shares[trials/2] < least {
		t.Errorf("the transfers use %.2f of the bandwidth, want a median of at least %v", shares, least)
	}
}

func TestTransfersAdaptToANewRoute(t *testing.T) {
	const rtt, bandwidth = 200 * time.Millisecond, 2_000_000
	tests := []struct {
		name      string
		rtt       time.Duration
		bandwidth int
		within    time.Duration
	}{
		{"longer", 3 * rtt, bandwidth, 30 * time.Second}, // two epochs, and the time to grow
		{"shorter", rtt / 2, bandwidth, 20 * time.Second},
		{"slower", rtt, bandwidth / 3, 4 * time.Second},
		{"faster", rtt, 4 * bandwidth, 3 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			distant(t, rtt, bandwidth, nil, func(w *world, a, _ *transport.Kernel, s *sink) {
				defer w.run(upload, a, s)()
				w.callFor(2*time.Second, a, s)
				w.route("a", "b", tt.rtt, tt.bandwidth)
				w.callFor(tt.within, a, s)
				slowest, rate := w.callFor(3*time.Second, a, s)
				if share := rate / float64(tt.bandwidth); slowest > 2*tt.rtt || share < 0.9 {
					w.t.Errorf("the slowest call took %v, and the transfer uses %.2f of the bandwidth", slowest, share)
				}
			})
		})
	}
}

// The data in flight when the bandwidth collapses must arrive, but no more may join its queue.
func TestCallsRecoverOnceTheQueueOfACollapsedPathHasDrained(t *testing.T) {
	const rtt, bandwidth = 40 * time.Millisecond, 12_500_000
	for name, f := range map[string]transfer{"upload": upload, "download": download} {
		for _, factor := range []int{50, 100} {
			t.Run(fmt.Sprint(name, "/1 in ", factor), func(t *testing.T) {
				distant(t, rtt, bandwidth, nil, func(w *world, a, _ *transport.Kernel, s *sink) {
					defer w.run(f, a, s)()
					w.callFor(time.Second, a, s)
					w.route("a", "b", rtt, bandwidth/factor)
					drain := time.Duration(factor) * rtt * 3 / 2
					ctx, cancel := contextFor(w, time.Minute)
					defer cancel()
					elapse(drain / 2)
					began := time.Now()
					for range 2 { // the second call would wait behind a refilled queue
						if _, err := a.Call(ctx, "b", "echo", body("small")); err != nil {
							w.t.Fatal(err)
						}
					}
					// The queue is refilled for up to a second, until the collapse is certain. While no
					// call passes, a transfer may also keep its initial credit in flight.
					limit := drain/2 + time.Second + (256<<10)*time.Second/time.Duration(bandwidth/factor)
					if took := time.Since(began); took > limit {
						w.t.Errorf("two calls took %v, want at most %v", took, limit)
					}
				})
			})
		}
	}
}

// A pause makes samples as late as a collapsed path does, but must not cost the window.
func TestTransferResumesAtFullSpeedAfterAPause(t *testing.T) {
	const rtt, bandwidth = 40 * time.Millisecond, 25_000_000
	distant(t, rtt, bandwidth, nil, func(w *world, a, _ *transport.Kernel, s *sink) {
		defer w.run(upload, a, s)()
		w.callFor(time.Second, a, s)
		w.net.Freeze("b")
		elapse(time.Second)
		w.net.Thaw("b")
		if _, rate := w.callFor(6*rtt, a, s); rate < 0.6*bandwidth {
			w.t.Errorf("the transfer uses %.2f of the bandwidth", rate/bandwidth)
		}
	})
}

// A large request must not wait for the end of a stream that always has data.
func TestTransfersTakeTurns(t *testing.T) {
	const rtt = 20 * time.Millisecond
	distant(t, rtt, 12_500_000, nil, func(w *world, a, _ *transport.Kernel, s *sink) {
		defer w.run(upload, a, s)()
		elapse(10 * rtt)
		start := time.Now()
		if _, err := a.Call(w.t.Context(), "b", "sink", transport.Message{Body: make([]byte, 250_000)}); err != nil || time.Since(start) > 5*rtt {
			w.t.Errorf("a request of one round trip's bytes took %v: %v", time.Since(start), err)
		}
	})
}

// A staller reads the first bytes of each stream quickly, and then stops until resume is closed.
type staller struct {
	baseService
	first  int64
	resume chan struct{}
}

func (s *staller) Deliver(d *transport.Delivery) bool {
	go func(stream io.ReadCloser) {
		io.CopyN(io.Discard, stream, s.first)
		<-s.resume
		stream.Close()
	}(d.Stream)
	return true
}

func TestGrowthIsBoundedWhenReadersStall(t *testing.T) {
	const windowMax, initial = 512 << 10, 256 << 10
	tests := []struct {
		name           string
		peers, streams int
		least, most    int // growth; each window leaves a part of a budget to later ones
	}{
		{"per stream", 1, 1, windowMax - initial, windowMax - initial},
		{"per connection", 1, 12, 2 * windowMax * 3 / 4, 2 * windowMax},
		{"per node", 10, 4, 8 * windowMax * 3 / 4, 8 * windowMax},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(w *world) {
				b := w.start("b", func(c *transport.Config) { c.Window, c.WindowMax = initial, windowMax })
				defer b.Abort()
				s := &staller{first: 1 << 20, resume: make(chan struct{})}
				b.Register("sink", s)
				for i := range tt.peers {
					a := w.start(fmt.Sprint("a", i), nil)
					w.route(a.ID(), "b", 20*time.Millisecond, 0)
					w.connect(a, "b")
					for range tt.streams {
						w.run(upload, a, nil)
					}
				}
				elapse(2 * time.Second)
				unread := -tt.peers * tt.streams * int(s.first)
				for _, p := range b.Peers() {
					unread += int(p.BytesIn)
				}
				grown := b.Growth()
				if grown < tt.least || grown > tt.most {
					w.t.Errorf("the windows grew by %d bytes, want %d to %d", grown, tt.least, tt.most)
				}
				if most := (grown + tt.peers*tt.streams*initial) * 101 / 100; unread > most {
					w.t.Errorf("%d bytes are unread, want at most %d", unread, most)
				}
				close(s.resume)
				if settle(); b.Growth() != 0 {
					w.t.Errorf("closed streams hold %d bytes of the budget", b.Growth())
				}
			})
		})
	}
}

// The path holds 1 MB, so each reader pauses with a window of 4 MB, and the link's budget is 16 MiB.
func TestPausedReadersLeaveAWindowForOthers(t *testing.T) {
	const rtt, bandwidth = 80 * time.Millisecond, 12_500_000
	small := func(c *transport.Config) { c.WindowMax = 8 << 20 }
	distant(t, rtt, bandwidth, small, func(w *world, a, _ *transport.Kernel, s *sink) {
		for range 6 {
			got, err := a.Call(w.t.Context(), "b", "sink", transport.Message{})
			if err != nil {
				w.t.Fatal(err)
			}
			defer got.Stream.Close()
			io.CopyN(io.Discard, got.Stream, 6<<20)
			elapse(time.Second)
		}
		defer w.run(download, a, s)()
		elapse(10 * rtt)
		if _, rate := w.callFor(10*rtt, a, s); rate < bandwidth/2 {
			w.t.Errorf("the transfer uses %.2f of the bandwidth", rate/bandwidth)
		}
	})
}

// A slow reader needs no more than the initial window, even after a fast start.
func TestStreamWindowShrinksForASlowReader(t *testing.T) {
	distant(t, 20*time.Millisecond, 50_000_000, nil, func(w *world, a, _ *transport.Kernel, _ *sink) {
		got, err := a.Call(w.t.Context(), "b", "sink", transport.Message{})
		if err != nil {
			w.t.Fatal(err)
		}
		if io.CopyN(io.Discard, got.Stream, 8<<20); a.Growth() < 1<<20 {
			w.t.Errorf("the window of a fast reader grew by %d bytes", a.Growth())
		}
		for range 1000 {
			io.CopyN(io.Discard, got.Stream, 16<<10)
			elapse(20 * time.Millisecond)
		}
		if a.Growth() != 0 {
			w.t.Errorf("the window of a slow reader exceeds the initial one by %d bytes", a.Growth())
		}
	})
}

func TestIdleLinkReturnsItsGrowth(t *testing.T) {
	small := func(c *transport.Config) { c.Window, c.WindowMax, c.QuietIdle = 256<<10, 8<<20, true }
	for name, f := range map[string]transfer{"casts": casts, "large requests": calls(4, 2<<20), "large replies": calls(4, 1)} {
		t.Run(name, func(t *testing.T) {
			distant(t, 80*time.Millisecond, 12_500_000, small, func(w *world, a, b *transport.Kernel, s *sink) {
				if name == "large replies" {
					s.reply = make([]byte, 2<<20)
				}
				for range 2 { // the windows grow again afterward
					stop := w.run(f, a, s)
					grown := 0
					for range 8 {
						elapse(100 * time.Millisecond)
						grown = max(grown, a.Growth()+b.Growth())
					}
					stop()
					elapse(20 * time.Second)
					if left := a.Growth() + b.Growth(); grown < 512<<10 || left != 0 {
						w.t.Errorf("the windows grew by %d bytes, and by %d when idle", grown, left)
					}
					if a.HasPathState("b") || b.HasPathState("a") {
						w.t.Error("an idle link keeps its estimates")
					}
				}
				if downs := w.seen("a", transport.LinkDown); len(downs) > 0 {
					w.t.Errorf("the connection ended: %v", downs[0].Err)
				}
			})
		})
	}
}

// A valve is a sink that can become full.
type valve struct {
	sink
	full atomic.Bool
	link atomic.Pointer[transport.LinkID]
}

func (v *valve) Deliver(d *transport.Delivery) bool {
	link := d.Link
	v.link.Store(&link)
	return !v.full.Load() && v.sink.Deliver(d)
}

// A window that has grown beyond the usual limit of the backlog must still apply
// backpressure instead of dropping casts. It counts toward the node's budget for as long as
// its requests wait, even after the connection has ended.
func TestGrownWindowHoldsRequestsForAFullService(t *testing.T) {
	const windowMax = 2 << 20
	small := func(c *transport.Config) { c.Window, c.WindowMax = 256<<10, windowMax }
	distant(t, 80*time.Millisecond, 12_500_000, small, func(w *world, a, b *transport.Kernel, _ *sink) {
		v := new(valve)
		b.Register("valve", v)
		var sent atomic.Int64
		go func() {
			for m := (transport.Message{Body: make([]byte, 10_000), NoQueue: true}); a.Cast(w.t.Context(), "b", "valve", m) == nil; {
				sent.Add(int64(len(m.Body)))
			}
		}()
		elapse(time.Second)
		v.full.Store(true)
		elapse(time.Second)
		if held := sent.Load() - v.bytes.Load(); held < windowMax*3/4 || held > windowMax+10_000 {
			w.t.Errorf("%d bytes wait for the service, want about %d", held, windowMax)
		}
		a.Abort()
		if settle(); b.Growth() == 0 {
			w.t.Error("the backlog of an ended connection is not counted")
		}
		v.full.Store(false)
		v.link.Load().Resume("valve")
		if settle(); v.bytes.Load() != sent.Load() || b.Growth() != 0 {
			w.t.Errorf("%d of %d bytes arrived, and %d bytes of the budget are in use", v.bytes.Load(), sent.Load(), b.Growth())
		}
	})
}

// A program that sets Window has chosen a memory limit.
func TestExplicitWindowDoesNotGrow(t *testing.T) {
	fixed := func(c *transport.Config) { c.Window = 256 << 10 }
	distant(t, 80*time.Millisecond, 12_500_000, fixed, func(w *world, a, b *transport.Kernel, s *sink) {
		defer w.run(casts, a, s)()
		if elapse(time.Second); b.Growth() != 0 || s.bytes.Load() == 0 {
			w.t.Errorf("the window grew by %d bytes after %d", b.Growth(), s.bytes.Load())
		}
	})
}

// Random transfers run over a path with jitter, are canceled, and lose their connection. Completed transfers must be intact, no
// peer may violate the protocol, and all window growth must be returned in the end.
func TestWindowsUnderFaults(t *testing.T) {
	small := func(c *transport.Config) { c.Window, c.WindowMax = 256<<10, 1<<20 }
	data := make([]byte, 2<<20)
	rand.NewChaCha8([32]byte{}).Read(data)
	for seed := range uint64(testenv.Size(2, 20, 300)) {
		distant(t, 0, 0, small, func(w *world, a, b *transport.Kernel, _ *sink) {
			b.Register("reads", reads{})
			f := transporttest.Faults{DelayMin: 5 * time.Millisecond, DelayMax: 30 * time.Millisecond, Rate: 30_000_000, Buffer: 8 << 20, Split: 0.2}
			w.net.Set(transporttest.Any, transporttest.Any, f)
			var wait sync.WaitGroup
			var intact atomic.Int64
			for worker := range uint64(4) {
				wait.Go(func() {
					r := rand.New(rand.NewPCG(seed, worker))
					for range 8 {
						if sent := data[:r.IntN(len(data))]; r.IntN(16) == 0 {
							w.net.Reset("a", "b")
						} else if got, err := exchange(w, r, a, sent); err == nil && bytes.Equal(got, sent) {
							intact.Add(1)
						} else if err == nil {
							w.t.Errorf("seed %d: %d bytes came back as %d other bytes", seed, len(sent), len(got))
						}
					}
				})
			}
			wait.Wait()
			elapse(20 * time.Second)
			for _, e := range append(w.seen("a", transport.LinkDown), w.seen("b", transport.LinkDown)...) {
				if strings.Contains(e.Err.Error(), "protocol violation") {
					w.t.Errorf("seed %d: %v", seed, e.Err)
				}
			}
			if intact.Load() == 0 || a.Growth() != 0 || b.Growth() != 0 {
				w.t.Errorf("seed %d: %d transfers completed, and the budgets miss %d and %d bytes", seed, intact.Load(), a.Growth(), b.Growth())
			}
		})
	}
}

// exchange sends data to node b and back, as a body or as a stream, with a random timeout.
func exchange(w *world, r *rand.Rand, a *transport.Kernel, data []byte) ([]byte, error) {
	ctx, cancel := contextFor(w, time.Duration(r.Int64N(int64(3*time.Second))))
	defer cancel()
	if r.IntN(2) == 0 {
		got, err := a.Call(ctx, "b", "echo", transport.Message{Body: data, Wait: true})
		return got.Body, err
	}
	got, err := a.Call(ctx, "b", "reads", transport.Message{Stream: bytes.NewReader(data), Wait: true})
	if err != nil {
		return nil, err
	}
	defer got.Stream.Close()
	return io.ReadAll(got.Stream)
}
