// Package observe exports the metrics of a node to Prometheus, and traces its calls and
// casts with OpenTelemetry. It is a module of its own, so programs that do not import
// it depend on neither library.
//
//	latency := observe.NewLatency()
//	config.Interceptors = []transport.Interceptor{observe.Tracing(nil), latency.Interceptor()}
//	node, err := membership.Start(ctx, config)
//	if err != nil {
//		return err
//	}
//	prometheus.MustRegister(observe.NewCollector(node), latency)
//
// [NewCollector] provides the metrics that "clusterluck serve" exports and that
// [the supplied alerts] use. Everything in this package is safe for concurrent use.
//
// # Cardinality
//
// Programs and peers choose server names, event names and error codes freely, so each
// collector and interceptor admits only the first distinct values that it sees:
//
//	server  100; all servers named "$kind/key" count as "$kind"
//	event   32 per server
//	code    32, in addition to the codes of package transport
//	reason  100
//	kind    100 kinds of entity
//	pool    100
//
// Further values, values longer than 255 bytes and invalid UTF-8 are reported as "_OTHER".
// An admitted value is never evicted. Incoming and outgoing requests have separate limits
// on servers and events.
//
// The key of an entity never becomes a label value or a span name. It does appear in the
// span attribute clusterluck.server, and may appear in a failed span's status description.
//
// [the supplied alerts]: https://github.com/clusterluck/clusterluck/blob/main/deploy/alerts.yaml
package observe
