package entity_test

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// This file holds the third kind of the schedules, in which the features of a store meet: two releases,
// documents, request IDs, delays, parking and all limits. Its handlers charge a payment provider.

const (
	customerKind     = "customer"
	customerSlots    = 3                // Kind.MaxDeliveries
	customerAttempts = 2                // Kind.MaxAttempts
	snooze           = 30 * time.Second // the shortest delay that counts as a postponement
)

var (
	payInvoice     = entity.Method[bill, receipt]{Kind: customerKind, Name: "pay"}
	relayInvoice   = entity.Method[bill, receipt]{Kind: customerKind, Name: "relay"}   // sends payInvoice
	forwardInvoice = entity.Method[bill, receipt]{Kind: customerKind, Name: "forward"} // does so from a key without a record
	setRenewal     = entity.Method[bill, receipt]{Kind: customerKind, Name: "renew"}   // sets an alarm that does so
	setLateFee     = entity.Method[bill, receipt]{Kind: customerKind, Name: "remind"}  // sets an alarm that pays
)

// A bill is the request of every method.
type bill struct {
	Invoice int
	Key     string // of the customer
	Address string // which also reaches the state, the document, the reply and the errors
	Due     time.Time
}

// A receipt is the reply of every method. It differs between two runs.
type receipt struct {
	Address string
	Run     int
	Terms   string
}

// receiptFor makes some receipts so long that their keys move their request IDs to the table.
func (s *schedule) receiptFor(b bill) receipt {
	r := receipt{Address: b.Address, Run: s.nextID()}
	if b.Invoice%4 == 0 {
		r.Terms = strings.Repeat(".", 4<<10)
	}
	return r
}

// A customerV1 is the state of the first release.
type customerV1 struct {
	entity.UnknownFields
	Billing customerBilling
}

// A customerV2 is the state of the second release, which adds a field with an alarm.
type customerV2 struct {
	entity.UnknownFields
	Billing customerBilling
	LateFee bill
}

type customerBilling struct {
	Address string
	Paid    []int // the invoices, once for each commit
	Renewal bill
}

func (b *customerBilling) document() string { return fmt.Sprint(b.Address, b.Paid) }

// startCustomers hosts one release of the kind on n.
func (s *schedule) startCustomers(ctx context.Context, n *scheduleNode, release int) (*entity.Host, error) {
	if release == 1 {
		return entity.Start(ctx, n.c, commonRelease(s.billing, n, func(c *customerV1) *customerBilling { return &c.Billing }))
	}
	k := commonRelease(s.billing, n, func(c *customerV2) *customerBilling { return &c.Billing })
	k.Handlers = append(k.Handlers,
		counted(s.runs, setLateFee, func(_ context.Context, tx *entity.Tx[customerV2], b bill) (receipt, error) {
			tx.State.LateFee = b
			return s.receiptFor(b), nil
		}),
		countedAlarm(s.runs, customerKind, func(c *customerV2) time.Time { return c.LateFee.Due }, func(ctx context.Context, tx *entity.Tx[customerV2]) error {
			fee := tx.State.LateFee
			tx.State.LateFee = bill{}
			return s.billing.pay(ctx, n, tx, &tx.State.Billing, fee)
		}),
	)
	return entity.Start(ctx, n.c, k)
}

// commonRelease returns the part of the kind that both releases have.
func commonRelease[S any](m *billingModel, n *scheduleNode, of func(*S) *customerBilling) entity.Kind[S] {
	return entity.Kind[S]{
		Name: customerKind, Store: n.store, Idle: m.s.kind.Idle,
		MaxDeliveries: customerSlots, MaxRate: m.rate, MaxAttempts: customerAttempts,
		Document: func(state *S) any { return of(state).document() },
		Handlers: []entity.Handler[S]{
			counted(m.s.runs, payInvoice, func(ctx context.Context, tx *entity.Tx[S], b bill) (receipt, error) {
				return m.s.receiptFor(b), m.pay(ctx, n, tx, of(tx.State), b)
			}),
			counted(m.s.runs, relayInvoice, func(_ context.Context, tx *entity.Tx[S], b bill) (receipt, error) {
				// Only for the keys of the load: a drop or an erasure would not reach the message to the job.
				if b.Invoice%2 == 0 && strings.HasPrefix(b.Key, "c") {
					forwardInvoice.Send(tx, fmt.Sprint("job", b.Invoice/8), b)
				} else {
					payInvoice.SendAt(tx, b.Key, b, b.Due)
				}
				return m.s.receiptFor(bill{Invoice: b.Invoice}), nil
			}),
			counted(m.s.runs, forwardInvoice, func(_ context.Context, tx *entity.Tx[S], b bill) (receipt, error) {
				m.s.count("stateless-jobs")
				payInvoice.SendAt(tx, b.Key, b, b.Due)
				return receipt{}, nil
			}),
			counted(m.s.runs, setRenewal, func(_ context.Context, tx *entity.Tx[S], b bill) (receipt, error) {
				of(tx.State).Renewal = b
				return m.s.receiptFor(b), nil
			}),
			countedAlarm(m.s.runs, customerKind, func(state *S) time.Time { return of(state).Renewal.Due }, func(_ context.Context, tx *entity.Tx[S]) error {
				payInvoice.Send(tx, tx.Key(), of(tx.State).Renewal)
				of(tx.State).Renewal = bill{}
				return nil
			}),
		},
	}
}

// An anyTx is a transaction of either release.
type anyTx interface {
	ID() string
	Attempt() int
}

// pay is the handler of an invoice on the host n.
func (m *billingModel) pay(ctx context.Context, n *scheduleNode, tx anyTx, state *customerBilling, b bill) error {
	if n.store.cut.Load() { // a process that has crashed runs nothing
		return errCut
	}
	inv, err := m.begin(n, tx, b.Invoice)
	defer m.end(n, inv)
	if err != nil {
		return err
	}
	state.Address = b.Address
	state.Paid = append(state.Paid, b.Invoice)
	return spend(ctx, inv.work)
}

// begin checks that the handler of an invoice may start. It then charges the provider, or returns the
// handler's error.
func (m *billingModel) begin(n *scheduleNode, tx anyTx, number int) (*invoice, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	inv := m.invoices[number]
	inv.runs = append(inv.runs, fmt.Sprint(n.c.ID(), " at ", time.Since(m.s.began)))
	inv.lastHost, inv.lastRun, inv.unsaved = n, time.Now(), false
	if inv.queued() {
		m.running[n]++
		if rule := m.brokenRuleLocked(n, tx, inv); rule != "" {
			m.s.errorf("%v started %s", inv, rule)
		}
	}
	switch {
	case inv.snoozes > 0:
		inv.snoozes--
		return inv, entity.RetryAfter(snooze)
	case inv.failures > 0:
		inv.failures--
		return inv, inv.refusal()
	case inv.declined:
		return inv, inv.refusal()
	}
	if err := m.provider.charge(tx.ID(), number); err != nil {
		m.s.errorf("%v: %v", inv, err)
	}
	return inv, nil
}

// brokenRuleLocked returns the reason that a message or an alarm must not start now, or "".
func (m *billingModel) brokenRuleLocked(n *scheduleNode, tx anyTx, inv *invoice) string {
	// A handler that was admitted before a command can reach this check at the same instant.
	passed := func(t time.Time) bool { return !t.IsZero() && time.Now().After(t) }
	switch {
	case time.Now().Before(inv.Due):
		return fmt.Sprint(time.Until(inv.Due), " early")
	case passed(m.paused):
		return fmt.Sprint(time.Since(m.paused), " into a pause")
	case passed(inv.dropped):
		return fmt.Sprint(time.Since(inv.dropped), " after it was dropped")
	case m.running[n] > customerSlots:
		return "beyond MaxDeliveries"
	case tx.Attempt() > customerAttempts:
		return "beyond MaxAttempts"
	}
	return ""
}

func (m *billingModel) end(n *scheduleNode, inv *invoice) {
	if inv.queued() {
		m.update(func() { m.running[n]-- })
	}
}

// A provider is a mock payment service, which charges once for each idempotency key.
type provider struct {
	invoices map[string]int // by idempotency key
	charges  map[int]int    // by invoice
	repeats  int            // the requests with a known key
}

// charge returns an error if a customer pays twice, or not at all because the key is that of another invoice.
func (p *provider) charge(key string, invoice int) error {
	first, known := p.invoices[key]
	switch {
	case known && first != invoice:
		return fmt.Errorf("its idempotency key %s is that of invoice %d", key, first)
	case known:
		p.repeats++
		return nil
	}
	p.invoices[key] = invoice
	p.charges[invoice]++
	if n := p.charges[invoice]; n > 1 {
		return fmt.Errorf("the provider has charged it %d times", n)
	}
	return nil
}
