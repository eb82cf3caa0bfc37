package storetest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// A bulkTxStore is a store that a service with methods can be copied to.
type bulkTxStore interface {
	entity.TxStore
	entity.BulkStore
}

// checkBulk writes more rows than fit in a page, reads them back, uses them, and deletes them.
func checkBulk(ctx context.Context, store bulkTxStore) error {
	s := newScript(ctx, store)
	written := bulkRows()
	for range 2 { // the second write replaces the rows
		written.Records[0].Version += 1 << 60
		written.Queue[0].Attempts++
		err := store.WriteRows(ctx, written)
		s.want(err == nil, "WriteRows: %v", err)
		s.wantRows("after WriteRows", store, written)
	}

	// The rows are those that the other methods use.
	first := written.Records[0]
	s.records[name{first.Kind, first.Key}] = first.Record
	s.verify(name{first.Kind, first.Key})
	s.commit(entity.Commit{Kind: first.Kind, Key: first.Key, State: []byte{1}, SetAlarm: true, Consume: []string{written.Queue[1].ID}})
	written.Records[0].Record = s.records[name{first.Kind, first.Key}]
	written.Queue = written.Queue[2:]
	s.wantRows("after a Commit", store, written)

	err := eachPage(ctx, store, func(page entity.Rows) error { return store.DeleteRows(ctx, page) })
	s.want(err == nil, "DeleteRows: %v", err)
	s.wantRows("after DeleteRows", store, entity.Rows{})
	return s.err
}

// bulkRows returns rows of which the first record has the first alarm and the first message.
func bulkRows() entity.Rows {
	const kind, key = "kind", "\x00\xff\\\"key"
	rows := entity.Rows{
		Records: []entity.StoredRecord{
			{Kind: kind, Key: key, State: []byte{0, 0xff}, Meta: []byte{0xfe, 0}, Version: 7},
			{Kind: "other", Key: "deleted", Meta: []byte{1}, Version: 1, Deleted: past},
		},
		Queue: []entity.Message{
			{Kind: kind, Key: key, Created: past, Due: future, Attempts: 3},
			{ID: fmt.Sprintf("%032x", 0), Kind: kind, Key: key, Method: "method", Body: []byte{0, 0xff}, Created: past, Due: past.Add(time.Microsecond)},
		},
	}
	for i := range 2100 {
		content := []byte{1}
		if i < 6 {
			content = bytes.Repeat(content, maxState)
		}
		key := strconv.Itoa(i)
		rows.Records = append(rows.Records, entity.StoredRecord{Kind: kind, Key: key, State: content, Version: uint64(i + 1)})
		rows.Queue = append(rows.Queue, entity.Message{ID: fmt.Sprintf("%032x", i+1), Kind: kind, Key: key, Method: "m", Body: content, Created: past, Due: past})
	}
	return rows
}

// wantRows expects the store to hold exactly the given rows.
func (s *script) wantRows(when string, store entity.BulkStore, rows entity.Rows) {
	var got []string
	err := eachPage(s.ctx, store, func(page entity.Rows) error {
		got = append(got, describeRows(page)...)
		return nil
	})
	want := describeRows(rows)
	if !s.want(err == nil && len(got) == len(want), "%s: read %d rows and error %v, want %d rows", when, len(got), err, len(want)) {
		return
	}
	slices.Sort(got)
	slices.Sort(want)
	for i := range want {
		s.want(got[i] == want[i], "%s: got the row %.200q, want %.200q", when, got[i], want[i])
	}
}

// describeRows returns the fields of each row that every store keeps.
func describeRows(rows entity.Rows) (list []string) {
	for _, r := range rows.Records {
		list = append(list, fmt.Sprintf("%q %q version %d meta %q state %s", r.Kind, r.Key, r.Version, r.Meta, r.State))
	}
	for _, m := range rows.Queue {
		if m.Method == "" {
			m.ID = "alarm"
		}
		list = append(list, fmt.Sprintf("%s %q %q %q created %v due %v attempts %d body %s",
			m.ID, m.Kind, m.Key, m.Method, m.Created.UTC(), m.Due.UTC(), m.Attempts, m.Body))
	}
	return list
}

// eachPage visits the pages of the records, and then those of the queue.
func eachPage(ctx context.Context, store entity.BulkStore, visit func(entity.Rows) error) error {
	for _, queue := range []bool{false, true} {
		for cursor, more := "", true; more; more = cursor != "" {
			var page entity.Rows
			var err error
			if queue {
				page.Queue, cursor, err = store.ReadQueue(ctx, cursor)
			} else {
				page.Records, cursor, err = store.ReadRecords(ctx, cursor)
			}
			if err == nil {
				err = visit(page)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
