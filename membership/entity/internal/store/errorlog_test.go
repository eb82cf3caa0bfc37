package store

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestErrorLogIsBoundedAndKeepsItsFirstRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = errorRecords * errorsPerRecord
		b := new(fakeBackend)
		log := ErrorLog{Records: b, Client: NewClient(b)}
		ids := []string{"first"}
		for i := range 2 * capacity {
			ids = append(ids, fmt.Sprint(i))
		}
		add := func(at int64, text string, ids ...string) {
			byID := make(map[string]LastError)
			for _, id := range ids {
				byID[id] = LastError{At: time.Unix(at, 0), Text: text}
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
