//go:build postgres && linux

package stores_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestPostgresCopyFromAndToSQLite(t *testing.T) {
	first, _ := openSQLite(t, newFile(t))
	commit := func(c entity.Commit) uint64 {
		version, err := first.Commit(t.Context(), c)
		must(t, err)
		return version
	}
	var messages []entity.Message
	for i := range 50 {
		messages = append(messages, entity.Message{ID: fmt.Sprintf("%032x", i), Kind: "kind", Key: "key", Method: "m", Body: []byte{byte(i)}})
	}
	farAlarm := time.Date(9000, 1, 2, 3, 4, 5, 1000, time.UTC)
	version := commit(entity.Commit{Kind: "kind", Key: "\xff", State: []byte{1}, Meta: []byte{2}, SetAlarm: true, Alarm: farAlarm, Send: messages})
	commit(entity.Commit{Kind: "kind", Key: "deleted"})

	second := openTx(t, newServer(t).open(t), newTable())
	third, db := openSQLite(t, newFile(t))
	for _, c := range []entity.CopyConfig{{From: first, To: second}, {From: second, To: third}} {
		got, err := entity.CopyStore(t.Context(), c)
		if want := (entity.CopyStats{States: 1, Deleted: 1, Messages: 50, Alarms: 1}); got != want || err != nil {
			t.Fatalf("CopyStore to a %T = %v, %v, want %v", c.To, got, err, want)
		}
		pending, err := c.To.(entity.QueueAdmin).Pending(t.Context(), "kind", len(messages))
		must(t, err)
		for i, m := range pending {
			if m.ID != messages[i].ID {
				t.Fatalf("message %d of a %T is %s, want %s", i, c.To, m.ID, messages[i].ID)
			}
		}
	}

	next, err := third.Commit(t.Context(), entity.Commit{Kind: "kind", Key: "\xff", Old: version, State: []byte{3}})
	if next != version+1 || err != nil {
		t.Errorf("Commit at version %d = %d, %v, want the next version", version, next, err)
	}
	var purgeable int
	must(t, db.QueryRow(`SELECT count(deleted) FROM clusterluck_entities`).Scan(&purgeable))
	if purgeable != 1 {
		t.Errorf("%d keys have the time of their deletion, want 1", purgeable)
	}
}

func TestPostgresCopiesAReadOnlySource(t *testing.T) {
	s := newServer(t)
	db := s.open(t)
	swap(t, openTx(t, db, pgstore.Config{}), 0, "state")
	execute(t, db, `CREATE ROLE reader; GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader`)
	for name, value := range map[string]string{"role": "reader", "default_transaction_read_only": "on"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := s.open(t, setting(name, value))
			if _, err := pgstore.NewTx(t.Context(), db, pgstore.Config{}); err == nil {
				t.Error("NewTx succeeded without AllowReadOnly")
			}
			wantUnsealedCopy(t, openTx(t, db, pgstore.Config{AllowReadOnly: true}))
		})
	}
}

// The seal cannot refuse a message that was enqueued before it, and the copy cannot see that before its commit.
func TestPostgresCopyWaitsForAnOpenEnqueue(t *testing.T) {
	db := newServer(t).open(t)
	from, to := openTx(t, db, newTable()), storetest.NewMemory()
	must(t, greet.Enqueue(t.Context(), from, "committed", ""))
	tx, err := db.Begin()
	must(t, err)
	defer tx.Rollback()
	must(t, greet.Enqueue(t.Context(), from.In(tx), "open", ""))

	_, err = entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: to, StoreTimeout: 5 * time.Second})
	wantError(t, err, "open transaction")

	committed := make(chan error, 1)
	time.AfterFunc(time.Second, func() { committed <- tx.Commit() })
	_, err = entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: to})
	must(t, err)
	must(t, <-committed)
	wantMessages(t, to, 2)
}
