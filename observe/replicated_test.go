package observe_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
	"github.com/clusterluck/clusterluck/observe"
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
