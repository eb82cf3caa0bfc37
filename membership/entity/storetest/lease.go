package storetest

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// Upcoming implements [entity.LeaseStore].
func (m *Memory) Upcoming(ctx context.Context, q entity.QueueQuery) (rows []entity.QueueEntry, _ time.Time, err error) {
	if err := ctx.Err(); err != nil {
		return nil, time.Time{}, err
	}
	skip := make(map[string]bool)
	for _, key := range q.Skip {
		skip[key] = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := now()
	for _, kind := range q.Kinds {
		first := len(rows)
		for _, row := range m.reached(kind, len(m.queue), now.Add(q.Within), due) {
			alarm := row.Method == ""
			if len(rows)-first < q.Limit && !row.Due.Before(q.From) && (alarm || !skip[row.Key]) {
				rows = append(rows, entity.QueueEntry{
					ID: row.ID, Kind: kind, Key: row.Key, Alarm: alarm, Size: len(row.Body), Due: row.Due, Attempts: row.Attempts,
				})
			}
		}
	}
	sqlbase.SortByDue(rows)
	return rows, now, nil
}

// Reschedule implements [entity.LeaseStore].
func (m *Memory) Reschedule(ctx context.Context, changes []entity.QueueChange) (rows []entity.Message, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := now()
	for _, c := range changes {
		row := m.queue[sqlbase.ChangedID(c)]
		if row == nil || !sqlbase.Applies(c, (*entity.Message)(&row.Message)) {
			continue
		}
		row.Due = time.UnixMicro(sqlbase.ChangedDue(c, now.UnixMicro()))
		row.Attempts = c.Attempts
		result := entity.Message(row.Message)
		result.Body = nil
		if c.WithBody {
			result.Body = bytes.Clone(row.Body)
		}
		rows = append(rows, result)
	}
	return rows, nil
}

// Kinds implements [entity.LeaseStore].
func (m *Memory) Kinds(ctx context.Context) (kinds []string, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, row := range m.queue {
		if !slices.Contains(kinds, row.Kind) {
			kinds = append(kinds, row.Kind)
		}
	}
	return kinds, nil
}
