package transport_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A large cast is sent in low-priority chunks. Later messages to the same server must still not overtake it.
func TestLargeRequestsKeepTheirOrder(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		other := record(w, b, "other", -1)
		long := strings.Repeat("0123456789", 100_000)
		for i := range 5 {
			for _, m := range []string{fmt.Sprint("before ", i), long, fmt.Sprint("after ", i)} {
				if err := a.Cast(w.t.Context(), "b", "box", body(m)); err != nil {
					w.t.Fatal(err)
				}
			}
			if err := a.Cast(w.t.Context(), "b", "other", body("x")); err != nil {
				w.t.Fatal(err)
			}
		}
		got := box.bodies()
		for i := range 15 {
			want := []string{fmt.Sprint("before ", i/3), long, fmt.Sprint("after ", i/3)}[i%3]
			if i >= len(got) || got[i] != want || !box.got[i].Call.IsZero() {
				w.t.Fatalf("message %d of %d is not the one that was sent", i, len(got))
			}
		}
		if n := len(other.bodies()); n != 5 {
			w.t.Errorf("another server got %d messages, want 5", n)
		}
	})
}

func TestCastToSeveralServers(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		var boxes []*recorder
		var names []string
		for i := range 1500 { // more names than fit in one frame
			names = append(names, fmt.Sprintf("box%04d%s", i, strings.Repeat("x", 200)))
			boxes = append(boxes, record(w, b, names[i], -1))
		}
		if err := a.CastMulti(w.t.Context(), "b", append(names, "nobody"), body("all")); err != nil {
			w.t.Fatal(err)
		}
		settle()
		for i, box := range boxes {
			if len(box.got) != 1 || string(box.got[0].Body) != "all" {
				w.t.Fatalf("server %d got %d messages", i, len(box.got))
			}
		}
		for range 40 { // enough to need new window credit
			if err := a.CastMulti(w.t.Context(), "b", names[:10], transport.Message{Body: make([]byte, 60_000)}); err != nil {
				w.t.Fatal(err)
			}
		}
		if n := len(boxes[9].bodies()); n != 41 || len(w.seen("a", transport.LinkDown)) > 0 {
			w.t.Errorf("%d of 41 casts arrived, or the link broke", n)
		}
		if drops := w.drops("a"); len(drops) != 1 || drops["nobody no-server"] != 1 {
			w.t.Errorf("the cast to a missing server was reported as %v", drops)
		}
	})
}

// An invalid request is rejected before any of it is sent.
func TestUnsendableRequests(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		record(w, b, "box", -1)
		tests := []struct {
			name, node, server string
			m                  transport.Message
			want               error
		}{
			{"body over the limit", "b", "box", transport.Message{Body: make([]byte, 16<<20+1)}, transport.ErrTooLarge},
			{"header over the limit", "b", "box", transport.Message{Hdr: make([]byte, wire.HdrMax+1)}, transport.ErrTooLarge},
			{"unknown node", "zed", "box", body("x"), transport.ErrUnknownNode},
			{"no name", "b", "", body("x"), transport.ErrName},
			{"name that is not UTF-8", "b", "\xff", body("x"), transport.ErrName},
			{"name too long", "b", strings.Repeat("x", 70_000), body("x"), transport.ErrName},
			{"own id", "a", "box", body("x"), transport.ErrUnknownNode},
		}
		for _, tt := range tests {
			_, err := a.Call(w.t.Context(), tt.node, tt.server, tt.m)
			var request *transport.RequestError
			if !errors.Is(err, tt.want) || !transport.NotDelivered(err) || !errors.As(err, &request) || request.Node != tt.node {
				w.t.Errorf("%s: Call = %v, want %v", tt.name, err, tt.want)
			}
			if err := a.Cast(w.t.Context(), tt.node, tt.server, tt.m); !errors.Is(err, tt.want) {
				w.t.Errorf("%s: Cast = %v, want %v", tt.name, err, tt.want)
			}
			if !errors.Is(tt.want, transport.ErrName) {
				continue
			}
			var down error
			a.Monitor(tt.node, tt.server, func(err error) { down = err })
			if settle(); !errors.Is(down, tt.want) || !transport.NotDelivered(down) {
				w.t.Errorf("%s: the monitor got %v, want %v", tt.name, down, tt.want)
			}
		}
		if downs := w.seen("a", transport.LinkDown); len(downs) > 0 {
			w.t.Errorf("the link broke: %v", downs[0].Err)
		}
	})
}

// A server's error reaches the caller with its code, text and data.
func TestErrorsCrossTheWire(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		result := make(chan error, 1)
		go func() {
			_, err := a.Call(w.t.Context(), "b", "box", body("x"))
			result <- err
		}()
		box.calls()[0].Fail("overload", "the box is full", []byte{1, 2})
		err := <-result
		var remote *transport.RemoteError
		if !errors.As(err, &remote) || remote.Text != "the box is full" || !bytes.Equal(remote.Data, []byte{1, 2}) {
			w.t.Errorf("Call = %v", err)
		}
		if !errors.Is(err, transport.ErrOverload) || errors.Is(err, transport.ErrNoServer) || !transport.NotDelivered(err) {
			w.t.Errorf("Call = %v, want ErrOverload alone", err)
		}
	})
}

// KnownCode distinguishes this package's error codes from those that servers define.
func TestKnownCode(t *testing.T) {
	for code, known := range map[string]bool{"no-server": true, "closed": true, "empty": false, "handler:closed": false, "": false} {
		if transport.KnownCode(code) != known {
			t.Errorf("KnownCode(%q) = %v", code, !known)
		}
	}
}

// A call ends at its deadline, and the server is notified. A late reply is discarded: it must not reach a later call that reuses
// the slot.
func TestLateRepliesAreDiscarded(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		start := time.Now()
		_, err := a.Call(w.t.Context(), "b", "box", body("first"))
		if took := time.Since(start); !errors.Is(err, transport.ErrTimeout) || took != 5*time.Second || transport.NotDelivered(err) {
			w.t.Fatalf("a call without an answer: %v after %v", err, took)
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		if _, err = a.Call(ctx, "b", "box", body("second")); !errors.Is(err, transport.ErrTimeout) || !errors.Is(err, context.DeadlineExceeded) {
			w.t.Fatalf("a call with a context of a second: %v", err)
		}
		ctx, stop := context.WithCancel(w.t.Context())
		go func() {
			settle()
			stop()
		}()
		if _, err = a.Call(ctx, "b", "box", body("given up")); !errors.Is(err, transport.ErrCanceled) || !errors.Is(err, context.Canceled) {
			w.t.Fatalf("a canceled call: %v", err)
		}
		result := make(chan string, 1)
		go func() {
			got, err := a.Call(w.t.Context(), "b", "box", body("third"))
			result <- fmt.Sprint(string(got.Body), err)
		}()
		calls := box.calls()
		if len(calls) != 4 || box.cancels != 3 {
			w.t.Fatalf("the server saw %d calls and %d cancellations", len(calls), box.cancels)
		}
		for i, c := range calls {
			c.Reply(fmt.Append(nil, "answer ", i))
			c.Reply([]byte("again"))
		}
		if got := <-result; got != "answer 3<nil>" {
			w.t.Errorf("the third call got %s", got)
		}
		if d := box.got[1].Deadline; d.Sub(box.got[0].Deadline) != time.Second {
			w.t.Errorf("deadlines travel as %v and %v", box.got[0].Deadline, d)
		}
	})
}

// A call can carry a stream in each direction. The reader sets the pace, and sees the source's EOF or error.
func TestStreams(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		data := bytes.Repeat([]byte("stream "), 300_000)
		source := &countingReader{r: io.MultiReader(bytes.NewReader(data), iotestErr(errors.New("source ran dry")))}
		result := make(chan transport.Answer, 1)
		go func() {
			got, err := a.Call(w.t.Context(), "b", "box", transport.Message{Body: []byte("request"), Stream: source})
			if err != nil {
				w.t.Error(err)
			}
			result <- got
		}()
		settle()
		if source.n > 512<<10 {
			w.t.Errorf("%d bytes were read before the handler read any", source.n)
		}
		d := box.got[0]
		got, err := io.ReadAll(d.Stream)
		if !bytes.Equal(got, data) || err == nil || !strings.Contains(err.Error(), "source ran dry") {
			w.t.Errorf("the handler read %d bytes of %d, and %v", len(got), len(data), err)
		}
		d.Call.ReplyStream([]byte("reply"), &shortReader{bytes.NewReader(data)})
		answer := <-result
		if string(answer.Body) != "reply" {
			w.t.Errorf("the answer is %q", answer.Body)
		}
		if got, err = io.ReadAll(answer.Stream); !bytes.Equal(got, data) || err != nil {
			w.t.Errorf("the caller read %d bytes of %d, and %v", len(got), len(data), err)
		}
	})
}

// A reader that closes its stream stops the writer.
func TestClosedStreamStopsItsWriter(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		source := &countingReader{r: new(longStream), closed: make(chan struct{})}
		go a.Call(w.t.Context(), "b", "box", transport.Message{Stream: source})
		settle()
		box.got[0].Stream.Close()
		settle()
		select {
		case <-source.closed:
		default:
			w.t.Error("the source is still open")
		}
		if _, err := box.got[0].Stream.Read(make([]byte, 1)); err == nil {
			w.t.Error("a closed stream can be read")
		}
		box.calls()[0].Reply(nil)
	})
}

// A shortReader returns at most 1,000 bytes per read.
type shortReader struct{ r io.Reader }

func (r *shortReader) Read(p []byte) (int, error) { return r.r.Read(p[:min(len(p), 1000)]) }

// A filler supplies as many bytes as are requested. Use it only behind a limit.
type filler struct{}

func (filler) Read(p []byte) (int, error) { return len(p), nil }

// A longStream is longer than any test reads, and counts the bytes read from it.
type longStream struct{ n atomic.Int64 }

func (s *longStream) Read(p []byte) (int, error) {
	if s.n.Add(int64(len(p))) > 1<<30 {
		// An error would make the kernel close the stream, which is the result that several tests want.
		panic("the kernel has read over 1 GiB of a stream that it should have stopped")
	}
	return len(p), nil
}

type countingReader struct {
	r      io.Reader
	n      int
	closed chan struct{}
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	r.n += n
	return n, err
}

func (r *countingReader) Close() error {
	if r.closed != nil {
		close(r.closed)
	}
	return nil
}

type errReader struct{ err error }

func iotestErr(err error) io.Reader { return errReader{err} }

func (r errReader) Read([]byte) (int, error) { return 0, r.err }

// A reply over the size limit fails both Reply and Call.
func TestAnswerOverTheLimit(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		box := record(w, b, "box", -1)
		result := make(chan error, 1)
		go func() {
			_, err := a.Call(w.t.Context(), "b", "box", body("x"))
			result <- err
		}()
		if err := box.calls()[0].Reply(make([]byte, 16<<20+1)); !errors.Is(err, transport.ErrTooLarge) {
			w.t.Errorf("Reply = %v", err)
		}
		if err := <-result; !errors.Is(err, transport.ErrTooLarge) {
			w.t.Errorf("Call = %v", err)
		}
	})
}

// A call whose deadline has passed is not sent, even if its context is not done yet.
func TestCallsAfterTheirDeadlineAreNotSent(t *testing.T) {
	bubble(t, func(w *world) {
		a, b := w.start("a", nil), w.start("b", nil)
		w.connect(a, "b")
		box := record(w, b, "box", -1)
		_, err := a.Call(lateContext{w.t.Context()}, "b", "box", body("x"))
		if !errors.Is(err, transport.ErrTimeout) || !transport.NotDelivered(err) {
			w.t.Errorf("the call ended with %v", err)
		}
		if got := box.bodies(); len(got) != 0 {
			w.t.Errorf("the expired call was delivered: %q", got)
		}
	})
}

// A lateContext reports the current time as its deadline, but is not done.
type lateContext struct{ context.Context }

func (lateContext) Deadline() (time.Time, bool) { return time.Now(), true }

// A call that was blocked on flow control when its connection broke has not been sent. With Message.Wait, it goes out on the next
// connection.
func TestBlockedCallsMoveToTheNextConnection(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		b := w.start("b", func(c *transport.Config) { c.Window = 256 << 10 })
		box := record(w, b, "box", 0)
		b.Register("echo", &echo{})
		w.connect(a, "b")
		ctx, cancel := contextFor(w, time.Second)
		defer cancel()
		for range 20 { // more than the window holds
			go a.Cast(ctx, "b", "box", transport.Message{Body: make([]byte, 50_000)})
		}
		settle()
		errs := make(chan error, 20)
		for range 20 {
			go func() {
				m := body("x")
				m.Wait = true
				_, err := a.Call(w.t.Context(), "b", "echo", m)
				errs <- err
			}()
		}
		settle()
		w.net.Reset("a", "b")
		box.take(-1)
		for range 20 {
			if err := <-errs; err != nil {
				w.t.Errorf("a call that was not sent, and may wait: %v", err)
			}
		}
	})
}

// Calls with nearly equal deadlines time out in batches, slightly late. One scan of the call table per expired call would occupy
// a core and delay them all.
func TestCallTimeoutsAreBatched(t *testing.T) {
	testenv.SkipUnderRace(t, "needs 20,000 goroutines; smaller tests cover call deadlines")
	const n, most = 20_000, 3 * time.Millisecond
	pair(t, func(w *world, a, b *transport.Kernel) {
		b.Register("hole", &hole{})
		start := time.Now().Add(time.Second)
		var wait sync.WaitGroup
		var looks sync.Map // one key per scan, since fake time does not advance during a scan
		for i := range n {
			wait.Go(func() {
				at := start.Add(time.Duration(i) * time.Microsecond)
				_, err := a.Call(due{w.t.Context(), at}, "b", "hole", transport.Message{})
				if late := time.Since(at); !errors.Is(err, transport.ErrTimeout) || late < 0 || late > most {
					w.t.Errorf("a call ended %v after its deadline with %v", late, err)
				}
				looks.Store(time.Now(), true)
			})
		}
		wait.Wait()
		if count := len(maps.Collect(looks.Range)); count > 50 {
			w.t.Errorf("%d calls that were late within 20 ms were looked for %d times", n, count)
		}
	})
}

// due is a context that reports a deadline but does not enforce it.
type due struct {
	context.Context
	at time.Time
}

func (d due) Deadline() (time.Time, bool) { return d.at, true }
