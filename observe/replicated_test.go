package observe_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
)

func TestReplicatedStoreHasItsOwnGauges(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3)
		metrics := observe.Handler(c.Node("n1"), nil)
		want := func(values map[string]string) {
			t.Helper()
			reply := httptest.NewRecorder()
			metrics.ServeHTTP(reply, httptest.NewRequest(http.MethodGet, "/metrics", nil))
			for name, value := range values {
				if line := "clusterluck_replicated_" + name + `{store="kv"} ` + value + "\n"; !strings.Contains(reply.Body.String(), line) {
					t.Errorf("the scrape lacks %q", line)
				}
			}
			if strings.Contains(reply.Body.String(), `kind="kv"`) {
				t.Error("the store is reported as a kind of entity")
			}
		}

		want(map[string]string{"settling": "0", "no_quorum": "0", "copies": "3", "progress_ratio": "1", "stale": "0", "storage_failing": "0", "copied_bytes_total": "0"})
		c.Kill("n2", "n3")
		<-time.After(10 * time.Second)
		want(map[string]string{"settling": "1", "no_quorum": "1", "missing_nodes": "2", "awaited_nodes": "2"})
	})
}

// A store and a kind of entity may have one name.
func TestReplicatedStoreIsNoKindOfEntity(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		node := replicatedtest.New(t, 1).Node("n1")
		if state := node.State(); state.EntityKinds != 0 || state.ReplicatedStores != 1 || len(node.Entities()) != 0 {
			t.Errorf("the node has %d stores, and the kinds %v", state.ReplicatedStores, node.Entities())
		}

		defer testenv.Must(entity.Start(t.Context(), node, entity.Kind[int]{Name: replicatedtest.ServerName, Init: func(context.Context, *entity.Entity[int]) error { return nil }})).Close()
		reply := httptest.NewRecorder()
		observe.Handler(node, nil).ServeHTTP(reply, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if series := `clusterluck_replicated_no_quorum{store="kv"}`; !strings.Contains(reply.Body.String(), series) {
			t.Errorf("the scrape lacks %s", series)
		}
	})
}

func TestReplicatedStoreCountsItsRequests(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3)
		store := c.Store("n1")
		if err := store.Set(t.Context(), "cart", []byte("milk")); err != nil {
			t.Fatal(err)
		}
		c.Kill("n2", "n3")
		if _, _, err := store.Get(t.Context(), "cart"); err == nil {
			t.Fatal("a read without a quorum has succeeded")
		}

		reply := httptest.NewRecorder()
		observe.Handler(c.Node("n1"), nil).ServeHTTP(reply, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		for _, series := range []string{
			`requests_total{op="set",result="ok",store="kv"} 1`,
			`requests_total{op="set",result="unavailable",store="kv"} 0`,
			`requests_total{op="get",result="unavailable",store="kv"} 1`,
			`request_duration_seconds_bucket{op="get",store="kv",le="2.5"} 0`,
			`request_duration_seconds_bucket{op="get",store="kv",le="10"} 1`,
			`request_duration_seconds_count{op="set",store="kv"} 1`,
		} {
			if !strings.Contains(reply.Body.String(), "clusterluck_replicated_"+series+"\n") {
				t.Errorf("the scrape lacks %s", series)
			}
		}
	})
}

func TestReplicatedRequestIsOneSpanAndPollsAreNone(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		spans := tracetest.NewSpanRecorder()
		tracing := observe.Tracing(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
		c := replicatedtest.Config{Node: func(node *membership.Config) { node.Interceptors = []transport.Interceptor{tracing} }}.New(t, 3)
		client := replicated.NewClient(c.AddClient("front"), replicatedtest.ServerName)
		spans.Reset()

		if err := errors.Join(c.Store("n1").Set(t.Context(), "cart", nil), client.Clear(t.Context(), "cart")); err != nil {
			t.Fatal(err)
		}
		<-time.After(10 * time.Second)
		var got []string
		for _, span := range spans.Ended() {
			got = append(got, fmt.Sprint(span.Name(), " ", span.SpanKind()))
		}
		slices.Sort(got)
		if want := []string{"kv/clear client", "kv/clear server", "kv/set client"}; !slices.Equal(got, want) {
			t.Errorf("got the spans %q, want %q", got, want)
		}
	})
}
