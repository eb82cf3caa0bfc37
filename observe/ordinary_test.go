package observe_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestIdleWatchIsNeitherSlowNorFailed(t *testing.T) {
	spans, latency := tracetest.NewSpanRecorder(), observe.NewLatency()
	tracing := observe.Tracing(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	withCluster(t, func(t *testing.T, n1, n2 *membership.Cluster) {
		view := entity.View[int, int]{Kind: "cart", Name: "size"}
		views := 0
		_, err := entity.Start(t.Context(), n2, entity.Kind[int]{Name: "cart", Handlers: []entity.Handler[int]{
			entity.HandleView(view, func(ctx context.Context, size *int, _ int) (int, error) {
				views++
				_, err := genserver.Call[map[string]string](ctx, n2.Kernel(), "store", "get", "")
				return *size, err
			}),
		}})
		if err != nil {
			t.Fatal(err)
		}
		canceled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Second, cancel)
		expiring, stop := context.WithTimeout(t.Context(), 200*time.Second)
		defer stop()
		for _, ctx := range []context.Context{canceled, expiring} {
			for range view.Watch(ctx, n1, "k", 0) {
			}
		}
		<-time.After(time.Minute)

		for _, s := range spans.Ended() {
			if s.Status().Code == codes.Error {
				t.Errorf("the %v span %s has failed: %s", s.SpanKind(), s.Name(), s.Status().Description)
			}
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(latency)
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		nested := 0
		for _, f := range families {
			for _, m := range f.Metric {
				if m.Histogram.GetSampleSum() > 1 {
					t.Errorf("%s%v has measured %v s", f.GetName(), m.Label, m.Histogram.GetSampleSum())
				}
				if strings.Contains(m.String(), `"store"`) {
					nested += int(m.Histogram.GetSampleCount())
				}
			}
		}
		if nested != 2*views {
			t.Errorf("got %d samples of the view's own calls, want two for each of %d", nested, views)
		}
	}, tracing, latency.Interceptor())
}

func TestCanceledCallIsNotALostMessage(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		release := make(chan struct{})
		s, err := genserver.Start(n1.Kernel(), "busy", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "wait", func(context.Context, genserver.From, int) (int, error) { <-release; return 0, nil })
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Kill()
		go genserver.Call[int](t.Context(), n1.Kernel(), "busy", "wait", 0)
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := genserver.Call[int](ctx, n1.Kernel(), "busy", "wait", 0); err == nil {
			t.Fatal("the canceled call succeeded")
		}
		close(release)
		synctest.Wait()
		scrape(t, observe.NewCollector(n1)).check(t, samples{"server_lost_total{server=busy}": 0, "server_expired_total{server=busy}": 1})
	})
}

func TestStoreHealthIsExportedWithoutStaleFigures(t *testing.T) {
	withCluster(t, func(t *testing.T, n1, _ *membership.Cluster) {
		testenv.RegisterStats(n1, func() membership.EntityStats {
			return membership.EntityStats{
				Kind: "cart", StoreFault: "disk full", StoreErrors: 2, BadStates: 3, Withdrawn: true,
				StoreClockOffset: -45 * time.Second, BacklogUnknown: true,
			}
		})

		got := scrape(t, observe.NewCollector(n1))
		got.check(t, samples{
			"entity_store_failing{kind=cart}": 1, "entity_store_errors_total{kind=cart}": 2, "entity_bad_states_total{kind=cart}": 3,
			"entity_withdrawn{kind=cart}": 1, "entity_store_clock_offset_seconds{kind=cart}": -45, "entity_backlog_unknown{kind=cart}": 1,
		})
		for _, name := range []string{"entity_messages", "entity_oldest_message_seconds", "entity_late_alarms", "entity_oldest_alarm_seconds"} {
			if value, ok := got[name+"{kind=cart}"]; ok {
				t.Errorf("%s is %v, although the backlog is unknown", name, value)
			}
		}
	})
}
