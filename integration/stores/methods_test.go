package stores_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// With methods, each key has the list of the other workload, and an account. A transfer
// sends its amount to another account, directly, through a key that waits for an alarm, or through
// one that has no state.
type account struct {
	List            string
	Balance         int
	Debits, Credits []int // the IDs of transfers

	Held transfer // by a key that waits
}

type transfer struct {
	ID, Amount int
	To         string
	Delay      time.Duration
	At         time.Time
}

type request struct {
	ID    int
	Event string
}

const opTransfer = "transfer"

var (
	change  = entity.Method[request, reply]{Kind: kindName, Name: "change"}
	read    = entity.View[request, reply]{Kind: kindName, Name: "read"}
	debit   = entity.Method[transfer, int]{Kind: kindName, Name: "debit"} // replies with the position in Debits
	hold    = entity.Method[transfer, struct{}]{Kind: kindName, Name: "hold"}
	forward = entity.Method[transfer, struct{}]{Kind: kindName, Name: "forward"}
	credit  = entity.Method[transfer, struct{}]{Kind: kindName, Name: "credit"}

	methodMix = withGets(opAppend, opAppend, opAppend, opAppend, opRead, opRead, opRead, opRefuse, opRefuse, opDelete, opTransfer, opTransfer)
)

func (w *workload) handlers() []entity.Handler[account] {
	type tx = entity.Tx[account]
	return []entity.Handler[account]{
		entity.Handle(change, func(_ context.Context, tx *tx, req request) (reply, error) {
			w.history.handled(req.ID)
			r := reply{List: tx.State.List}
			switch tx.State.List += entry(req.ID); req.Event {
			case opRefuse: // the error carries its basis, because the handler may run again
				return r, fmt.Errorf("%w: <%s>", errRefused, r.List)
			case opDelete:
				tx.Delete()
			}
			return r, nil
		}),
		entity.HandleView(read, func(_ context.Context, a *account, _ request) (reply, error) { return reply{List: a.List}, nil }),
		entity.Handle(debit, func(_ context.Context, tx *tx, t transfer) (position int, err error) {
			position = len(tx.State.Debits)
			tx.State.Balance, tx.State.Debits = tx.State.Balance-t.Amount, append(tx.State.Debits, t.ID)
			switch {
			case t.Delay > 0:
				hold.Send(tx, fmt.Sprint("hold", t.ID), t)
			case t.ID%3 == 0:
				forward.Send(tx, jobKey(t.ID), t)
			default:
				credit.Send(tx, t.To, t)
			}
			if t.Amount%5 == 0 {
				err = errRefused // must undo the message too
			}
			return
		}),
		entity.Handle(forward, func(_ context.Context, tx *tx, t transfer) (_ struct{}, _ error) {
			w.counts.add("stateless-jobs", 1)
			credit.Send(tx, t.To, t)
			return
		}),
		entity.Handle(hold, func(_ context.Context, tx *tx, t transfer) (_ struct{}, _ error) {
			t.At = time.Now().Add(t.Delay)
			tx.State.Held = t
			return
		}),
		entity.Alarm(func(a *account) time.Time { return a.Held.At }, func(_ context.Context, tx *tx) error {
			t := tx.State.Held
			if time.Now().Before(t.At) {
				w.counts.add("early-alarms", 1)
			}
			credit.Send(tx, t.To, t)
			tx.Delete()
			return nil
		}),
		entity.Handle(credit, func(_ context.Context, tx *tx, t transfer) (_ struct{}, _ error) {
			tx.State.Balance, tx.State.Credits = tx.State.Balance+t.Amount, append(tx.State.Credits, t.ID)
			return
		}),
	}
}

// jobKey returns the key without a state that forwards a transfer. Half of the transfers share one.
func jobKey(id int) string { return fmt.Sprint("job", id%2*id) }

// methodOutcome classifies the result of a method or a view.
func methodOutcome(err error) (o outcome, name string) {
	switch {
	case err == nil:
		return answered, "answered"
	case errors.Is(err, entity.ErrUnknownOutcome):
		return unknown, "unknown"
	}
	return noEffect, "not-executed"
}

// callMethod runs and records one operation on a list.
func (w *workload) callMethod(ctx context.Context, node *membership.Cluster, key, event string) outcome {
	if event == opGet {
		return recordGet(ctx, w, node, key, func(a account) string { return a.List })
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	call := change.Call
	if event == opRead {
		call = read.Call
	}
	id := w.history.begin(key, event)
	r, err := call(ctx, node, key, request{id, event})
	if errors.Is(err, errRefused) {
		_, basis, _ := strings.Cut(err.Error(), "<")
		r.List, _, _ = strings.Cut(basis, ">")
		err = nil
	}
	o, name := methodOutcome(err)
	if o == answered {
		name += "-" + event
	}
	w.history.end(id, o, r)
	w.counts.add(name, 1)
	w.counts.add("operations", 1)
	return o
}

// A ledger records the outcome of each transfer. It is safe for concurrent use.
type ledger struct {
	mu       sync.Mutex
	outcomes []outcome // by ID
	replies  []debitReply
}

// A debitReply claims that a transfer has a position among the debits of an account.
type debitReply struct {
	account      string
	position, id int
}

func (l *ledger) settle(id int, o outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[id] = o
}

func (l *ledger) addReply(r debitReply) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replies = append(l.replies, r)
}

// newTransfer enters a random transfer in the ledger, with an unknown outcome.
func (w *workload) newTransfer(r *rand.Rand) (from string, t transfer) {
	name := func() string { return fmt.Sprint("account", r.IntN(cmp.Or(w.accounts, keys))) }
	t = transfer{Amount: 1 + r.IntN(100), To: name()}
	if r.IntN(4) == 0 {
		t.Delay = time.Duration(1+r.IntN(30_000)) * time.Millisecond // long enough to span a fault
	}
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	t.ID = len(w.ledger.outcomes)
	w.ledger.outcomes = append(w.ledger.outcomes, unknown)
	return name(), t
}

func (w *workload) transfer(ctx context.Context, node *membership.Cluster, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	from, t := w.newTransfer(r)
	_, err := debit.Call(ctx, node, from, t)
	o, result := methodOutcome(err)
	w.counts.add(result+"-transfer", 1)
	if o == answered && t.Delay > 0 {
		w.counts.add("alarms", 1)
	}
	w.ledger.settle(t.ID, o)
}

var errLedger = errors.New("transfers did not take effect exactly once")

// audit waits for the queue to empty, and then checks the transfers and the documents. It reads the
// store, because a call would give an entity the chance to repair its alarm or its document.
func (w *workload) audit(t *testing.T) error {
	accounts, err := w.awaitAccounts(t.Context())
	holds := func(a account) bool { return !a.Held.At.IsZero() }
	if slices.ContainsFunc(slices.Collect(maps.Values(accounts)), holds) {
		// A message that was delivered late has set an alarm, which the backlog omits until it is due.
		accounts, err = w.awaitAccounts(t.Context())
	}
	if err != nil {
		return err
	}
	return errors.Join(w.auditTransfers(accounts), w.auditJobs(t.Context()), w.auditDocuments(t.Context(), accounts))
}

// awaitAccounts returns all accounts, after the longest delay and once the backlog is empty.
func (w *workload) awaitAccounts(ctx context.Context) (map[string]account, error) {
	pause(ctx, 40*time.Second)
	if err := w.awaitEmptyQueue(ctx); err != nil {
		return nil, err
	}
	page, err := scanAll(ctx, w.store.(fullStore).Scan)
	if err != nil {
		return nil, err
	}
	accounts := make(map[string]account)
	for _, e := range page {
		var a account
		if err := wire.Unmarshal(e.State, &a); err != nil {
			return nil, err
		}
		accounts[e.Key] = a
	}
	return accounts, nil
}

// auditJobs checks that forwarding has left no record. Only a wrapped store gets one for every commit.
func (w *workload) auditJobs(ctx context.Context) error {
	for id := 0; id < len(w.ledger.outcomes); id += 3 {
		if _, wrapped := w.wrapped.Load(jobKey(id)); wrapped {
			continue
		}
		w.counts.add("jobs-without-record", 1)
		r, err := w.store.(fullStore).Fetch(ctx, kindName, jobKey(id))
		if err != nil || r.Version > 0 {
			return fmt.Errorf("key %s has version %d and error %v, want no record", jobKey(id), r.Version, err)
		}
	}
	return nil
}

func (w *workload) awaitEmptyQueue(ctx context.Context) error {
	for start := time.Now(); ; pause(ctx, time.Second) {
		b, err := w.store.(fullStore).Backlog(ctx, kindName)
		if err == nil && b == (entity.Backlog{}) {
			return nil
		}
		if time.Since(start) > 10*time.Minute {
			return fmt.Errorf("%w: the backlog is still %+v, with error %v", errLedger, b, err)
		}
	}
}

// scanAll joins the pages of the workload's kind.
func scanAll[T any](ctx context.Context, scan func(context.Context, string, string, int) ([]T, string, error)) (all []T, _ error) {
	for cursor := ""; ; {
		page, next, err := scan(ctx, kindName, cursor, 4000)
		all = append(all, page...)
		if err != nil || next == "" {
			return all, err
		}
		cursor = next
	}
}

func (w *workload) auditTransfers(accounts map[string]account) error {
	enqueued, err := w.orders.committed()
	if err != nil {
		return err
	}
	w.counts.add("committed-transactions", len(enqueued))
	for _, id := range enqueued {
		w.ledger.settle(id, answered)
	}
	for _, r := range w.ledger.replies {
		if first := slices.Index(accounts[r.account].Debits, r.id); r.position != first {
			return fmt.Errorf("%w: transfer %d got the reply %d, want %d", errLedger, r.id, r.position, first)
		}
	}
	var all account
	for _, a := range accounts {
		all.Balance, all.Debits, all.Credits = all.Balance+a.Balance, append(all.Debits, a.Debits...), append(all.Credits, a.Credits...)
	}
	count := func(ids []int) map[int]int {
		n := make(map[int]int)
		for _, id := range ids {
			n[id]++
		}
		return n
	}
	debited, credited := count(all.Debits), count(all.Credits)
	w.counts.add("transfers", len(debited))
	for id, o := range w.ledger.outcomes {
		debits, credits := debited[id], credited[id]
		if debits != credits || debits > 1 || o == answered && debits == 0 || o == noEffect && debits > 0 {
			return fmt.Errorf("%w: transfer %d with outcome %d has %d debits and %d credits", errLedger, id, o, debits, credits)
		}
	}
	if early := w.counts.snapshot()["early-alarms"]; all.Balance != 0 || early > 0 {
		return fmt.Errorf("%w: the balances add up to %d, and %d alarms ran early", errLedger, all.Balance, early)
	}
	return nil
}
