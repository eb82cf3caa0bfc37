package storetest

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

func withDocument(key, doc string) entity.Commit {
	return entity.Commit{Kind: "kind", Key: key, State: []byte(doc), SetDocument: true, Document: []byte(doc)}
}

// documents expects exactly the given documents, by key.
func (s *script) documents(when string, want map[string]string) {
	for _, limit := range []int{2, math.MaxInt} {
		got := make(map[string]string)
		for cursor, pages := "", 0; pages == 0 || cursor != ""; pages++ {
			page, next, err := s.store.(entity.DocumentStore).ScanDocuments(s.ctx, "kind", cursor, limit)
			if !s.want(err == nil && len(page) <= limit && pages < 1000, "%s: page %d of ScanDocuments: got %d keys and error %v", when, pages, len(page), err) {
				return
			}
			for _, d := range page {
				s.want(got[d.Key] == "", "%s: ScanDocuments repeats the key %q", when, d.Key)
				got[d.Key] = string(d.JSON)
			}
			cursor = next
		}
		s.want(maps.EqualFunc(got, want, sameJSON), "%s: got the documents %.80q, want %.80q", when, got, want)
	}
}

func sameJSON(a, b string) bool {
	var x, y any
	return json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

func checkDocuments(ctx context.Context, store entity.DocumentStore) error {
	s := newScript(ctx, store)
	s.documents("before EnableDocuments", nil)
	if err := concurrently(func(int) error { return store.EnableDocuments(ctx) }); err != nil {
		return err
	}
	// The keys collide if a store identifies them by their text.
	want := map[string]string{
		"a": `{"b": [1, 2.5, null], "a": {}}`, "A": `"text"`, "a ": `[]`, "a\x00": `false`, "a\xff": `0`,
		"'\"\\\U0001F600":                     "\"'); --\\\\u0000 ? $1 \u00e9\U0001F600\\ud83d\\ude00\"",
		strings.Repeat("k", entity.MaxKeyLen): strconv.Quote(strings.Repeat("x", maxState/4)),
	}
	for key, doc := range want {
		s.commit(withDocument(key, `{"first": true}`))
		s.commit(withDocument(key, doc))
	}
	s.commit(withDocument("unsafe", `{"\u0000": "\ud800 `+"\xff"+`"}`))
	want["unsafe"] = `{"\ufffd": "\ufffd \ufffd"}`
	s.commit(entity.Commit{Kind: "Kind", Key: "other", SetDocument: true, Document: []byte(`1`)})
	s.documents("after commits", want)

	s.swap(name{"kind", "A"}, "swapped")
	s.commit(entity.Commit{Kind: "kind", Key: "a", Document: []byte(`"not set"`)})
	s.refuse("wrong version", withDocument("a", `1`), entity.ErrConflict)
	s.refuse("wrong version", withDocument("a", ``), entity.ErrConflict)
	s.refuse("invalid JSON", withDocument("new", `1},{"doc":2`), entity.ErrDocument)
	s.documents("after writes that keep the documents", want)

	for key, none := range map[string]string{"a": ``, "a\x00": `null`, "never set": ``} {
		s.commit(withDocument(key, none))
		delete(want, key)
	}
	s.documents("after deletions", want)
	return s.err
}

// checkConcurrentDocuments lets writers race in pairs. Each key must keep the document of its winner.
func checkConcurrentDocuments(ctx context.Context, store entity.DocumentStore) error {
	if err := store.EnableDocuments(ctx); err != nil {
		return err
	}
	s := newScript(ctx, store)
	var versions [writers / 2]uint64
	for round := range 5 {
		err := concurrently(func(i int) error {
			n := round*writers + i
			c := withDocument(strconv.Itoa(i/2), strconv.Itoa(n))
			c.Old = versions[i/2]
			if round%2 == 1 {
				c.Send = []entity.Message{messageAt(n, "later", future)}
			}
			if _, err := store.Commit(ctx, c); !errors.Is(err, entity.ErrConflict) {
				return err
			}
			return nil
		})
		s.want(err == nil, "Commit: %v", err)
		want := make(map[string]string)
		for pair := range versions {
			key := strconv.Itoa(pair)
			r, err := store.Fetch(ctx, "kind", key)
			s.want(err == nil && r.Version > versions[pair], "Fetch: got version %d and error %v, want a new version", r.Version, err)
			want[key], versions[pair] = string(r.State), r.Version
		}
		s.documents("after concurrent commits", want)
	}
	return s.err
}

// checkPurgedDocuments deletes a key as a program without documents does.
func checkPurgedDocuments(ctx context.Context, store interface {
	entity.DocumentStore
	entity.Purger
}) error {
	if err := store.EnableDocuments(ctx); err != nil {
		return err
	}
	s := newScript(ctx, store)
	s.commit(withDocument("kept", `1`))
	s.commit(withDocument("deleted", `2`))
	s.commit(entity.Commit{Kind: "kind", Key: "deleted"})
	<-time.After(50 * time.Millisecond)
	s.purge(store, time.Millisecond, 1)
	s.documents("after Purge", map[string]string{"kept": `1`})
	return s.err
}

func checkBulkDocuments(ctx context.Context, store interface {
	entity.DocumentStore
	entity.BulkStore
}) error {
	s := newScript(ctx, store)
	write := func(key, doc string) {
		r := entity.StoredRecord{Kind: "kind", Key: key, State: []byte{1}, Version: 1, Document: []byte(doc)}
		err := store.WriteRows(ctx, entity.Rows{Records: []entity.StoredRecord{r}})
		s.want(err == nil, "WriteRows: %v", err)
	}
	write("a\xff", `{"a": 1}`)
	write("b", `2`)
	write("b", ``)
	want := map[string]string{"a\xff": `{"a": 1}`}
	s.documents("after WriteRows", want)

	for cursor, first := "", true; s.err == nil && (first || cursor != ""); first = false {
		page, next, err := store.ReadRecords(ctx, cursor)
		s.want(err == nil, "ReadRecords: %v", err)
		for _, r := range page {
			doc := string(r.Document)
			s.want(doc == want[r.Key] || sameJSON(doc, want[r.Key]), "key %q: ReadRecords: got the document %q, want %q", r.Key, doc, want[r.Key])
		}
		err = store.DeleteRows(ctx, entity.Rows{Records: page})
		s.want(err == nil, "DeleteRows: %v", err)
		cursor = next
	}
	s.documents("after DeleteRows", nil)
	return s.err
}
