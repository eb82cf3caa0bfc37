package observe_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// pass sends itself on to another key, as many times as its request says.
var pass = entity.Method[int, int]{Kind: "relay", Name: "pass"}

// hostRelays hosts the kind of pass, whose handler takes the given time. The store may be nil.
func hostRelays(t *testing.T, n *membership.Cluster, store entity.Store, work time.Duration) *entity.Host {
	t.Helper()
	h, err := entity.Start(t.Context(), n, entity.Kind[int]{Name: "relay", Store: store, Handlers: []entity.Handler[int]{
		entity.Handle(pass, func(_ context.Context, tx *entity.Tx[int], hops int) (int, error) {
			<-time.After(work)
			*tx.State++
			if hops > 0 {
				pass.Send(tx, fmt.Sprint("hop", hops, "/", *tx.State%3), hops-1)
			}
			return 0, nil
		}),
	}})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// alertingCounters returns the counters of which any increase can fire an alert.
func alertingCounters(t *testing.T) (names []string) {
	rules, err := os.ReadFile("../deploy/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`increase\(clusterluck_(\w+)`).FindAllStringSubmatch(string(rules), -1) {
		names = append(names, m[1])
	}
	if !slices.Contains(names, "casts_dropped_total") {
		t.Fatalf("found only the counters %v", names)
	}
	return names
}

func TestRoutineOperationsFireNoAlert(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	counters := alertingCounters(t)
	for _, work := range []time.Duration{500 * time.Millisecond, 4 * time.Second} {
		for name, store := range map[string]entity.Store{"memory": nil, "store": storetest.NewMemory()} {
			t.Run(fmt.Sprint(name, "/", work), func(t *testing.T) {
				testenv.Bubble(t, func(t *testing.T) { operateUnderLoad(t, store, work, counters) })
			})
		}
	}
}

// operateUnderLoad restarts, adds and removes nodes gracefully, and checks that the counters stay at zero.
func operateUnderLoad(t *testing.T, store entity.Store, work time.Duration, counters []string) {
	c := clustertest.New(t, 3)
	hosts := make(map[string]*entity.Host)
	for _, n := range c.Nodes() {
		hosts[n.ID()] = hostRelays(t, n, store, work)
	}
	client := c.AddClient("client")

	var load sync.WaitGroup
	defer load.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for i := range 8 {
		load.Go(func() {
			for ctx.Err() == nil {
				if _, err := pass.Call(ctx, client, fmt.Sprint("key", i%4), 1); err != nil {
					<-time.After(work)
				}
			}
		})
	}

	fired := make(map[string]bool)
	check := func(step string, nodes ...*membership.Cluster) {
		for _, n := range nodes {
			for series, value := range scrape(t, observe.NewCollectorWithProbe(n, func(context.Context) error { return nil })) {
				name, _, _ := strings.Cut(series, "{")
				if value > 0 && slices.Contains(counters, name) && !fired[series] {
					fired[series] = true
					t.Errorf("after %s, %s has %s = %v", step, n.ID(), series, value)
				}
			}
		}
	}
	settle := func(step string) {
		<-time.After(5 * time.Second)
		check(step, append(c.Nodes(), client)...)
	}
	stop := func(id string) {
		if err := hosts[id].Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		check("its drain", c.Node(id))
		hosts[id].Close()
		check("closing its host", c.Node(id))
		c.Node(id).Close()
		<-time.After(2 * time.Second)
		c.Kill(id)
	}

	settle("the start")
	for _, id := range []string{"n1", "n2", "n3"} {
		stop(id)
		hosts[id] = hostRelays(t, c.Restart(id), store, work)
		settle("the restart of " + id)
	}
	hosts["n4"] = hostRelays(t, c.Add("n4"), store, work)
	settle("a join")
	stop("n2")
	cancel()
	settle("a stop")
	<-time.After(100 * work) // the remaining messages arrive
}

func TestDroppedCastOfTheProgramIsCounted(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		const series = "casts_dropped_total{reason=no-server}"
		collector := observe.NewCollector(n1)
		if _, found := scrape(t, collector)[series]; !found {
			t.Errorf("%s is missing before the first drop, which a rate would then overlook", series)
		}
		if err := genserver.Cast(t.Context(), n1.Kernel(), "nobody@n2", "event", 0); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		scrape(t, collector).check(t, samples{series: 1})
	})
}

func TestEachMessageOfAChainStartsALinkedTrace(t *testing.T) {
	const hops = 10
	for name, store := range map[string]entity.Store{"memory": nil, "store": storetest.NewMemory()} {
		spans := tracetest.NewSpanRecorder()
		tracing := observe.Tracing(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
		withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
			hostRelays(t, n1, store, 0)
			hostRelays(t, n2, store, 0)
			<-time.After(5 * time.Second)
			if _, err := pass.Call(t.Context(), n1, "first", hops); err != nil {
				t.Fatal(err)
			}
			<-time.After(5 * time.Second)
		}, tracing)

		handled := make(map[trace.TraceID]bool)
		var links []trace.SpanContext
		for _, s := range spans.Ended() {
			if s.SpanKind() == trace.SpanKindServer && strings.HasSuffix(s.Name(), "pass") {
				handled[s.SpanContext().TraceID()] = true
			}
			for _, link := range s.Links() {
				links = append(links, link.SpanContext)
			}
		}
		if len(handled) != hops+1 || len(links) != hops {
			t.Errorf("%s: got %d traces and %d links, want %d and %d", name, len(handled), len(links), hops+1, hops)
		}
		for _, link := range links {
			if !handled[link.TraceID()] {
				t.Errorf("%s: a link does not lead to the trace of a sender of its own", name)
			}
			delete(handled, link.TraceID())
		}
	}
}
