package storetest

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// An editableStore is a store with the methods that checkEditor needs.
type editableStore interface {
	entity.TxStore
	entity.QueueEditor
}

// checkEditor checks that each method affects only the rows of its kind and key.
func checkEditor(ctx context.Context, store editableStore) error {
	const flood = 2100 // more than a store may change at once
	s := newScript(ctx, store)
	var sent []entity.Message
	send := func(kind, key string) {
		sent = append(sent, entity.Message{ID: fmt.Sprintf("%032x", len(sent)), Kind: kind, Key: key, Method: "m"})
	}
	send("other", "key")
	send("kind", "bystander")
	for range flood {
		send("kind", "key")
	}
	s.send(sent...)
	for id, want := range map[string]bool{sent[0].ID: false, sent[1].ID: true, "missing\x00": false} {
		has, err := store.Has(ctx, "kind", id)
		s.want(has == want && err == nil, "Has(%q): got %t and error %v, want %t", id, has, err, want)
	}

	s.alarm("key", past)
	n, err := store.DropMessages(ctx, "kind", "key")
	s.want(n == flood && err == nil, "DropMessages: got %d and error %v, want %d", n, err, flood)
	for kind, want := range map[string]int{"kind": 2, "other": 1} {
		rows, err := store.Pending(ctx, kind, 10)
		s.want(len(rows) == want && err == nil, "after DropMessages: got %d rows of %q and error %v, want %d", len(rows), kind, err, want)
	}

	// An alarm in the past is the first row that a claim takes.
	s.commit(entity.Commit{Kind: "other", Key: "key", State: []byte{1}, SetAlarm: true, Alarm: past})
	s.claim("before RetryFailed", 1, "key")
	_, err = store.Claim(ctx, "other", 1)
	s.want(err == nil, "Claim: %v", err)
	n, err = store.RetryFailed(ctx, "kind")
	s.want(n == 1 && err == nil, "RetryFailed: got %d and error %v, want 1", n, err)
	for kind, want := range map[string]int{"kind": 0, "other": 1} {
		rows, err := store.Pending(ctx, kind, 1)
		s.want(err == nil && len(rows) == 1 && rows[0].Attempts == want,
			"after RetryFailed: got the rows %+v of %q and error %v, want an alarm with %d attempts", rows, kind, err, want)
	}
	return s.err
}
