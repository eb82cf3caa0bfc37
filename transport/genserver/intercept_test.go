package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// intercepted is like everywhere, on nodes that have the interceptors that test passes
// to its setup function.
func intercepted(t *testing.T, test func(t *testing.T, setup func(...transport.Interceptor) *place)) {
	t.Helper()
	for _, where := range []string{"local", "encoded", "remote"} {
		t.Run(where, func(t *testing.T) {
			bubble(t, func(w *world) {
				test(w.t, func(all ...transport.Interceptor) *place {
					change := func(c *transport.Config) { c.Interceptors, c.EncodeLocal = all, where == "encoded" }
					there := w.node("there", change)
					if where != "remote" {
						return &place{w, there, there}
					}
					here := w.node("here", change)
					w.know("here", "there")
					return &place{w, here, there}
				})
			})
		})
	}
}

// An ending records one call of an interceptor's done function.
type ending struct {
	transport.RequestInfo
	err  error
	took time.Duration
}

func recordEndings(l *log[ending]) transport.InterceptFunc {
	return func(_ context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
		start := time.Now()
		return nil, func(err error) { l.add(ending{r, err, time.Since(start).Round(time.Millisecond)}) }, nil
	}
}

func wantOneEnding(t *testing.T, l *log[ending], err error, took time.Duration) {
	t.Helper()
	if got := l.list(); len(got) != 1 || !errors.Is(got[0].err, err) || got[0].took != took {
		t.Errorf("done functions got %v, want one call with %v after %v", got, err, took)
	}
}

type handlerFunc = func(context.Context, genserver.From, any) (any, error)

func serving(h handlerFunc) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "do", h)
		return nil
	}
}

const workTime = 300 * time.Millisecond

var errDatabase = genserver.NewError("database", "database is down")

// slowly returns a handler that sleeps for workTime, and then returns the result of f.
func slowly(f func() (any, error)) handlerFunc {
	return func(context.Context, genserver.From, any) (any, error) {
		elapse(workTime)
		return f()
	}
}

func async(h handlerFunc) handlerFunc {
	return func(ctx context.Context, from genserver.From, _ any) (any, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (any, error) { return h(ctx, from, nil) })
	}
}

func succeeds() (any, error) { return 1, nil }
func fails() (any, error)    { return nil, errDatabase }
func panics() (any, error)   { panic("bug") }
func exits() (any, error)    { runtime.Goexit(); return nil, nil }

func neverReplies(context.Context, genserver.From, any) (any, error) { return nil, genserver.Later }

func TestInterceptorsSeeFinalResultOnce(t *testing.T) {
	for _, tt := range []struct {
		name    string
		handler handlerFunc
		err     error
		failed  uint64
	}{
		{"reply", slowly(succeeds), nil, 0},
		{"error", slowly(fails), errDatabase, 1},
		{"panic", slowly(panics), transport.ErrCrashed, 0},
		{"Goexit", slowly(exits), transport.ErrCrashed, 0},
		{"Async reply", async(slowly(succeeds)), nil, 0},
		{"Async error", async(slowly(fails)), errDatabase, 1},
		{"Async panic", async(slowly(panics)), transport.ErrCrashed, 1},
		{"error before Async returns", func(ctx context.Context, from genserver.From, _ any) (any, error) {
			async(func(context.Context, genserver.From, any) (any, error) { elapse(2 * workTime); return succeeds() })(ctx, from, nil)
			return slowly(fails)(ctx, from, nil)
		}, errDatabase, 1},
	} {
		for _, isCall := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/call=%t", tt.name, isCall), func(t *testing.T) {
				intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
					var out, in log[ending]
					p := setup(transport.Interceptor{Outgoing: recordEndings(&out), Incoming: recordEndings(&in)})
					s := p.start("s", serving(tt.handler))
					if isCall {
						_, err := call[any](p, "s", "do", nil)
						want(t, err, tt.err)
						wantOneEnding(t, &out, tt.err, workTime)
					} else {
						want(t, cast(p, "s", "do", nil), nil)
						wantOneEnding(t, &out, nil, 0)
					}
					elapse(time.Minute)
					s.Kill()
					wantOneEnding(t, &in, tt.err, workTime)
					if got := s.Stats().Failed; got != tt.failed {
						t.Errorf("Stats.Failed is %d, want %d", got, tt.failed)
					}
				})
			})
		}
	}
}

func TestInterceptorsSeeDeferredCallEnd(t *testing.T) {
	type call struct {
		genserver.From
		server *genserver.Server
		cancel func()
	}
	for _, tt := range []struct {
		name string
		end  func(call)
		err  error
	}{
		{"two replies", func(c call) { c.Reply(1); c.ReplyError(errDatabase) }, nil},
		{"two errors", func(c call) { c.ReplyError(errDatabase); c.ReplyError(io.EOF) }, errDatabase},
		{"cancellation", func(c call) { c.cancel() }, transport.ErrCanceled},
		{"Kill", func(c call) { c.server.Kill() }, transport.ErrStopped},
	} {
		t.Run(tt.name, func(t *testing.T) {
			intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
				var out, in log[ending]
				p := setup(transport.Interceptor{Outgoing: recordEndings(&out), Incoming: recordEndings(&in)})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var s *genserver.Server
				s = p.start("s", serving(func(_ context.Context, from genserver.From, _ any) (any, error) {
					time.AfterFunc(workTime, func() { tt.end(call{from, s, cancel}) })
					return nil, genserver.Later
				}))
				_, err := genserver.Call[any](ctx, p.here, p.ref("s"), "do", nil)
				want(t, err, tt.err)
				elapse(time.Minute)
				wantOneEnding(t, &out, tt.err, workTime)
				wantOneEnding(t, &in, tt.err, workTime)
				if got := s.Stats().Failed; got > 1 || (got == 1) != (tt.err != nil) {
					t.Errorf("Stats.Failed is %d after the result %v", got, tt.err)
				}
			})
		})
	}
}

func TestInterceptorsSeeTimeout(t *testing.T) {
	for name, handler := range map[string]handlerFunc{"deferred": neverReplies, "running": slowly(succeeds)} {
		t.Run(name, func(t *testing.T) {
			intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
				var out, in log[ending]
				p := setup(transport.Interceptor{Outgoing: recordEndings(&out), Incoming: recordEndings(&in)})
				p.start("s", serving(handler))
				ctx, cancel := context.WithTimeout(t.Context(), workTime/2)
				defer cancel()
				_, err := genserver.Call[any](ctx, p.here, p.ref("s"), "do", nil)
				want(t, err, transport.ErrTimeout)
				elapse(time.Minute)
				wantOneEnding(t, &out, transport.ErrTimeout, workTime/2)
				seen := transport.ErrTimeout
				if got := in.list(); p.here != p.there && len(got) > 0 && errors.Is(got[0].err, transport.ErrCanceled) {
					seen = transport.ErrCanceled // the caller's cancellation races with the deadline
				}
				wantOneEnding(t, &in, seen, workTime/2)
			})
		})
	}
}

// The call ends before the interceptor has returned its done function.
func TestInterceptorOutlastsCall(t *testing.T) {
	intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
		var in log[ending]
		p := setup(transport.Interceptor{Incoming: func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
			defer elapse(10 * time.Second)
			return recordEndings(&in)(ctx, r)
		}})
		p.start("s", serving(neverReplies))
		_, err := call[any](p, "s", "do", nil)
		want(t, err, transport.ErrTimeout)
		elapse(time.Minute)
		if got := in.list(); len(got) != 1 || got[0].err == nil {
			t.Errorf("done functions got %v, want one error", got)
		}
	})
}

func TestInterceptorSeesUnsendableReply(t *testing.T) {
	intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
		var out, in log[ending]
		p := setup(transport.Interceptor{Outgoing: recordEndings(&out), Incoming: recordEndings(&in)})
		p.start("s", serving(slowly(func() (any, error) { return make(chan int), nil })))
		_, err := call[any](p, "s", "do", nil)
		want(t, err, genserver.ErrBadReply)
		wantOneEnding(t, &out, genserver.ErrBadReply, workTime)
		if p.here != p.there || p.here.EncodeLocal() { // otherwise the caller converts the reply
			wantOneEnding(t, &in, genserver.ErrBadReply, workTime)
		}
	})
}

func TestRefusalIsNotDelivered(t *testing.T) {
	for _, tt := range []struct {
		name      string
		err, want error
	}{
		{"plain", io.EOF, transport.ErrDenied},
		{"own code", errDatabase, transport.ErrDenied},
		{"overload", fmt.Errorf("rate limit: %w", transport.ErrOverload), transport.ErrOverload},
		{"timeout", transport.ErrTimeout, transport.ErrDenied},
		{"Later", genserver.Later, transport.ErrDenied},
		{"of a handler", &genserver.Error{Code: transport.CodeOfHandler + "overload", Text: "busy"}, transport.ErrDenied},
		{"of a sent request", &transport.RequestError{Err: transport.ErrNodeDown, Sent: true}, transport.ErrDenied},
		{"of another request", &genserver.RequestError{Err: transport.ErrNoServer}, transport.ErrDenied},
	} {
		refuse := func(context.Context, transport.RequestInfo) (context.Context, func(error), error) {
			return nil, nil, tt.err
		}
		for side, refuser := range map[string]transport.Interceptor{"outgoing": {Outgoing: refuse}, "incoming": {Incoming: refuse}} {
			t.Run(tt.name+"/"+side, func(t *testing.T) {
				intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
					var before, after log[ending]
					p := setup(transport.Interceptor{Outgoing: recordEndings(&before)}, refuser, transport.Interceptor{Incoming: recordEndings(&after)})
					var ran log[int]
					p.start("s", recorder(&ran, nil))
					_, err := call[int](p, "s", "put", 1)
					want(t, err, tt.want)
					if !transport.NotDelivered(err) || errors.Is(err, transport.ErrNoServer) {
						t.Errorf("error is %v, want one that is NotDelivered and not ErrNoServer", err)
					}
					wantOneEnding(t, &before, tt.want, 0)
					if err := cast(p, "s", "put", 2); transport.NotDelivered(err) != (side == "outgoing") {
						t.Errorf("Cast returned %v", err)
					}
					if len(ran.list())+len(after.list()) > 0 {
						t.Errorf("the handler got %v and a later interceptor %v, want nothing", ran.list(), after.list())
					}
				})
			})
		}
	}
}

// Node a has no interceptors.
func TestRefusalReachesOtherNode(t *testing.T) {
	bubble(t, func(w *world) {
		cause := &genserver.Error{Code: "quota", Text: "over quota", Data: []byte{7}}
		k := w.node("c", func(c *transport.Config) {
			c.Interceptors = []transport.Interceptor{{Incoming: func(context.Context, transport.RequestInfo) (context.Context, func(error), error) {
				return nil, nil, cause
			}}}
		})
		w.know("a", "c")
		p := &place{w, w.nodes["a"], k}
		p.start("s", serving(neverReplies))
		_, err := call[any](p, "s", "do", nil)
		var got *genserver.Error
		if !errors.As(err, &got) || !strings.Contains(got.Text, cause.Text) || !slices.Equal(got.Data, cause.Data) || !transport.NotDelivered(err) {
			t.Errorf("error is %v (%#v), want the text and data of %#v, and NotDelivered", err, got, cause)
		}
		_, err = genserver.Call[any](w.t.Context(), k, "s", "do", nil)
		want(w.t, err, cause)
		want(w.t, cast(p, "s", "do", nil), nil)
		elapse(time.Second)
		if got := w.dropped("a", "s"); got["denied"] != 1 {
			t.Errorf("the sender's loss events are %v, want one denied cast", got)
		}
	})
}

func TestInterceptorsNestAndReplaceContext(t *testing.T) {
	type key struct{}
	intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
		var ends log[string]
		named := func(name string) transport.Interceptor {
			return transport.Interceptor{
				Outgoing: func(ctx context.Context, _ transport.RequestInfo) (context.Context, func(error), error) {
					return genserver.WithTrace(ctx, map[string]string{"path": genserver.Trace(ctx)["path"] + name}), func(error) { ends.add("out " + name) }, nil
				},
				Incoming: func(ctx context.Context, _ transport.RequestInfo) (context.Context, func(error), error) {
					path, _ := ctx.Value(key{}).(string)
					return context.WithValue(ctx, key{}, path+name), func(error) { ends.add("in " + name) }, nil
				},
			}
		}
		p := setup(named("1"), transport.Interceptor{}, named("2"))
		p.start("s", serving(async(func(ctx context.Context, _ genserver.From, _ any) (any, error) {
			return fmt.Sprintf("%s %s", genserver.Trace(ctx)["path"], ctx.Value(key{})), nil
		})))
		if got, err := call[string](p, "s", "do", nil); got != "12 12" || err != nil {
			t.Errorf("the handler saw %q, %v, want the changes of both interceptors in order", got, err)
		}
		if got, want := ends.list(), []string{"in 2", "in 1", "out 2", "out 1"}; !slices.Equal(got, want) {
			t.Errorf("done functions ran as %v, want %v", got, want)
		}
		p.start("cycle", serving(func(ctx context.Context, _ genserver.From, _ any) (any, error) {
			_, err := genserver.Call[any](ctx, p.there, "cycle", "do", nil)
			return errors.Is(err, transport.ErrCallCycle), nil
		}))
		if detected, err := call[bool](p, "cycle", "do", nil); !detected {
			t.Errorf("a call cycle was not detected: %v", err)
		}
	})
}

func TestInterceptorsCoverEveryEntryPoint(t *testing.T) {
	intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
		var out, in log[ending]
		p := setup(transport.Interceptor{Outgoing: recordEndings(&out), Incoming: recordEndings(&in)})
		const name = "$cart/user/42"
		s := p.start(name, serving(func(context.Context, genserver.From, any) (any, error) { return 1, nil }))
		ctx, k, ref := t.Context(), p.here, p.ref(name)
		m := genserver.Message{Ref: ref, Event: "do"}
		genserver.Call[int](ctx, k, ref, "do", nil)
		genserver.CallReader[int](ctx, k, ref, "do", nil, strings.NewReader("body"))
		genserver.Do[int](ctx, k, m)
		genserver.OpenStream[int](ctx, k, m)
		for range genserver.MultiCall[int](ctx, k, []string{ref, ref}, "do", nil) {
		}
		to := genserver.Resolve(k, ref)
		genserver.CallTarget[int](ctx, to, "do", nil)
		to.Cast(ctx, "do", nil)
		genserver.Cast(ctx, k, ref, "do", nil)
		genserver.Send(ctx, k, m)
		genserver.Abcast(ctx, k, []string{ref, ref}, "do", nil)
		s.SendAfter(0, "do", nil) // not intercepted
		check := func(l *log[ending], node string, role transport.Role) {
			t.Helper()
			e := ending{Server: name, Label: "$cart", Event: "do", Node: node, Role: role, Local: p.here == p.there}
			casts := slices.Repeat([]ending{e}, 5)
			e.Call = true
			if got, want := l.list(), append(slices.Repeat([]ending{e}, 7), casts...); !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		check(&out, p.there.ID(), 0)
		_, err := call[int](p, name, "unknown", nil) // not intercepted on arrival
		want(t, err, transport.ErrNoHandler)
		check(&in, p.here.ID(), transport.RoleNode)

		var failed genserver.RefErrors
		if err := genserver.Abcast(ctx, k, []string{"missing"}, "do", nil); !errors.As(err, &failed) || failed[0].Err != transport.ErrNoServer {
			t.Errorf("Abcast returned %v, want ErrNoServer in RefErrors", err)
		}
	})
}

func TestInterceptorPanics(t *testing.T) {
	crash := func(context.Context, transport.RequestInfo) (context.Context, func(error), error) { panic("bug") }
	t.Run("outgoing", func(t *testing.T) {
		intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
			var out log[ending]
			p := setup(transport.Interceptor{Outgoing: recordEndings(&out)}, transport.Interceptor{Outgoing: crash})
			defer func() {
				if v, got := recover(), out.list(); v != "bug" || len(got) != 1 || got[0].err == nil {
					t.Errorf("recovered %v and done functions got %v, want the panic and one error", v, got)
				}
			}()
			cast(p, "s", "do", nil)
		})
	})
	t.Run("incoming", func(t *testing.T) {
		intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
			var in log[ending]
			p := setup(transport.Interceptor{Incoming: recordEndings(&in)}, transport.Interceptor{Incoming: crash})
			p.start("s", serving(neverReplies))
			_, err := call[any](p, "s", "do", nil)
			want(t, err, transport.ErrCrashed)
			wantOneEnding(t, &in, transport.ErrCrashed, 0)
		})
	})
	t.Run("done", func(t *testing.T) {
		intercepted(t, func(t *testing.T, setup func(...transport.Interceptor) *place) {
			var in log[ending]
			p := setup(transport.Interceptor{Incoming: recordEndings(&in)}, transport.Interceptor{
				Incoming: func(context.Context, transport.RequestInfo) (context.Context, func(error), error) {
					return nil, func(error) { panic("bug") }, nil
				},
			})
			var crashes log[error]
			p.start("s", serving(slowly(succeeds))).Observe(func(o genserver.Observation) {
				if errors.Is(o.Err, transport.ErrCrashed) {
					crashes.add(o.Err)
				}
			})
			_, err := call[any](p, "s", "do", nil)
			want(t, err, nil)
			wantOneEnding(t, &in, nil, workTime)
			if got := crashes.list(); len(got) != 1 {
				t.Errorf("observed %v, want one crash", got)
			}
		})
	})
}

// The reply fails before the handler has returned Later.
func TestEarlyReplyErrorIsCounted(t *testing.T) {
	everywhere(t, func(p *place) {
		s := p.start("s", serving(func(_ context.Context, from genserver.From, _ any) (any, error) {
			from.ReplyError(errDatabase)
			return nil, genserver.Later
		}))
		_, err := call[any](p, "s", "do", nil)
		want(p.t, err, errDatabase)
		settle()
		if got := s.Stats().Failed; got != 1 {
			p.t.Errorf("Stats.Failed is %d, want 1", got)
		}
	})
}

func TestLabel(t *testing.T) {
	for name, want := range map[string]string{
		"$cart/42": "$cart", "$cart/a/b": "$cart", "$cart/": "$cart",
		"$cart": "$cart", "cart/42": "cart/42", "$/42": "$/42", "/": "/", "": "",
	} {
		if got := genserver.Label(name); got != want {
			t.Errorf("Label(%q) = %q, want %q", name, got, want)
		}
	}
}
