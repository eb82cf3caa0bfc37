package entity_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// storeFeatures holds the uses of a store that it may refuse, by their names in the warning of Start.
// Each receives a node that hosts the ledger, and that kind.
var storeFeatures = map[string]func(context.Context, *membership.Cluster, entity.Kind[int]) error{
	"MaxAttempts": func(ctx context.Context, c *membership.Cluster, k entity.Kind[int]) error {
		k = alarmKind("limited", k.Store)
		k.MaxAttempts = 1
		_, err := k.Start(ctx, c)
		return err
	},
	"Document": func(ctx context.Context, c *membership.Cluster, k entity.Kind[int]) error {
		k = alarmKind("documented", k.Store)
		k.Document = func(*int) any { return nil }
		_, err := k.Start(ctx, c)
		return err
	},
	"Scan": func(ctx context.Context, c *membership.Cluster, k entity.Kind[int]) error {
		for _, err := range k.Scan(ctx, c) {
			return err
		}
		return nil
	},
	"Purge": func(ctx context.Context, c *membership.Cluster, k entity.Kind[int]) error {
		_, err := entity.Admin{Kernel: c.Kernel(), Node: c.ID()}.Purge(ctx, k.Name, entity.PurgeOptions{})
		return err
	},
	"Pending": func(ctx context.Context, c *membership.Cluster, k entity.Kind[int]) error {
		_, err := entity.Admin{Kernel: c.Kernel(), Node: c.ID()}.Pending(ctx, k.Name, 1)
		return err
	},
}

// alarmKind returns a kind whose only handler never runs.
func alarmKind(name string, s entity.Store) entity.Kind[int] {
	never := entity.Alarm(func(*int) time.Time { return time.Time{} }, func(context.Context, *entity.Tx[int]) error { return nil })
	return entity.Kind[int]{Name: name, Store: s, Handlers: []entity.Handler[int]{never}}
}

func TestWarningNamesEachFeatureThatAStoreLacks(t *testing.T) {
	type memory = storetest.Memory
	tests := []struct {
		name    string
		wrap    func(*memory) entity.Store
		cause   string // in the warning; empty for none
		refused string
	}{
		{"bare store", func(m *memory) entity.Store { return m }, "", ""},
		{"embedded store", func(m *memory) entity.Store { return struct{ *memory }{m} }, "is a wrapper", ""},
		{"embedded interface", func(m *memory) entity.Store { return struct{ entity.LeaseStore }{m} }, "is a wrapper", "Document Pending Purge Scan"},
		{"translating wrapper", func(m *memory) entity.Store { return &translatingStore{Memory: m, kindPrefix: "t."} }, "leases failed their check", "MaxAttempts Purge"},
		{"only Claim", func(m *memory) entity.Store { return claimOnlyStore{m} }, "is no LeaseStore", "Document MaxAttempts Pending Purge Scan"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				var log sharedLog
				config := clustertest.Config{Node: func(c *membership.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }}
				node := config.New(t, 1).Node("n1")
				k := ledgerKind(tt.wrap(storetest.NewMemory()), new(atomic.Int64))
				if _, err := k.Start(t.Context(), node); err != nil {
					t.Fatal(err)
				}

				// Every store but the bare one gets a warning, with its cause and the limit on
				// request IDs.
				warns := func(text string) bool { return log.count("WARN", "kind=ledger", "compatibility adapter", text) > 0 }
				for _, text := range []string{tt.cause, "2000 request IDs"} {
					if got, want := warns(text), tt.cause != ""; got != want {
						t.Errorf("a warning contains %q: %t, want %t", text, got, want)
					}
				}

				// Try each feature. The warning must name exactly those that fail.
				var refused []string
				for _, name := range slices.Sorted(maps.Keys(storeFeatures)) {
					err := storeFeatures[name](t.Context(), node, k)
					if err != nil {
						refused = append(refused, name)
					}
					if warns(name) != (err != nil) {
						t.Errorf("%s has the error %v, but the warning names it: %t", name, err, warns(name))
					}
				}
				if got := strings.Join(refused, " "); got != tt.refused {
					t.Errorf("got the refusals %q, want %q", got, tt.refused)
				}
			})
		})
	}
}
