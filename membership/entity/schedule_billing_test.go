package entity_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// This file holds the load on the customers, and the checks of its effects.

const (
	customerKeys = 12
	maxInvoices  = 150 // at which the load ends, so that a long schedule leaves no long backlog
)

// A billingModel is a schedule's model of the customers.
type billingModel struct {
	s    *schedule
	rate float64 // Kind.MaxRate

	mu       sync.Mutex
	invoices []*invoice // by number
	provider provider
	erased   []string              // keys
	running  map[*scheduleNode]int // the handlers of messages and alarms
	paused   time.Time             // when Pause returned, or zero
}

// An invoice is a payment that must commit once, and be charged once.
type invoice struct {
	bill
	via  entity.Method[bill, receipt] // the call that leads to it, or none for Enqueue
	work time.Duration

	webhook bool // it is enqueued twice, with one request ID

	// The mutex of billingModel guards these fields.
	snoozes   int  // the runs that are yet to return RetryAfter
	failures  int  // the runs that are yet to fail
	declined  bool // every run fails, so it gets parked
	submitted bool
	optional  bool      // an operator may have dropped it
	dropped   time.Time // after which it must not start, or zero
	runs      []string
	lastHost  *scheduleNode
	lastRun   time.Time
	unsaved   bool // that host may have crashed before it saved the run's error
}

// queued reports whether a message or an alarm pays the invoice.
func (inv *invoice) queued() bool { return inv.via != payInvoice }

func (inv *invoice) refusal() error {
	return fmt.Errorf("invoice %d for %s was declined", inv.Invoice, inv.Address)
}

// hasError reports whether text is the error that the invoice's parked row must show.
func (inv *invoice) hasError(text string) bool {
	return strings.Contains(text, inv.refusal().Error()) || text == "" && inv.unsaved
}

func (inv *invoice) String() string {
	return fmt.Sprintf("invoice %d (key %s, via %q, runs %q)", inv.Invoice, inv.Key, inv.via.Name, inv.runs)
}

// newBilling returns nil for the variants that do not run the kind.
func newBilling(s *schedule, seed uint64) *billingModel {
	if s.model == initModel || s.mode == memoryMode {
		return nil
	}
	r := rand.New(rand.NewPCG(seed, 2))
	return &billingModel{
		s:        s,
		rate:     []float64{0, 40}[r.IntN(2)],
		provider: provider{invoices: make(map[string]int), charges: make(map[int]int)},
		running:  make(map[*scheduleNode]int),
	}
}

func (m *billingModel) update(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// start starts the load and the operator, and returns a function that stops them. All hosts must have the
// second release.
func (m *billingModel) start() (stop func()) {
	if m == nil {
		return func() {}
	}
	m.setAlarms("c", 10*time.Second)
	stopLoad := m.s.repeat(1, m.s.rand.Uint64(), m.issue)
	stopOperator := m.s.repeat(1, m.s.rand.Uint64(), m.operate)
	return func() {
		stopLoad()
		stopOperator()
	}
}

// noteCrash records the crash of a host. The adapter saves an error up to a second after it has parked the row.
func (m *billingModel) noteCrash(n *scheduleNode) {
	if m == nil || !n.store.adapted {
		return
	}
	m.update(func() {
		for _, inv := range m.invoices {
			if inv.lastHost == n && time.Since(inv.lastRun) < time.Second {
				inv.unsaved = true
			}
		}
	})
}

// setAlarms gives some keys an alarm of the second release, and half of them also one of the first.
func (m *billingModel) setAlarms(prefix string, within time.Duration) (keys []string) {
	var calls sync.WaitGroup
	set := func(via entity.Method[bill, receipt], key string) {
		inv := &invoice{Key: key, Due: time.Now().Add(time.Second + m.s.upTo(within)), via: via}
		calls.Go(func() { m.add(inv) })
	}
	for i := range customerKeys {
		key := fmt.Sprint(prefix, i)
		keys = append(keys, key)
		set(setLateFee, key)
		if i%2 == 0 {
			set(setRenewal, key)
		}
	}
	calls.Wait()
	return keys
}

// randomCustomer returns one of two keys half of the time.
func randomCustomer(r *rand.Rand) string {
	return fmt.Sprint("c", r.IntN([]int{2, customerKeys}[r.IntN(2)]))
}

// issue adds the nth random invoice.
func (m *billingModel) issue(r *rand.Rand, n int) {
	if n >= maxInvoices {
		elapse(time.Second)
		return
	}
	inv := &invoice{Key: randomCustomer(r)}
	inv.via = []entity.Method[bill, receipt]{{}, {}, relayInvoice, relayInvoice, payInvoice}[r.IntN(5)]
	if inv.queued() {
		inv.work = time.Duration(r.IntN(200)) * time.Millisecond
		switch r.IntN(20) {
		case 0, 1:
			inv.Due = time.Now().Add(time.Duration(r.IntN(5000)) * time.Millisecond)
		case 2:
			inv.work = 2500 * time.Millisecond // needs a lease, even if it comes straight from its sender
		case 3:
			inv.failures = customerAttempts - 1
		case 4, 5:
			inv.declined = true
		case 6:
			inv.snoozes = 1
		default:
			inv.webhook = inv.via.Name == "" && n%3 > 0
		}
	}
	m.add(inv)
}

// add numbers an invoice, and submits it.
func (m *billingModel) add(inv *invoice) {
	m.update(func() {
		inv.Invoice, inv.Address = len(m.invoices), addressOf(inv.Key)
		m.invoices = append(m.invoices, inv)
	})
	m.submit(inv)
	m.update(func() { inv.submitted = true })
	m.s.count("invoices")
}

func addressOf(key string) string { return "the address of " + key + "." }

// submit enqueues an invoice, or makes its call twice with one request ID.
func (m *billingModel) submit(inv *invoice) {
	ctx, cancel := context.WithTimeout(m.s.t.Context(), scheduleTimeout)
	defer cancel()
	if inv.via.Name == "" {
		if err := m.enqueue(ctx, inv); err != nil {
			m.s.errorf("invoice %d: %v", inv.Invoice, err)
		}
		return
	}
	key, id := inv.Key, strconv.Itoa(inv.Invoice)
	if inv.via == relayInvoice {
		key = "relay"
	}
	first, firstErr := inv.via.CallWithID(ctx, m.s.client, key, id, inv.bill)
	second, secondErr := inv.via.CallWithID(ctx, m.s.client, key, id, inv.bill)
	if err := errors.Join(firstErr, secondErr); err != nil || first != second {
		m.s.errorf("invoice %d: %s returned the runs %d and %d, with error %v", inv.Invoice, inv.via.Name, first.Run, second.Run, err)
	}
}

func (m *billingModel) enqueue(ctx context.Context, inv *invoice) error {
	if !inv.webhook {
		return payInvoice.EnqueueAt(ctx, m.s.store, inv.Key, inv.bill, inv.Due)
	}
	first := entity.EnqueueItem[bill]{Key: inv.Key, Request: inv.bill, ID: strconv.Itoa(inv.Invoice)}
	second := first
	second.At = time.Now().Add(time.Duration(inv.Invoice%4) * time.Second)
	m.s.count("webhooks")
	return payInvoice.EnqueueMany(ctx, m.s.store, []entity.EnqueueItem[bill]{first, second})
}

// settle waits until each invoice is paid or parked, without an operator's help. It then repairs the parked ones.
func (m *billingModel) settle() {
	m.s.eventually(m.patience(), m.compare)
	m.repair()
}

// repair makes the declined invoices payable, retries them, and waits until all are paid.
func (m *billingModel) repair() {
	m.update(func() {
		for _, inv := range m.invoices {
			inv.declined = false
		}
	})
	m.insist("retry all", func(ctx context.Context, a entity.Admin) error {
		n, err := a.RetryAll(ctx, customerKind)
		m.s.update(func() { m.s.counts["parked-invoices"] += n })
		return err
	})
	m.s.eventually(m.patience(), m.compare)
}

// patience returns the time in which the hosts can pay all invoices, even one at a time.
func (m *billingModel) patience() time.Duration {
	const recheck = time.Minute // of an alarm that a host has not declared
	d := max(snooze, recheck) + m.s.guarantees().lateness
	m.update(func() {
		for _, inv := range m.invoices {
			d += inv.work
		}
	})
	return d
}

// compare returns the differences between the store and the model. It activates no key.
func (m *billingModel) compare() error {
	pending, err := m.admin(0).Pending(m.s.t.Context(), customerKind, entity.MaxAdminRows)
	if err != nil {
		return err
	}
	commits, err := m.readCommits()
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	parked := make(map[*invoice]bool)
	for _, row := range pending {
		if row.Kind != customerKind { // the hosts also list the kinds that have stopped
			continue
		}
		inv := m.invoiceOfLocked(row)
		if inv == nil || !inv.declined || !row.Parked || !inv.hasError(row.Error) {
			row.Request = nil
			return fmt.Errorf("%v has the row %+v, want only declined invoices that are parked with their errors", inv, row)
		}
		parked[inv] = true
	}
	for number, inv := range m.invoices {
		if n := commits[number]; n > 1 || n == 0 && !inv.optional && !parked[inv] {
			return fmt.Errorf("%v has committed %d times", inv, n)
		}
	}
	return nil
}

// invoiceOfLocked returns the invoice of a message, or nil for an alarm.
func (m *billingModel) invoiceOfLocked(row entity.Pending) *invoice {
	var b bill
	if row.Method == "" || wire.Unmarshal(row.Request, &b) != nil {
		return nil
	}
	return m.invoices[b.Invoice]
}

// readCommits counts the commits of each invoice, and checks that the documents match the states.
func (m *billingModel) readCommits() (map[int]int, error) {
	ctx := m.s.t.Context()
	states, _, statesErr := m.s.store.Scan(ctx, customerKind, "", entity.MaxAdminRows)
	docs, _, docsErr := m.s.store.ScanDocuments(ctx, customerKind, "", entity.MaxAdminRows)
	if err := errors.Join(statesErr, docsErr); err != nil || len(docs) != len(states) {
		return nil, fmt.Errorf("got %d documents for %d states, with error %v", len(docs), len(states), err)
	}
	commits := make(map[int]int)
	for i, e := range states {
		var c customerV2
		if err := wire.Unmarshal(e.State, &c); err != nil {
			return nil, err
		}
		if want := strconv.Quote(c.Billing.document()); string(docs[i].JSON) != want {
			return nil, fmt.Errorf("key %s has the document %s, want %s", e.Key, docs[i].JSON, want)
		}
		for _, number := range c.Billing.Paid {
			commits[number]++
		}
	}
	return commits, nil
}
