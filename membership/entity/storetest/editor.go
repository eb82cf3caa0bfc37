package storetest

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Has implements [entity.QueueEditor].
func (m *Memory) Has(ctx context.Context, kind, id string) (bool, error) {
	has := false
	_, err := m.edit(ctx, id, func(row *store.Row) { has = row.Kind == kind })
	return has, err
}

// RetryFailed implements [entity.QueueEditor].
func (m *Memory) RetryFailed(ctx context.Context, kind string) (n int, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := now()
	for _, row := range m.queue {
		if row.Kind == kind && row.Attempts > 0 && !row.Created.After(now) {
			row.Due, row.Attempts = now, 0
			n++
		}
	}
	return n, nil
}

// DropMessages implements [entity.QueueEditor].
func (m *Memory) DropMessages(ctx context.Context, kind, key string) (n int, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, row := range m.queue {
		if row.Kind == kind && row.Key == key && row.Method != "" {
			delete(m.queue, id)
			n++
		}
	}
	return n, nil
}
