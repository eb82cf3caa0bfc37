package observe_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	traceID     = "0af7651916cd43dd8448eb211c80319c"
	traceparent = "00-" + traceID + "-b7ad6b7169203331-01"
)

// A recorder is a provider of the real SDK that keeps its spans.
type recorder struct {
	trace.TracerProvider
	spans *tracetest.SpanRecorder
}

func newRecorder() *recorder {
	spans := tracetest.NewSpanRecorder()
	return &recorder{sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)), spans}
}

// span returns the only finished span of that kind and name.
func (r *recorder) span(t *testing.T, kind trace.SpanKind, name string) sdktrace.ReadOnlySpan {
	t.Helper()
	var found []sdktrace.ReadOnlySpan
	for _, s := range r.spans.Ended() {
		if s.SpanKind() == kind && s.Name() == name {
			found = append(found, s)
		}
	}
	if len(found) != 1 {
		t.Fatalf("got %d %v spans named %q, want 1", len(found), kind, name)
	}
	return found[0]
}

func checkParent(t *testing.T, child sdktrace.ReadOnlySpan, parent trace.SpanContext) {
	t.Helper()
	if child.Parent().SpanID() != parent.SpanID() || child.SpanContext().TraceID() != parent.TraceID() {
		t.Errorf("%v span %q has the parent %v, want %v", child.SpanKind(), child.Name(), child.Parent().SpanID(), parent.SpanID())
	}
}

func checkAttributes(t *testing.T, s sdktrace.ReadOnlySpan, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	for _, a := range s.Attributes() {
		got[string(a.Key)] = a.Value.AsString()
	}
	for key, value := range want {
		if got[key] != value {
			t.Errorf("%v span %q: %s = %q, want %q", s.SpanKind(), s.Name(), key, got[key], value)
		}
	}
}

func TestCallIsOneTrace(t *testing.T) {
	for _, node := range []string{"n1", "n2"} {
		t.Run("to "+node, func(t *testing.T) {
			r := newRecorder()
			withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
				ctx, root := r.Tracer("test").Start(t.Context(), "root")
				own := map[string]string{"tenant": "a", "tracestate": "stale=1"}
				before := maps.Clone(own)
				seen := mustCall(genserver.WithTrace(ctx, own), t, n1, "store@"+node, "get", "")
				if seen["tenant"] != "a" || seen["tracestate"] != "" || !maps.Equal(own, before) {
					t.Errorf("the handler saw %v, and the caller's map is %v", seen, own)
				}
				client, server := r.span(t, trace.SpanKindClient, "store/get"), r.span(t, trace.SpanKindServer, "store/get")
				checkParent(t, client, root.SpanContext())
				checkParent(t, server, client.SpanContext())
				if got, want := server.Parent().IsRemote(), node != "n1"; got != want {
					t.Errorf("parent is remote: %t, want %t", got, want)
				}
				for s, peer := range map[sdktrace.ReadOnlySpan]string{client: node, server: "n1"} {
					checkAttributes(t, s, map[string]string{
						"rpc.system.name": "clusterluck", "rpc.method": "store/get", "rpc.response.status_code": "ok",
						"error.type": "", "clusterluck.server": "store", "clusterluck.peer": peer,
					})
				}
				if got := len(r.spans.Started()); got != 3 {
					t.Errorf("got %d spans, want 3: gossip must not be traced", got)
				}
			}, observe.Tracing(r))
		})
	}
}

func TestServerSpanCoversAsync(t *testing.T) {
	r := newRecorder()
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		startServer(t, n1, "$cart/7")
		mustCall(t.Context(), t, n1, "store@n2", "forward", "$cart/7@n1")
		server := r.span(t, trace.SpanKindServer, "store/forward")
		if got := server.EndTime().Sub(server.StartTime()).Round(time.Millisecond); got != asyncDelay {
			t.Errorf("the server span lasted %v, want %v", got, asyncDelay)
		}
		hop := r.span(t, trace.SpanKindClient, "$cart/get")
		checkParent(t, hop, server.SpanContext())
		checkParent(t, r.span(t, trace.SpanKindServer, "$cart/get"), hop.SpanContext())
		checkAttributes(t, hop, map[string]string{"clusterluck.server": "$cart/7"})
	}, observe.Tracing(r))
}

func TestSpansRecordErrors(t *testing.T) {
	tests := []struct{ name, event, request, code string }{
		{"application code", "fail", "sold-out", "sold-out"},
		{"no code and invalid UTF-8", "fail", "", "error"},
		{"async", "forward", "missing", "nested"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRecorder()
			withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
				if _, err := call(t.Context(), n1, "store@n2", tt.event, tt.request); err == nil {
					t.Fatal("the call succeeded")
				}
				for _, kind := range []trace.SpanKind{trace.SpanKindClient, trace.SpanKindServer} {
					s := r.span(t, kind, "store/"+tt.event)
					checkAttributes(t, s, map[string]string{"error.type": tt.code, "rpc.response.status_code": tt.code})
					if got := s.Status(); got.Code != codes.Error || got.Description == "" || !utf8.ValidString(got.Description) {
						t.Errorf("%v span has the status %+v", kind, got)
					}
				}
			}, observe.Tracing(r))
		})
	}
}

func TestCastIsLinked(t *testing.T) {
	for _, node := range []string{"n1", "n2"} {
		t.Run("to "+node, func(t *testing.T) {
			r := newRecorder()
			testenv.Bubble(t, func(t *testing.T) {
				n1, _ := startNodes(t, observe.Tracing(r))
				startServer(t, n1, "log")
				if err := genserver.Cast(t.Context(), n1.Kernel(), "store@"+node, "forward", "log@n1"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * asyncDelay)
				producer, consumer := r.span(t, trace.SpanKindProducer, "store/forward"), r.span(t, trace.SpanKindConsumer, "store/forward")
				if consumer.Parent().IsValid() || consumer.SpanContext().TraceID() == producer.SpanContext().TraceID() {
					t.Error("the consumer span is in the producer's trace")
				}
				if links := consumer.Links(); len(links) != 1 || links[0].SpanContext.SpanID() != producer.SpanContext().SpanID() {
					t.Errorf("links = %v, want one to the producer span", links)
				}
				checkParent(t, r.span(t, trace.SpanKindClient, "log/get"), consumer.SpanContext())
			})
		})
	}
}

func TestMalformedTraceparentStartsANewTrace(t *testing.T) {
	for _, header := range []string{"", "junk", "00-" + traceID, "ff" + traceparent[2:], "00-" + strings.Repeat("0", 32) + "-b7ad6b7169203331-01"} {
		r := newRecorder()
		withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
			ctx := genserver.WithTrace(t.Context(), map[string]string{"traceparent": header, "tracestate": ",=,"})
			if err := genserver.Cast(ctx, n1.Kernel(), "store@n2", "get", ""); err != nil {
				t.Fatal(err)
			}
			mustCall(ctx, t, n1, "store@n2", "get", "")
			for _, kind := range []trace.SpanKind{trace.SpanKindServer, trace.SpanKindConsumer} {
				if s := r.span(t, kind, "store/get"); s.Parent().IsValid() || len(s.Links()) > 0 || !s.SpanContext().IsValid() {
					t.Errorf("traceparent %q: the %v span is not a root without links", header, kind)
				}
			}
		}, transport.Interceptor{Incoming: observe.Tracing(r).Incoming})
	}
}

func TestNodeThatDoesNotRecordPropagates(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		if got := mustCall(t.Context(), t, n1, "store@n2", "get", ""); len(got) > 0 {
			t.Errorf("an untraced call carried %v", got)
		}
		ctx := genserver.WithTrace(t.Context(), map[string]string{"traceparent": traceparent, "tracestate": "a=1"})
		if got := mustCall(ctx, t, n1, "store@n2", "forward", "store@n1"); got["traceparent"] != traceparent || got["tracestate"] != "a=1" {
			t.Errorf("the second hop carried %v", got)
		}
	}, observe.Tracing(noop.NewTracerProvider()))
}

// The state may come from the HTTP request of an untrusted client.
func TestLargeTraceStateDoesNotFailTheCall(t *testing.T) {
	var entries []string
	for i := range 32 {
		entries = append(entries, fmt.Sprintf("k%d=%s", i, strings.Repeat("v", 250)))
	}
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		ctx := genserver.WithTrace(t.Context(), map[string]string{"traceparent": traceparent, "tracestate": strings.Join(entries, ",")})
		got := mustCall(ctx, t, n1, "store@n2", "get", "")
		if !strings.Contains(got["traceparent"], traceID) || got["tracestate"] != strings.Join(entries[:2], ",") {
			t.Errorf("the handler saw %v, want the same trace and its first two entries", got)
		}
	}, observe.Tracing(newRecorder()))
}

func TestSpanNamesAreBounded(t *testing.T) {
	r := newRecorder()
	i := observe.Tracing(r)
	record(i, "s", "\xff", nil)
	checkAttributes(t, r.span(t, trace.SpanKindClient, "clusterluck"), map[string]string{"rpc.method": "_OTHER", "rpc.method_original": "s/\uFFFD"})
	for n := range 300 {
		record(i, "s", fmt.Sprint(n), nil)
		record(i, fmt.Sprint(n), "e", nil)
	}
	names := map[string]bool{}
	for _, s := range r.spans.Ended() {
		names[s.Name()] = true
	}
	if want := 32 + 99 + 1; len(names) != want {
		t.Errorf("got %d span names, want %d", len(names), want)
	}
}

func TestNilProviderIsTheGlobalOne(t *testing.T) {
	r := newRecorder()
	otel.SetTracerProvider(r)
	defer otel.SetTracerProvider(noop.NewTracerProvider())
	record(observe.Tracing(nil), "s", "e", context.Canceled)
	checkAttributes(t, r.span(t, trace.SpanKindClient, "s/e"), map[string]string{"error.type": "canceled"})
}
