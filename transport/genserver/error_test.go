package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var errEmpty = genserver.NewError("empty", "the queue is empty")

// An ownError has a Code method but does not depend on package genserver.
type ownError struct{ left int }

func (e *ownError) Error() string { return fmt.Sprintf("%d are left", e.left) }
func (e *ownError) Code() string  { return "own" }

func TestErrorsMatchByCode(t *testing.T) {
	long := strings.Repeat("long-", 20)
	everywhereAndTCP(t, func(p *place) {
		fails := map[string]error{
			"sentinel": errEmpty,
			"wrapped":  fmt.Errorf("order 7: %w", errEmpty),
			"deep":     fmt.Errorf("deep: %w", &genserver.Error{Code: "empty", Text: "nothing", Data: []byte{1, 2}}),
			"struct":   &genserver.Error{Code: "empty", Text: "nothing", Data: []byte{1, 2}},
			"own":      &ownError{3},
			"plain":    errors.New("just text"),
			"denied":   transport.ErrDenied,
			"wordy":    fmt.Errorf("the printer: %w", transport.ErrOverload),
			"long":     genserver.NewError(long, "a long code"),
			"latin-1":  genserver.NewError("stra\xdfe", "a code that is no UTF-8"),
		}
		p.start("srv", func(_ context.Context, s *genserver.Server) error {
			for event, err := range fails {
				genserver.Handle(s, event, func(context.Context, genserver.From, any) (int, error) { return 7, err })
			}
			return nil
		})
		wants := map[string][]error{
			"sentinel": {errEmpty, genserver.NewError("empty", "spelled anew"), &genserver.Error{Code: "empty"}},
			"wrapped":  {errEmpty, &genserver.Error{Code: "empty"}},
			"deep":     {errEmpty, &genserver.Error{Code: "empty"}},
			"struct":   {errEmpty, &genserver.Error{Code: "empty"}},
			"own":      {&genserver.Error{Code: "own"}},
			"denied":   {transport.ErrDenied, &genserver.Error{Code: "denied"}, genserver.NewError("denied", "")},
			"wordy":    {transport.ErrOverload},
			"long":     {genserver.NewError(long, ""), &genserver.Error{Code: long}},
			"latin-1":  {genserver.NewError("stra\xdfe", ""), &genserver.Error{Code: "stra\xdfe"}},
		}
		for event, cause := range fails {
			n, err := call[int](p, "srv", event, nil)
			if err == nil || n != 0 || !strings.Contains(err.Error(), strings.TrimSuffix(cause.Error(), " (empty)")) {
				p.t.Errorf("%s: replied %d, %v", event, n, err)
			}
			for _, target := range wants[event] {
				want(p.t, err, target)
			}
			if transport.NotDelivered(err) {
				p.t.Errorf("%s: %v, though the handler ran", event, err)
			}
			for _, target := range []error{genserver.NewError("full", ""), genserver.NewError("", ""), &genserver.Error{}, transport.ErrTimeout} {
				if errors.Is(err, target) {
					p.t.Errorf("%s: %v is taken for %v", event, err, target)
				}
			}
		}
		for _, event := range []string{"struct", "deep"} {
			_, err := call[int](p, "srv", event, nil)
			var e *genserver.Error
			if !errors.As(err, &e) || e.Code != "empty" || !strings.Contains(e.Text, "nothing") || string(e.Data) != "\x01\x02" {
				p.t.Errorf("%s: the error arrives as %+v", event, e)
			}
		}
	})
}

func TestOwnErrorBeforeANestedOneKeepsItsCode(t *testing.T) {
	sentinel := genserver.NewError("offline", "the device is offline")
	detailed := &genserver.Error{Code: "offline", Text: "the device is offline", Data: []byte("own")}
	for _, tt := range []struct {
		own  error
		data string
	}{{sentinel, ""}, {detailed, "own"}, {errors.Join(sentinel, &genserver.Error{Code: "field", Data: detailed.Data}), "own"}} {
		everywhereAndTCP(t, func(p *place) {
			p.start("front", func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "ask", func(ctx context.Context, _ genserver.From, event string) (int, error) {
					_, err := genserver.Call[int](ctx, p.there, "back", event, nil)
					return 0, errors.Join(tt.own, err)
				})
				return nil
			})
			p.start("back", func(_ context.Context, s *genserver.Server) error {
				for event, err := range map[string]error{"success": nil, "coded": errEmpty, "plain": errors.New("no row")} {
					genserver.Handle(s, event, func(context.Context, genserver.From, any) (int, error) { return 0, err })
				}
				return nil
			})
			for _, event := range []string{"success", "coded", "plain", "unknown"} {
				_, err := call[int](p, "front", "ask", event)
				if !errors.Is(err, sentinel) || transport.NotDelivered(err) {
					p.t.Errorf("%s: got %v, want a delivered call that matches %v", event, err, sentinel)
				}
				if got, ok := errors.AsType[*genserver.Error](err); ok && string(got.Data) != tt.data {
					p.t.Errorf("%s: got the data %q, want %q", event, got.Data, tt.data)
				}
			}
		})
	}
}

// The failure of a handler's nested request must not match as the failure of the outer call. The caller would conclude that its
// call was not delivered, and retry it.
func TestNestedRequestErrorsAreDistinct(t *testing.T) {
	everywhereAndTCP(t, func(p *place) {
		p.start("front", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "ask", func(ctx context.Context, _ genserver.From, ref string) (int, error) {
				return genserver.Call[int](ctx, p.there, ref, "x", nil)
			})
			return nil
		})
		p.start("back", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "x", func(context.Context, genserver.From, any) (int, error) { return 0, errEmpty })
			return nil
		})
		for _, ref := range []string{"nobody", "x@nowhere", strings.Repeat("long", 100) + "@nowhere"} {
			_, err := call[int](p, "front", "ask", ref)
			want(p.t, err, genserver.ErrNested)
			if transport.NotDelivered(err) || errors.Is(err, transport.ErrNoServer) || errors.Is(err, transport.ErrUnknownNode) {
				p.t.Errorf("%v is taken for an error of the outer call", err)
			}
			if !strings.Contains(err.Error(), ref) {
				p.t.Errorf("%v does not name the nested request", err)
			}
		}
		_, err := call[int](p, "front", "ask", "back") // an application's error code passes through
		want(p.t, err, errEmpty)
	})
}

func TestContextErrorsOfHandlersHaveCodes(t *testing.T) {
	everywhere(t, func(p *place) {
		p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "late", func(context.Context, genserver.From, any) (int, error) {
				return 0, fmt.Errorf("database: %w", context.DeadlineExceeded)
			})
			genserver.Handle(s, "gone", func(context.Context, genserver.From, any) (int, error) { return 0, context.Canceled })
			return nil
		})
		_, err := call[int](p, "srv", "late", nil)
		want(p.t, err, context.DeadlineExceeded)
		_, err = call[int](p, "srv", "gone", nil)
		want(p.t, err, context.Canceled)
	})
}

// A request that fails to decode counts as delivered if the handler did the decoding, and as not delivered if the handler never
// ran.
func TestDecodeErrorIsDeliveredOnlyIfHandlerRan(t *testing.T) {
	everywhere(t, func(p *place) {
		p.start("srv", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "typed", func(context.Context, genserver.From, int) (int, error) { return 0, nil })
			s.HandleAny(func(_ context.Context, _ genserver.From, _ string, req genserver.Payload) (any, error) {
				var n int
				return n, req.Decode(&n)
			})
			return nil
		})
		for event, undone := range map[string]bool{"typed": true, "any": false} {
			_, err := call[int](p, "srv", event, "text")
			want(p.t, err, transport.ErrBadRequest)
			if transport.NotDelivered(err) != undone {
				p.t.Errorf("%s: %v, NotDelivered says %v", event, err, !undone)
			}
		}
	})
}

// A failure is an error whose Error method panics on a nil pointer, such as a typed nil returned as an error.
type failure struct{ text string }

func (f *failure) Error() string { return f.text }

// A hostile error panics in every method.
type hostile struct{}

func (hostile) Error() string { panic("no text") }
func (hostile) Code() string  { panic("no code") }
func (hostile) Unwrap() error { panic("no cause") }
func (hostile) Is(error) bool { panic("no kind") }
func (hostile) As(any) bool   { panic("no type") }

// An error's methods are application code, and may panic.
func TestErrorsThatPanicFailTheCall(t *testing.T) {
	for name, bad := range map[string]error{"nil pointer": (*failure)(nil), "hostile": hostile{}} {
		everywhere(t, func(p *place) {
			p.start("srv", func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "handler", func(context.Context, genserver.From, any) (int, error) { return 0, bad })
				genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, _ any) (int, error) {
					return genserver.Async(ctx, from, func(context.Context) (int, error) { return 0, bad })
				})
				genserver.Handle(s, "later", func(_ context.Context, from genserver.From, _ any) (int, error) {
					time.AfterFunc(time.Millisecond, func() { from.ReplyError(bad) })
					return 0, genserver.Later
				})
				return hello(context.Background(), s)
			})
			for _, event := range []string{"handler", "async", "later"} {
				begin := time.Now()
				if _, err := call[int](p, "srv", event, nil); err == nil {
					p.t.Errorf("%s: %s replied", name, event)
				}
				if d := time.Since(begin); d > time.Second {
					p.t.Errorf("%s: %s took %v", name, event, d)
				}
			}
			if got, err := call[string](p, "srv", "hello", nil); got != "world" || err != nil {
				p.t.Errorf("%s: after that hello is answered by %q, %v", name, got, err)
			}
		})
	}
}

// An errgroup cancels its context with the error of the request that fails first.
func TestCauseOfACancellationDoesNotMakeACallUndelivered(t *testing.T) {
	everywhere(t, func(p *place) {
		_, sibling := call[int](p, "missing", "put", 1)
		for _, cause := range []error{sibling, transport.ErrOverload} {
			s := p.start("", recorder(new(log[int]), nil))
			ctx, cancel := context.WithCancelCause(p.t.Context())
			time.AfterFunc(time.Second, func() { cancel(cause) })
			_, err := genserver.Call[bool](ctx, p.here, p.ref(s.Name()), "hold", nil)
			want(p.t, err, transport.ErrCanceled)
			if transport.NotDelivered(err) || errors.Is(err, transport.ErrNoServer) {
				p.t.Errorf("a call whose handler is running looks undelivered: %v", err)
			}
		}
	})
}

func TestDeadlineWithACauseIsATimeout(t *testing.T) {
	everywhere(t, func(p *place) {
		p.start("box", recorder(new(log[int]), nil))
		cause := errors.New("too slow")
		ctx, cancel := context.WithTimeoutCause(p.t.Context(), time.Second, cause)
		defer cancel()
		<-ctx.Done()
		_, err := genserver.Call[int](ctx, p.here, p.ref("box"), "put", 1)
		want(p.t, err, transport.ErrTimeout)
		want(p.t, err, cause)
		_, err = p.here.Call(ctx, "b", "box", transport.Message{})
		want(p.t, err, transport.ErrTimeout)
	})
}
