package entity_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
)

// A redirector translates messages in Enqueue, and inherits EnqueueMany.
type redirector struct{ *storetest.Memory }

func (r redirector) Enqueue(ctx context.Context, m entity.Message) error {
	m.Kind = "redirected"
	return r.Memory.Enqueue(ctx, m)
}

func TestEnqueueMany(t *testing.T) {
	method := entity.Method[any, struct{}]{Kind: "plain", Name: "run"}
	store := storetest.NewMemory()
	valid := []entity.EnqueueItem[any]{{Key: "a"}, {Key: "b"}, {Key: "c", At: time.Now().Add(time.Hour)}}
	for kind, q := range map[string]entity.Enqueuer{"plain": store, "redirected": redirector{store}} {
		// One bad item fails the whole call, and the error has its index.
		for cause, bad := range map[error]entity.EnqueueItem[any]{entity.ErrKey: {}, transport.ErrBadRequest: {Key: "d", Request: func() {}}} {
			err := method.EnqueueMany(t.Context(), q, append(valid, bad))
			if item, ok := errors.AsType[*entity.ItemError](err); !ok || item.Index != len(valid) || !errors.Is(err, cause) {
				t.Errorf("%s: got error %v, want %v for the last item", kind, err, cause)
			}
		}

		// Only this call leaves rows.
		if err := method.EnqueueMany(t.Context(), q, valid); err != nil {
			t.Fatal(err)
		}
		due, _ := store.Pending(t.Context(), kind, 10)
		delayed, _ := store.Delayed(t.Context(), kind, 10)
		if len(due) != 2 || len(delayed) != 1 {
			t.Errorf("%s: got %d due and %d delayed messages, want 2 and 1", kind, len(due), len(delayed))
		}
	}

	if err := method.EnqueueMany(t.Context(), nil, valid); !errors.Is(err, entity.ErrConfig) {
		t.Errorf("got error %v for a nil Enqueuer, want ErrConfig", err)
	}
}
