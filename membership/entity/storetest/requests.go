package storetest

import (
	"bytes"
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// memoryRequests implements [store.RequestTable].
type memoryRequests struct{ *Memory }

func (t memoryTable) Requests() store.RequestTable { return memoryRequests(t) }

func (memoryRequests) Exists() bool { return true }

func (t memoryRequests) Read(ctx context.Context, q store.RequestQuery) (rows []store.Request, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	stored := t.requests[name{q.Kind, q.Key}]
	first, _ := slices.BinarySearchFunc(stored, q.First, compareName)
	for _, row := range stored[first:] {
		if len(rows) == q.Limit || compareName(row, q.Last) > 0 {
			break
		}
		row.Result = bytes.Clone(row.Result[:min(len(row.Result), q.MaxResult)])
		rows = append(rows, row)
	}
	return rows, ctx.Err()
}

func (t memoryRequests) Write(ctx context.Context, kind, key string, rows []store.Request) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writeRequestsLocked(name{kind, key}, rows)
	return ctx.Err()
}

func (t memoryRequests) Erase(ctx context.Context, kind, key string, e store.Erasure) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	rows := t.requests[name{kind, key}]
	for i, row := range rows {
		named := compareName(row, e.First) >= 0 && compareName(row, e.Last) <= 0
		if named && row.Moved <= e.LastMoved && len(row.Result) > e.MaxResult {
			rows[i].Result = []byte{row.Result[0]}
		}
	}
	return ctx.Err()
}

func (t memoryRequests) Expire(ctx context.Context, before store.AlarmTime) (deleted int, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, rows := range t.requests {
		t.requests[n] = slices.DeleteFunc(rows, func(row store.Request) bool {
			if row.Expires >= before || deleted == store.MaxRequestRows {
				return false
			}
			deleted++
			return true
		})
		if len(t.requests[n]) == 0 {
			delete(t.requests, n)
		}
	}
	return deleted, ctx.Err()
}

func (m *Memory) writeRequestsLocked(n name, rows []store.Request) {
	for _, row := range rows {
		row.Result = bytes.Clone(row.Result)
		if i, found := slices.BinarySearchFunc(m.requests[n], row.ID.Name[:], compareName); found {
			m.requests[n][i] = row
		} else {
			m.requests[n] = slices.Insert(m.requests[n], i, row)
		}
	}
}

func compareName(row store.Request, name []byte) int { return bytes.Compare(row.ID.Name[:], name) }
