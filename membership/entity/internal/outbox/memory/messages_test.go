package memory

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var errDeclined = &genserver.RequestError{Err: errors.New("declined"), Verbatim: true}

// A fixture is an outbox whose deliveries reach no entity, and all end with one error.
type fixture struct {
	*Dispatcher
	t        *testing.T
	err      error
	attempts atomic.Int64
}

func newFixture(t *testing.T, err error) *fixture {
	// A router needs a node, although no call uses it. Its timers would make long waits costly.
	node := clustertest.New(t, 1).Node("n1")
	node.Close()
	f := &fixture{t: t, err: err}
	f.Dispatcher = New(delivery.Config{
		Life: t.Context(), Kind: "kind", Log: slog.New(slog.DiscardHandler), Routes: route.NewRegistry(node),
		Schedule: delivery.NewSchedule(), MaxQueue: 4, MaxAttempts: 3,
	})
	f.deliver = f.deliverMessage
	return f
}

func (f *fixture) deliverMessage(context.Context, *Delivery) error {
	f.attempts.Add(1)
	return f.err
}

func messagesTo(keys ...string) (messages []store.Message) {
	for _, key := range keys {
		messages = append(messages, store.Message{ID: protocol.NewMessageID(), Kind: "kind", Key: key, Method: "m"})
	}
	return messages
}

func (f *fixture) send(keys ...string) {
	f.t.Helper()
	if err := f.Send(messagesTo(keys...), false); err != nil {
		f.t.Fatal(err)
	}
	synctest.Wait()
}

// wantAfter waits for d, and checks the total number of attempts and the backlog.
func (f *fixture) wantAfter(d time.Duration, attempts int64, want store.Backlog) {
	f.t.Helper()
	synctest.Sleep(d)
	if got, _ := f.Measure(); got != want || f.attempts.Load() != attempts {
		f.t.Errorf("got %d attempts and %+v, want %d and %+v", f.attempts.Load(), got, attempts, want)
	}
}

func TestFullOutboxAcceptsOnlyTheMessagesOfDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, errDeclined)
		f.send("a", "b", "c")
		if err := f.Send(messagesTo("d", "e"), false); !errors.Is(err, protocol.ErrFull) || f.Undelivered() != 3 {
			t.Errorf("beyond the limit: got %v and %d messages, want ErrFull and 3", err, f.Undelivered())
		}
		f.send("d")
		if err := f.Send(messagesTo("e"), true); err != nil || f.Undelivered() != 5 {
			t.Errorf("from a delivery: got %v and %d messages, want nil and 5", err, f.Undelivered())
		}
	})
}

func TestParkedMessageWaitsForAnOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, errDeclined)
		f.send("a")
		f.wantAfter(time.Minute, 3, store.Backlog{Parked: 1})
		f.EndBackoffs()
		f.wantAfter(time.Minute, 3, store.Backlog{Parked: 1})
		if n, err := f.RetryFailed(t.Context(), true); n != 1 || err != nil {
			t.Errorf("RetryFailed = %d, %v, want 1, nil", n, err)
		}
		f.wantAfter(time.Minute, 6, store.Backlog{Parked: 1})
	})
}

func TestDropMessagesSparesOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, errDeclined)
		f.send("a", "a", "b")
		if n, err := f.DropMessages(t.Context(), f.Kind, "a", true); n != 2 || err != nil {
			t.Errorf("DropMessages = %d, %v, want 2, nil", n, err)
		}
		f.wantAfter(time.Minute, 2+3, store.Backlog{Parked: 1})
	})
}

func TestHandoverKeepsTheAgeAndTheFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const age = 50 * time.Millisecond // within the first backoff
		from, to := newFixture(t, errDeclined), newFixture(t, errDeclined)
		from.send("a")
		from.wantAfter(age, 1, store.Backlog{Messages: 1, OldestMessage: age})
		parcel := from.Detach(0)
		to.Adopt(parcel)
		to.Adopt(parcel) // a repetition adds nothing
		to.wantAfter(0, 1, store.Backlog{Messages: 1, OldestMessage: age})
		to.wantAfter(time.Minute, 2, store.Backlog{Parked: 1})
		from.wantAfter(0, 1, store.Backlog{})
	})
}

func TestHandoverKeepsAPostponement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newFixture(t, protocol.RetryAfter(time.Hour)), newFixture(t, nil)
		from.send("a")
		from.wantAfter(30*time.Minute, 1, store.Backlog{Messages: 1})
		to.Adopt(from.Detach(0))
		to.wantAfter(29*time.Minute, 0, store.Backlog{Messages: 1})
		to.wantAfter(2*time.Minute, 1, store.Backlog{})
		from.wantAfter(0, 1, store.Backlog{})
	})
}
