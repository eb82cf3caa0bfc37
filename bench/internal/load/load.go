// Package load generates load on a pair of processes, and measures it.
//
// It guards against these sources of error:
//
//   - Mismatched replies: each request carries a unique number, and each reply is compared with its request.
//   - Lost casts: a rate includes only the casts that the server counted. Losses are reported.
//   - Casts in flight: the clock stops when the last cast has arrived, not when it was sent.
//   - Cold connections, pools and branches: each sample starts with untimed calls, either a few or for a tenth of its duration.
//   - A hung system: the caller of this package kills the server after a timeout, which fails the calls.
package load

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// Small is the size of a call's request, in bytes.
const Small = 64

// A Pair is the system under load: a client, and access to the server's count of casts.
type Pair interface {
	system.Client
	Expect(n int) error
	Wait(idle, limit time.Duration) (system.Tally, error)
}

// Times summarizes the latencies of calls, in nanoseconds.
type Times struct {
	P50, P99 float64
	Calls    int
}

// A caller makes calls with unique sequence numbers.
type caller struct {
	c        system.Client
	req, rep []byte
	next     uint64
}

func newCaller(c system.Client, id int) *caller {
	r := &caller{c: c, req: make([]byte, Small), next: uint64(id) << 40}
	for i := range r.req {
		r.req[i] = byte(i)
	}
	return r
}

// call makes one call, and checks that the reply equals the request.
func (c *caller) call() error {
	binary.BigEndian.PutUint64(c.req, c.next)
	c.next++
	rep, err := c.c.Call(c.rep, c.req)
	if err != nil {
		return err
	}
	if !bytes.Equal(rep, c.req) {
		return fmt.Errorf("call %d was answered with %d other bytes", c.next-1, len(rep))
	}
	c.rep = rep
	return nil
}

// Latency times sequential calls for d, after a warm-up of d/10.
func Latency(p Pair, d time.Duration) (Times, error) {
	c := newCaller(p, 1)
	for end := time.Now().Add(d / 10); time.Now().Before(end); {
		if err := c.call(); err != nil {
			return Times{}, err
		}
	}
	end := time.Now().Add(d)
	return latency(c, func() bool { return time.Now().After(end) })
}

// latency times sequential calls until done reports true. It makes at least one.
func latency(c *caller, done func() bool) (Times, error) {
	took := make([]float64, 0, 1<<14)
	for {
		start := time.Now()
		if err := c.call(); err != nil {
			return Times{}, err
		}
		took = append(took, float64(time.Since(start).Nanoseconds()))
		if done() {
			return Quantiles(took), nil
		}
	}
}

// Quantiles returns the median and the 99th percentile. It sorts took.
func Quantiles(took []float64) Times {
	slices.Sort(took)
	n := len(took)
	return Times{took[n/2], took[min(n*99/100, n-1)], n}
}

// Calls holds the number of calls that completed in a sample, and the sample's duration.
type Calls struct {
	Calls int
	Warm  int // warm-up calls, not included in Calls
	Took  time.Duration
}

// Rate returns the number of calls per second.
func (c Calls) Rate() float64 { return float64(c.Calls) / c.Took.Seconds() }

// Rate measures throughput for d, with outstanding goroutines that each make one call at a time.
func Rate(p Pair, outstanding int, d time.Duration) (Calls, error) {
	return rate(outstanding, d, func(id int) func() error { return newCaller(p, id).call })
}

// StructRate is like [Rate], but the request and the reply are a [system.Order].
func StructRate(p Pair, outstanding int, d time.Duration) (Calls, error) {
	c, ok := unwrap(p).(system.StructCaller)
	if !ok {
		return Calls{}, errors.New("the client cannot send structs")
	}
	return rate(outstanding, d, func(id int) func() error {
		req := system.NewOrder(uint64(id) << 40)
		return func() error {
			req.ID++
			rep, err := c.CallStruct(req)
			if err == nil && !rep.Equal(&req) {
				err = fmt.Errorf("got reply %v, want %v", rep, req)
			}
			return err
		}
	})
}

// rate runs that many goroutines. Each repeats the call that newCall returns for its ID.
func rate(outstanding int, d time.Duration, newCall func(id int) func() error) (Calls, error) {
	var (
		ready, done sync.WaitGroup
		begin       = make(chan struct{})
		stop        atomic.Bool
		calls       atomic.Int64
		failed      = make(chan error, outstanding)
	)
	for i := range outstanding {
		call := newCall(i + 1)
		ready.Add(1)
		done.Go(func() {
			err := call()
			ready.Done()
			<-begin
			n := 0
			for err == nil && !stop.Load() {
				err = call()
				n++
			}
			calls.Add(int64(n))
			if err != nil {
				stop.Store(true)
				failed <- err
			}
		})
	}
	ready.Wait()
	start := time.Now()
	close(begin)
	for end := start.Add(d); time.Now().Before(end) && !stop.Load(); {
		time.Sleep(min(time.Until(end), 10*time.Millisecond))
	}
	stop.Store(true)
	done.Wait()
	took := time.Since(start)
	select {
	case err := <-failed:
		return Calls{}, err
	default:
		return Calls{int(calls.Load()), outstanding, took}, nil
	}
}

// A Flow holds the outcomes of a series of casts.
type Flow struct {
	Sent      int // accepted by the client
	Refused   int // rejected by the client, with an error
	Reported  int // accepted, and later reported as lost
	Delivered int
	Took      time.Duration // from before the first was sent until the last arrived
}

// Rate returns the number of casts delivered per second.
func (f Flow) Rate() float64 { return float64(f.Delivered) / f.Took.Seconds() }

// Lost returns the number of casts that were accepted but not delivered.
func (f Flow) Lost() int { return f.Sent - f.Delivered }

// Silent returns the number of lost casts that were not reported. Reported can exceed Lost, because it includes unconfirmed casts
// that did arrive, so the result is clamped at zero.
func (f Flow) Silent() int { return max(f.Lost()-f.Reported, 0) }

// Timeouts for casts. The remaining casts count as lost once none has arrived for idleMax, which exceeds the stalls of a busy
// machine. The server must report its count within waitMax.
const (
	idleMax = 2 * time.Second
	waitMax = 20 * time.Second
)

// warm is how many calls are made before casts or a transfer.
const warm = 16

// warmUp makes untimed calls, with sequence numbers that no timed caller uses.
func warmUp(p Pair) error {
	c := newCaller(p, 0)
	for range warm {
		if err := c.call(); err != nil {
			return err
		}
	}
	return nil
}

// OneWay sends n casts of size bytes as fast as the client accepts them, and waits until they have arrived.
func OneWay(p Pair, size, n int) (f Flow, err error) {
	if err := warmUp(p); err != nil {
		return f, err
	}
	if err := p.Expect(n); err != nil {
		return f, err
	}
	body := bytes.Repeat([]byte{'x'}, size)
	reporter, reports := unwrap(p).(system.Reporter)
	if reports {
		f.Reported = -reporter.Reported()
	}
	start := time.Now()
	for range n {
		if err := p.Cast(body); err != nil {
			f.Refused++
		}
	}
	if err := p.Flush(); err != nil && f.Refused == 0 {
		return f, err
	}
	t, err := p.Wait(idleMax, waitMax)
	if err != nil {
		return f, err
	}
	if t.Bytes != t.Count*size || t.Count > n-f.Refused {
		return f, fmt.Errorf("%d casts of %d bytes arrived as %d of %d bytes", n, size, t.Count, t.Bytes)
	}
	f.Sent, f.Delivered = n-f.Refused, t.Count
	if reports {
		f.Reported += reporter.Reported()
	}
	f.Took = time.Duration(t.Last - start.UnixNano())
	if f.Refused == n {
		return f, errors.New("every cast was refused")
	}
	return f, nil
}

// chunk is the message size for transfers by clients that have no stream.
const chunk = 64 << 10

// Transfer sends n bytes to the server, as a stream if the client has one and otherwise as 64 KiB casts, and waits until they
// have arrived. It returns the number of bytes lost.
func Transfer(p Pair, n int) (lost int, err error) {
	if s, ok := unwrap(p).(system.Streamer); ok {
		return 0, s.Stream(n)
	}
	f, err := OneWay(p, chunk, n/chunk)
	return f.Lost() * chunk, err
}

// Transfers repeats a transfer of n bytes until the time is over, and returns the
// bytes per second.
func Transfers(p Pair, n int, d time.Duration) (float64, error) {
	moved := 0
	for start := time.Now(); ; {
		lost, err := Transfer(p, n)
		if err != nil {
			return 0, err
		}
		if lost > 0 {
			return 0, fmt.Errorf("%d of %d bytes of the transfer were lost", lost, n)
		}
		moved += n
		if took := time.Since(start); took >= d {
			return float64(moved) / took.Seconds(), nil
		}
	}
}

// Beside times sequential calls while it repeats transfers of n bytes on the same pair for d. It returns the calls' latencies and
// the transfers' bytes per second.
func Beside(p Pair, n int, d time.Duration) (t Times, rate float64, err error) {
	if err := warmUp(p); err != nil {
		return t, 0, err
	}
	var over atomic.Bool
	failed := make(chan error, 1)
	var moved float64
	go func() {
		defer over.Store(true)
		var err error
		moved, err = Transfers(p, n, d)
		failed <- err
	}()
	t, err = latency(newCaller(p, 1), over.Load)
	err = errors.Join(err, <-failed)
	return t, moved, err
}

// unwrap returns the client of a pair.
func unwrap(p Pair) system.Client {
	if h, ok := p.(interface{ Unwrap() system.Client }); ok {
		return h.Unwrap()
	}
	return p
}
