package entity_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// A hiddenOrder has a field that cannot be saved.
type hiddenOrder struct {
	Name  string
	Cents int `json:"-"`
}

func TestMessageLosesNoFieldThatIsSet(t *testing.T) {
	buy := entity.Method[int, int]{Kind: "plan", Name: "buy"}
	book := entity.Method[hiddenOrder, int]{Kind: "plan", Name: "book"}
	withDeployments(t, func(t *testing.T, d *deployment) {
		deploy(d, entity.Kind[int]{Handlers: []entity.Handler[int]{
			entity.Handle(buy, func(_ context.Context, tx *entity.Tx[int], cents int) (int, error) {
				*tx.State -= cents
				book.Send(tx, "shop", hiddenOrder{"order", cents})
				return *tx.State, nil
			}),
			entity.Handle(book, func(context.Context, *entity.Tx[int], hiddenOrder) (int, error) { return 0, nil }),
		}})
		wantRefusal := func(what string, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "Cents") {
				t.Errorf("%s: got the error %v, want one that names the field", what, err)
			}
		}

		_, err := buy.Call(t.Context(), d.nodes[0], "ada", 50)
		wantRefusal("Send", err)
		if balance, err := buy.Call(t.Context(), d.nodes[0], "ada", 0); balance != 0 || err != nil {
			t.Errorf("without the field: got a balance of %d and the error %v", balance, err)
		}
		if store, ok := d.store.(entity.Enqueuer); ok {
			wantRefusal("Enqueue", book.Enqueue(t.Context(), store, "shop", hiddenOrder{Cents: 50}))
			wantRefusal("EnqueueAt", book.EnqueueAt(t.Context(), store, "shop", hiddenOrder{Cents: 50}, time.Now().Add(time.Hour)))
		}
	})
}
