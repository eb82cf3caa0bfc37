package main

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const seatPrice = 12 // dollars per period

// A Subscription is the state of one customer, whose email address is its key.
type Subscription struct {
	Card    string
	Seats   int
	RenewAt time.Time // zero unless the subscription is running
	Retries int       // attempts to charge an overdue amount

	// Each dollar that was billed is in exactly one of these.
	Charging, Paid, Overdue int
}

// A Summary is the document of a subscription: the part that SQL can read.
type Summary struct {
	Status               string
	Seats, Paid, Overdue int
}

type none = struct{}

// These declarations only name the methods and the error. They never change.
var (
	start   = entity.Method[string, none]{Kind: "subscription", Name: "start"}
	addSeat = entity.Method[none, int]{Kind: "subscription", Name: "addSeat"}
	setCard = entity.Method[string, none]{Kind: "subscription", Name: "setCard"}
	cancel  = entity.Method[none, none]{Kind: "subscription", Name: "cancel"}
	settle  = entity.Method[Outcome, none]{Kind: "subscription", Name: "settle"}
	charge  = entity.Method[Invoice, none]{Kind: "payment", Name: "charge"}

	errNoSubscription = genserver.NewError("no-subscription", "the customer has no running subscription")
)

func subscriptions(period time.Duration) entity.Kind[Subscription] {
	return entity.Kind[Subscription]{
		Name:     "subscription",
		Document: summarize,
		Handlers: []entity.Handler[Subscription]{
			entity.Handle(start, handleStart),
			entity.Handle(addSeat, handleAddSeat),
			entity.Handle(setCard, handleSetCard),
			entity.Handle(cancel, handleCancel),
			entity.Handle(settle, handleSettle),
			entity.Alarm(func(s *Subscription) time.Time { return s.RenewAt },
				func(_ context.Context, tx *entity.Tx[Subscription]) error {
					bill(tx, "renewal of "+tx.State.RenewAt.UTC().Format(time.RFC3339Nano), tx.State.Seats*seatPrice)
					tx.State.RenewAt = time.Now().Add(period) // downtime is not billed
					return nil
				}),
		},
	}
}

func summarize(s *Subscription) any {
	status := "active"
	switch {
	case s.Overdue > 0:
		status = "overdue"
	case s.Charging > 0:
		status = "charging"
	case s.RenewAt.IsZero():
		status = "canceled"
	}
	return Summary{Status: status, Seats: s.Seats, Paid: s.Paid, Overdue: s.Overdue}
}

func handleStart(_ context.Context, tx *entity.Tx[Subscription], card string) (none, error) {
	*tx.State = Subscription{Card: card, Seats: 1, RenewAt: time.Now()}
	return none{}, nil
}

func handleAddSeat(_ context.Context, tx *entity.Tx[Subscription], _ none) (int, error) {
	if tx.State.RenewAt.IsZero() {
		return 0, errNoSubscription
	}
	tx.State.Seats++
	bill(tx, "seat "+tx.ID(), seatPrice)
	return tx.State.Seats, nil
}

// handleSetCard replaces the card, and charges the overdue amount to it, even after a cancellation.
func handleSetCard(_ context.Context, tx *entity.Tx[Subscription], card string) (none, error) {
	s := tx.State
	if s.RenewAt.IsZero() && s.Overdue == 0 {
		return none{}, errNoSubscription
	}
	s.Card = card
	if s.Overdue > 0 {
		s.Retries++
		bill(tx, "retry "+tx.ID(), s.Overdue)
		s.Overdue = 0
	}
	return none{}, nil
}

func handleCancel(_ context.Context, tx *entity.Tx[Subscription], _ none) (none, error) {
	if tx.State.RenewAt.IsZero() {
		return none{}, errNoSubscription
	}
	tx.State.Seats = 0
	tx.State.RenewAt = time.Time{}
	return none{}, nil
}

func handleSettle(_ context.Context, tx *entity.Tx[Subscription], o Outcome) (none, error) {
	tx.State.Charging -= o.Dollars
	if o.Approved {
		tx.State.Paid += o.Dollars
	} else {
		tx.State.Overdue += o.Dollars
	}
	return none{}, nil
}

// bill starts a payment. Each has a key of its own, so a slow one delays no other.
//
// The name becomes the idempotency key, so it must not come from a counter: a restore takes the
// counter back, and the provider would ignore a new purchase. A request that is repeated with its
// request ID keeps its tx.ID, also after a restore.
func bill(tx *entity.Tx[Subscription], name string, dollars int) {
	tx.State.Charging += dollars
	charge.Send(tx, tx.ID(), Invoice{Name: name, Customer: tx.Key(), Card: tx.State.Card, Dollars: dollars})
}
