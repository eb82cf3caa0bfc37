package main

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

const providerRate = 5 // charges per second

// An Invoice asks for one payment.
type Invoice struct {
	Name           string // identifies the purchase among those of the customer
	Customer, Card string
	Dollars        int
}

// An Outcome is the provider's decision on an invoice.
type Outcome struct {
	Dollars  int
	Approved bool
}

func payments(p *provider) entity.Kind[bool] {
	return entity.Kind[bool]{
		Name:    "payment",
		MaxRate: providerRate - 1,
		Handlers: []entity.Handler[bool]{
			entity.Handle(charge, func(_ context.Context, tx *entity.Tx[bool], in Invoice) (none, error) {
				// The handler can run again, and after a restore so can its sender. An idempotency key that
				// names the purchase covers both.
				key := in.Customer + " " + in.Name
				if in.Name == "" { // the sender is of a release without that field
					key = tx.ID()
				}
				outcome, wait := p.charge(key, in)
				if wait > 0 {
					return none{}, entity.RetryAfter(wait)
				}
				settle.Send(tx, in.Customer, outcome)
				tx.Delete() // lets "clusterluck entity purge payment" reclaim the row
				return none{}, nil
			}),
		},
	}
}

// A provider is a mock payment service with a rate limit and idempotency keys. It approves only the
// card "valid". It is safe for concurrent use.
type provider struct {
	rate int

	mu       sync.Mutex
	outcomes map[string]Outcome // by idempotency key
	resetAt  time.Time
	used     int // charges in the second before resetAt
	refused  int
}

func newProvider(rate int) *provider {
	return &provider{rate: rate, outcomes: make(map[string]Outcome)}
}

// charge charges a card once for each id. Above the rate limit, it returns a time to wait instead.
func (p *provider) charge(id string, in Invoice) (Outcome, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if outcome, ok := p.outcomes[id]; ok {
		return outcome, 0
	}
	if now := time.Now(); !now.Before(p.resetAt) {
		p.resetAt = now.Add(time.Second)
		p.used = 0
	}
	if p.used == p.rate {
		p.refused++
		return Outcome{}, time.Second
	}
	p.used++
	p.outcomes[id] = Outcome{Dollars: in.Dollars, Approved: in.Card == "valid"}
	return p.outcomes[id], 0
}
