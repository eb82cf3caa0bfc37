package observe_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// secret is part of every key, and survives any escaping.
const secret = "secret"

// cartKeys has more keys than there are server labels, so a label per key would overflow.
const cartKeys = 150

func hostCarts(t *testing.T, n *membership.Cluster) *entity.Host {
	t.Helper()
	h, err := entity.Start(t.Context(), n, entity.Kind[int]{Name: "cart", Init: func(_ context.Context, e *entity.Entity[int]) error {
		entity.Update(e, "add", func(_ context.Context, items *int, n int) (int, error) {
			if n < 0 {
				return 0, genserver.NewError("negative", "negative amount for "+e.Key())
			}
			*items += n
			return *items, nil
		})
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func cartKey(i int) string {
	return fmt.Sprintf([]string{"%s%d", "%s/%d", "$%s@%d", "/%s \u00e9%d"}[i%4], secret, i)
}

// addToCarts increments every cart, and checks that it then holds want items.
func addToCarts(t *testing.T, c *entity.Client, want int) {
	t.Helper()
	for i := range cartKeys {
		if got, err := entity.Call[int](t.Context(), c, cartKey(i), "add", 1); err != nil || got != want {
			t.Fatalf("cart %q has %d items, %v, want %d", cartKey(i), got, err, want)
		}
	}
	synctest.Wait()
}

func TestEntityKeysAreNeitherLabelsNorSpanNames(t *testing.T) {
	spans, latency := tracetest.NewSpanRecorder(), observe.NewLatency()
	tracing := observe.Tracing(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		hostCarts(t, n1)
		second := hostCarts(t, n2)
		client := entity.NewClient(t.Context(), n1, "cart")
		addToCarts(t, client, 1)
		if _, err := entity.Call[int](t.Context(), client, cartKey(0), "add", -1); err == nil {
			t.Error("a negative amount was accepted")
		}
		scrapes := []samples{scrape(t, observe.NewCollector(n2))}
		if err := second.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		addToCarts(t, client, 2)

		timed := scrape(t, latency)
		timed.check(t, samples{
			"request_duration_seconds_count{code=ok,event=add,kind=call,server=$cart}": 2 * cartKeys,
			"handler_duration_seconds_count{code=ok,event=add,kind=call,server=$cart}": 2 * cartKeys,
		})
		for _, s := range append(scrapes, scrape(t, observe.NewCollector(n1)), timed) {
			for series, value := range s {
				if strings.Contains(series, secret) || strings.Contains(series, "=_OTHER") && value > 0 {
					t.Errorf("a key shows in the series %s", series)
				}
			}
		}
		for _, s := range n1.Servers() {
			if strings.Contains(s.Name, secret) {
				t.Errorf("a key shows in the server %s", s.Name)
			}
		}
		seen := make(map[string]bool)
		for _, s := range spans.Ended() {
			if strings.Contains(s.Name(), secret) || s.Name() == "clusterluck" {
				t.Fatalf("a key shows in the span name %s", s.Name())
			}
			seen[fmt.Sprint(s.SpanKind(), " ", s.Name())] = true
		}
		for _, side := range []trace.SpanKind{trace.SpanKindClient, trace.SpanKindServer} {
			for _, name := range []string{"$cart/add", "$cart:host/activate", "$cart:host/handoff"} {
				if !seen[fmt.Sprint(side, " ", name)] {
					t.Errorf("no %v span %s among %v", side, name, seen)
				}
			}
		}
	}, tracing, latency.Interceptor())
}

func TestEntityMetricsFollowMoves(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		check := func(n *membership.Cluster, active, dormant, in, out float64) {
			t.Helper()
			synctest.Wait()
			scrape(t, observe.NewCollector(n)).check(t, samples{
				"entities{kind=cart,state=active}": active, "entities{kind=cart,state=dormant}": dormant, "entities{kind=cart,state=moving}": 0,
				"entities_moved_total{direction=in,kind=cart}": in, "entities_moved_total{direction=out,kind=cart}": out,
				"entities_merged_total{kind=cart}": 0, "entities_discarded_total{kind=cart}": 0,
				"server_lost_total{server=$cart:host}": 0, // a planned move fires no alert
			})
		}
		first, client := hostCarts(t, n1), entity.NewClient(t.Context(), n1, "cart")
		addToCarts(t, client, 1)
		check(n1, cartKeys, 0, 0, 0)

		share := 0.0
		for i := range cartKeys {
			if n1.Owners(cartKey(i), 1)[0] == n2.ID() {
				share++
			}
		}
		hostCarts(t, n2)
		addToCarts(t, entity.NewClient(t.Context(), n2, "cart"), 2)
		check(n1, cartKeys-share, 0, 0, share)
		check(n2, share, 0, share, 0)

		if err := first.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		check(n1, 0, 0, 0, cartKeys)
		check(n2, share, cartKeys-share, cartKeys, 0)
	})
}

func TestRemovedHostReportsItsDiscardedStates(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		hostCarts(t, n2)
		addToCarts(t, entity.NewClient(t.Context(), n1, "cart"), 1)
		operator := membership.Operator{Kernel: n2.Kernel(), Node: n2.ID(), Discard: true} // no other host can take them
		if _, err := operator.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		scrape(t, observe.NewCollector(n2)).check(t, samples{
			"entities_discarded_total{kind=cart}": cartKeys, "entities{kind=cart,state=active}": 0, "entities{kind=cart,state=dormant}": 0,
		})
	})
}

func TestClosedHostReportsItsDiscardedStates(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		stats := membership.EntityStats{Kind: "cart", Active: 3}
		collector := observe.NewCollector(n1)
		for _, total := range []float64{3, 6} {
			cancel := testenv.RegisterStats(n1, func() membership.EntityStats { return stats })
			stats.Discarded = 3
			cancel()
			scrape(t, collector).check(t, samples{"entities_discarded_total{kind=cart}": total, "entities{kind=cart,state=active}": 0})
		}
	})
}

func TestEveryEntityStatisticIsExported(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		testenv.RegisterStats(n1, func() membership.EntityStats {
			return membership.EntityStats{
				Kind: "cart", Expired: 1, Conflicts: 2, Refused: 3, Commits: 4, Crashed: 5, Killed: 6, Draining: true,
				Messages: 7, OldestMessage: 8500 * time.Millisecond, LateAlarms: 9, OldestAlarm: 10 * time.Second,
				Calls: 11, Busy: 12 * time.Second, Waiting: 13, Slowest: 14 * time.Second, Settling: true, Parked: 15, Paused: true,
			}
		})

		scrape(t, observe.NewCollector(n1)).check(t, samples{
			"entities_expired_total{kind=cart}": 1, "entity_conflicts_total{kind=cart}": 2, "entity_calls_refused_total{kind=cart}": 3,
			"entity_commits_total{kind=cart}": 4, "entity_crashes_total{kind=cart}": 5, "server_crashes_total{server=$cart}": 5,
			"entity_kills_total{kind=cart}": 6, "entity_draining{kind=cart}": 1,
			"entity_messages{kind=cart}": 7, "entity_oldest_message_seconds{kind=cart}": 8.5,
			"entity_calls_total{kind=cart}": 11, "entity_busy_seconds_total{kind=cart}": 12, "entity_waiting{kind=cart}": 13,
			"entity_slowest_seconds{kind=cart}": 14, "entity_settling{kind=cart}": 1,
			"entity_late_alarms{kind=cart}": 9, "entity_oldest_alarm_seconds{kind=cart}": 10,
			"entity_parked{kind=cart}": 15, "entity_paused{kind=cart}": 1,
		})
	})
}

func TestEntityCallIsOneSpanAndOneSample(t *testing.T) {
	spans, latency := tracetest.NewSpanRecorder(), observe.NewLatency()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		_, err := entity.Start(t.Context(), n2, entity.Kind[int]{Name: "cart", DormantAfterCall: true, Init: func(ctx context.Context, e *entity.Entity[int]) error {
			_, span := provider.Tracer("test").Start(ctx, "init")
			span.End()
			entity.Update(e, "add", func(_ context.Context, items *int, n int) (int, error) { *items += n; return *items, nil })
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		const calls = 10
		ctx, root := provider.Tracer("test").Start(t.Context(), "root")
		var wg sync.WaitGroup
		for range calls {
			wg.Go(func() { entity.Call[int](ctx, entity.NewClient(ctx, n1, "cart"), "k", "add", 1) })
		}
		wg.Wait()
		synctest.Wait()
		count := make(map[string]int)
		for _, s := range spans.Ended() {
			if s.SpanContext().TraceID() == root.SpanContext().TraceID() {
				count[fmt.Sprint(s.SpanKind(), " ", s.Name())]++
				if s.Status().Code == codes.Error {
					t.Errorf("span %s has the error %s", s.Name(), s.Status().Description)
				}
			}
		}
		if count["client $cart/add"] != calls || count["internal init"] == 0 {
			t.Errorf("the caller's trace has the spans %v, want %d calls and Init", count, calls)
		}
		for series, value := range scrape(t, latency) {
			if strings.Contains(series, "_count") && strings.HasSuffix(series, "server=$cart}") && (value != calls || !strings.Contains(series, "code=ok")) {
				t.Errorf("%s = %v, want only %d successes", series, value, calls)
			}
		}
	}, observe.Tracing(provider), latency.Interceptor())
}
