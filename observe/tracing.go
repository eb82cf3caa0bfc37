package observe

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	scopeName = "github.com/clusterluck/clusterluck/observe"
	system    = "clusterluck"

	// maxTraceState is the size of tracestate that W3C Trace Context asks to propagate.
	// A valid one can be far larger than the request header, and would fail the request.
	maxTraceState = 512
)

// Tracing returns an interceptor that creates a span for each outgoing and incoming
// request, local or remote. If tp is nil it uses the global provider, even if the program
// sets it later. It never refuses a request.
//
// A call has a client span, and a server span as its child, which lasts until the reply
// even if that is deferred. A cast has a producer span. Its consumer span starts a new
// trace, with a link to the producer span, because the sender does not wait for it. The
// handler's context carries the server or consumer span. Each delivery of an entity's
// message is a call that also starts a new trace, with a link to the call that sent it.
//
// Spans are named "server/event", within the limits that the package documentation lists,
// and otherwise "clusterluck". They have the attributes of the RPC semantic conventions:
// rpc.system.name, rpc.method, rpc.method_original if the method is "_OTHER",
// rpc.response.status_code, and error.type on failure. [Latency] documents the codes.
// In addition, clusterluck.server is the server's full name, and clusterluck.peer is the ID
// of the node at the other end. The span of a long poll, such as one of an entity's watch, has
// clusterluck.long_poll, and does not fail when its caller stops waiting.
//
// A request to a replicated store is one call, such as "kv/get", which has a server span only if a client makes it.
// The polls and batches that its replicas exchange have no spans.
//
// The span context travels as W3C Trace Context, in the keys "traceparent" and
// "tracestate" of [genserver.WithTrace], whatever the global propagator is. Other keys
// are preserved. Baggage is not sent, and tracestate is cut to the entries that fit in
// 512 bytes. A request with a missing or malformed traceparent starts a new trace.
//
// Incoming spans may end in the node's own goroutines, so tp must not block: export
// spans through a batch processor.
func Tracing(tp trace.TracerProvider) transport.Interceptor {
	if tp == nil {
		tp = otel.GetTracerProvider()
	}
	t := &tracer{tracer: tp.Tracer(scopeName, trace.WithSchemaURL(semconv.SchemaURL))}
	return transport.Interceptor{Outgoing: t.outgoing, Incoming: t.incoming}
}

// A tracer holds the state of one [Tracing] interceptor.
type tracer struct {
	tracer                trace.Tracer
	sent, received, codes labelSet
}

func (t *tracer) outgoing(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
	if inBackground(ctx) {
		return ctx, nil, nil
	}
	kind := trace.SpanKindProducer
	if r.Call {
		kind = trace.SpanKindClient
	}
	if !trace.SpanContextFromContext(ctx).IsValid() {
		// The program may have attached a traceparent itself.
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier(genserver.Trace(ctx)))
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(kind)}
	if r.Detached {
		options = append(options, newTraceFrom(trace.SpanContextFromContext(ctx))...)
	}
	ctx, done := t.start(ctx, r, &t.sent, options...)
	return inject(ctx), done, nil
}

func (t *tracer) incoming(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
	if inBackground(ctx) {
		return ctx, nil, nil
	}

	// Only the request identifies its sender: a span in ctx may be one of the server's.
	sender := trace.SpanContextFromContext(
		propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier(genserver.Trace(ctx))))
	if r.Call {
		ctx = trace.ContextWithSpanContext(ctx, sender.WithRemote(!r.Local))
		ctx, done := t.start(ctx, r, &t.received, trace.WithSpanKind(trace.SpanKindServer))
		return ctx, done, nil
	}
	options := append(newTraceFrom(sender.WithRemote(!r.Local)), trace.WithSpanKind(trace.SpanKindConsumer))
	ctx, done := t.start(ctx, r, &t.received, options...)
	return ctx, done, nil
}

// inBackground reports whether package replicated has marked a request as part of its protocol. Such a poll or
// batch belongs to no caller, so its span would be a trace of its own.
func inBackground(ctx context.Context) bool { return genserver.Trace(ctx)["$background"] != "" }

// newTraceFrom returns the options of a span that starts a trace, and links to sender if that is valid.
func newTraceFrom(sender trace.SpanContext) []trace.SpanStartOption {
	options := []trace.SpanStartOption{trace.WithNewRoot()}
	if sender.IsValid() {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: sender}))
	}
	return options
}

// start starts the span of r, and returns the function that ends it.
func (t *tracer) start(ctx context.Context, r transport.RequestInfo, servers *labelSet, options ...trace.SpanStartOption) (context.Context, func(error)) {
	attributes := append(make([]attribute.KeyValue, 0, 5),
		semconv.RPCSystemNameKey.String(system),
		attribute.String("clusterluck.server", validUTF8(r.Server)),
		attribute.String("clusterluck.peer", validUTF8(r.Node)),
	)
	if r.LongPoll {
		attributes = append(attributes, attribute.Bool("clusterluck.long_poll", true))
	}
	name := r.Label + "/" + r.Event
	if _, event := servers.admitRequest(r); event == other {
		attributes = append(attributes, semconv.RPCMethodKey.String(other), semconv.RPCMethodOriginalKey.String(validUTF8(name)))
		name = system
	} else {
		attributes = append(attributes, semconv.RPCMethodKey.String(name))
	}
	ctx, span := t.tracer.Start(ctx, name, append(options, trace.WithAttributes(attributes...))...)
	return ctx, func(err error) {
		if span.IsRecording() {
			code := t.codes.admitCode(err)
			span.SetAttributes(semconv.RPCResponseStatusCodeKey.String(code))
			if err != nil && !routine(r, err) {
				span.SetAttributes(semconv.ErrorTypeKey.String(code))
				span.SetStatus(codes.Error, validUTF8(fmt.Sprint(err))) // fmt survives an Error method that panics
			}
		}
		span.End()
	}
}

// inject attaches the span of ctx, if it has one, to the requests made with ctx.
func inject(ctx context.Context) context.Context {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	carrier := make(propagation.MapCarrier, 2)
	maps.Copy(carrier, genserver.Trace(ctx))
	delete(carrier, "tracestate") // it belongs to the previous traceparent
	propagation.TraceContext{}.Inject(ctx, carrier)
	if state := carrier["tracestate"]; len(state) > maxTraceState {
		carrier["tracestate"] = state[:max(0, strings.LastIndexByte(state[:maxTraceState+1], ','))]
	}
	return genserver.WithTrace(ctx, carrier)
}

// validUTF8 repairs s, because an exporter rejects a whole batch for one invalid string.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
