package compat

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A mapBackend keeps records in memory. Only its reads may be concurrent.
type mapBackend map[string]store.Record

func (b mapBackend) Fetch(_ context.Context, key string) (store.Record, error) { return b[key], nil }

func (b mapBackend) FetchVersion(_ context.Context, key string) (uint64, error) {
	return b[key].Version, nil
}

func (b mapBackend) Commit(_ context.Context, c store.Commit) (uint64, error) {
	if b[c.Key].Version != c.Old {
		return 0, protocol.ErrConflict
	}
	b[c.Key] = store.Record{State: c.State, Version: c.Old + 1}
	return c.Old + 1, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestErrorLogIsBoundedAndKeepsItsFirstRows(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const capacity = errorRecords * errorsPerRecord
		b := make(mapBackend)
		log := ErrorLog{Records: b, Client: store.NewClient(b)}
		ids := []string{"first"}
		for i := range 2 * capacity {
			ids = append(ids, fmt.Sprint(i))
		}
		add := func(at int64, text string, ids ...string) {
			byID := make(map[string]store.LastError)
			for _, id := range ids {
				byID[id] = store.LastError{At: time.Unix(at, 0), Text: text}
			}
			must(t, log.Add(t.Context(), "kind", byID))
		}
		want := func(count int, first string) {
			t.Helper()
			got, err := log.Read(t.Context(), "kind", ids)
			must(t, err)
			if len(got) != count || got["first"].Text != first {
				t.Errorf("got %d errors, the first %q, want %d and %q", len(got), got["first"].Text, count, first)
			}
		}
		add(1, "oldest", "first")
		add(2, "flood", ids[1:]...)
		want(capacity, "oldest")
		add(4, "newest", "first")
		add(3, "delayed", "first")
		want(capacity, "newest")
		must(t, log.Prune(t.Context(), "kind", func() (map[string]bool, error) { return map[string]bool{"first": true}, nil }))
		want(1, "newest")
	})
}
