//go:build (postgres || mysql) && linux

package stores_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	jobKeys, jobsPerKey = 10, 10
	jobTime             = time.Second // that the provider takes

	reminders     = 50_000 // keys with an alarm
	reminderShare = 100    // one in so many of those alarms calls the provider

	// reminderLead is the time from the start of the jobs until the alarms are due. It is shorter than the
	// rest of any lease, so a read of the queue meets the alarms before the running rows.
	reminderLead = 5 * time.Second
)

var (
	chargeOrder = entity.Method[int, struct{}]{Kind: "order", Name: "charge"}
	touchOrder  = entity.Method[struct{}, struct{}]{Kind: "order", Name: "touch"}
	quoteOrder  = entity.Method[int, struct{}]{Kind: "order", Name: "quote"}
	settleOrder = entity.Method[int, struct{}]{Kind: "order", Name: "settle"}
	orderCount  = entity.View[struct{}, int]{Kind: "order", Name: "count"}
)

type order struct {
	Updates int
	Remind  time.Time
	Calls   bool // its alarm calls the provider
}

// orders returns a kind whose handlers call the provider at a URL.
func orders(provider string) entity.Kind[order] {
	request := func(ctx context.Context, tx *entity.Tx[order], job string) error {
		query := url.Values{"job": {job}, "replica": {tx.Node().ID()}}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, provider+"?"+query.Encode(), nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	return entity.Kind[order]{Name: chargeOrder.Kind, Handlers: []entity.Handler[order]{
		entity.Handle(chargeOrder, func(ctx context.Context, tx *entity.Tx[order], n int) (struct{}, error) {
			tx.State.Updates++
			return struct{}{}, request(ctx, tx, fmt.Sprint("charge", n))
		}),
		entity.Handle(touchOrder, func(_ context.Context, tx *entity.Tx[order], _ struct{}) (struct{}, error) {
			tx.State.Updates++
			return struct{}{}, nil
		}),
		entity.Handle(quoteOrder, func(ctx context.Context, tx *entity.Tx[order], n int) (struct{}, error) {
			tx.State.Updates++
			return struct{}{}, request(ctx, tx, fmt.Sprint("quote", n))
		}),
		entity.Handle(settleOrder, func(ctx context.Context, tx *entity.Tx[order], n int) (struct{}, error) {
			tx.State.Updates++
			if err := request(ctx, tx, fmt.Sprint("charge", n)); err != nil {
				return struct{}{}, err
			}

			// The reads come last, so they meet a drain that has begun, and a failure repeats the request.
			_, sameKind := orderCount.Call(ctx, tx.Node(), quoteKey(n), struct{}{})
			_, otherKind := ledgerRead.Call(ctx, tx.Node(), quoteKey(n), struct{}{})
			return struct{}{}, errors.Join(sameKind, otherKind)
		}),
		entity.HandleView(orderCount, func(_ context.Context, o *order, _ struct{}) (int, error) { return o.Updates, nil }),
		entity.Alarm(func(o *order) time.Time { return o.Remind }, func(ctx context.Context, tx *entity.Tx[order]) error {
			tx.State.Remind = time.Time{}
			if !tx.State.Calls {
				return nil
			}
			return request(ctx, tx, tx.Key())
		}),
	}}
}

// Touch updates an order.
func (l Ledger) Touch(key string, _ *bool) error {
	_, err := touchOrder.Call(context.Background(), l.node, key, struct{}{})
	return err
}

// Quote updates an order with a call that sends a request to the provider.
func (l Ledger) Quote(n int, _ *bool) error {
	_, err := quoteOrder.Call(context.Background(), l.node, quoteKey(n), n)
	return err
}

// Separated counts the registered instances outside this one's ring.
func (l Ledger) Separated(_ bool, n *int) error {
	*n = len(l.node.Separated())
	return nil
}

// A closedNetwork is that of a platform whose instances cannot reach each other.
type closedNetwork struct{}

func (closedNetwork) Dial(context.Context, string) (net.Conn, error) {
	return nil, errors.New("no route to host")
}

func (closedNetwork) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// A countingProvider is a mock service without idempotency keys.
type countingProvider struct {
	mu       sync.Mutex
	requests map[string][]string // the instances that have sent them, by job
}

func (p *countingProvider) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	job := r.FormValue("job")
	p.mu.Lock()
	p.requests[job] = append(p.requests[job], r.FormValue("replica"))
	p.mu.Unlock()
	if isCharge(job) {
		pause(r.Context(), jobTime)
	}
}

func isCharge(job string) bool { return strings.HasPrefix(job, "charge") }

// chargers returns the number of instances that have requested a charge.
func (p *countingProvider) chargers() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	replicas := make(map[string]bool)
	for job, senders := range p.requests {
		if isCharge(job) {
			replicas[senders[0]] = true
		}
	}
	return len(replicas)
}

// A shop is a platform whose instances host orders.
type shop struct {
	*platform
	store    entity.Store
	provider *countingProvider
}

func newShop(t *testing.T, database string, replicaArgs ...string) *shop {
	store, err := storeAt(t, database).Open(t.Context())
	must(t, err)
	s := &shop{store: store, provider: &countingProvider{requests: make(map[string][]string)}}
	mock := httptest.NewServer(s.provider)
	t.Cleanup(mock.Close)
	s.platform = newPlatform(t, database)
	s.args = append(replicaArgs, "-provider", mock.URL)
	return s
}

func orderKey(n int) string { return fmt.Sprint("order", n%jobKeys) }

// quoteKey returns one of two keys, so that each takes turns at all three instances.
func quoteKey(n int) string { return fmt.Sprint("quoted", n%2) }

// launchSeparated starts three separated instances, and waits until they have noticed each other.
func (s *shop) launchSeparated() {
	s.launch(3)
	for _, b := range s.backends {
		s.await("the replicas notice each other", func() bool {
			var others int
			must(s.T, b.Call("Ledger.Separated", false, &others))
			return others == 2
		})
	}
}

// addReminders writes the keys with alarms, and returns reminderLead before those are due.
func (s *shop) addReminders() {
	const page = 1000
	bulk := s.store.(entity.BulkStore)
	// By their states the alarms are overdue, so their rows alone decide when they run.
	overdue := time.Unix(1, 0)
	var rows entity.Rows
	for n := range reminders {
		state, err := wire.AppendBody(nil, order{Remind: overdue, Calls: n%reminderShare == 0}, nil)
		must(s.T, err)
		// The metadata is that of a host which has scheduled the alarm.
		record := entity.Record{State: state, Meta: []byte("\xa1\x01\x1a\x00\x0f\x42\x40"), Version: 1}
		key := fmt.Sprint("reminder", n)
		rows.Records = append(rows.Records, entity.StoredRecord{Kind: chargeOrder.Kind, Key: key, Record: record})
		rows.Queue = append(rows.Queue, entity.Message{Kind: chargeOrder.Kind, Key: key, Created: overdue})
	}
	began := time.Now()
	for records := range slices.Chunk(rows.Records, page) {
		must(s.T, bulk.WriteRows(s.Context(), entity.Rows{Records: records}))
	}
	// The queue has more indexes, so allow it three times as long.
	start := time.Now().Add(3 * time.Since(began))
	for i := range rows.Queue {
		rows.Queue[i].Due = start.Add(reminderLead)
	}
	for alarms := range slices.Chunk(rows.Queue, page) {
		must(s.T, bulk.WriteRows(s.Context(), entity.Rows{Queue: alarms}))
	}
	s.Logf("%d alarms are written %v before they are due", reminders, time.Until(start.Add(reminderLead)).Round(time.Millisecond))
	pause(s.Context(), time.Until(start))
}

// addJobs gives each order a backlog, and waits until the provider is busy.
func (s *shop) addJobs(method entity.Method[int, struct{}]) {
	var jobs []entity.EnqueueItem[int]
	for n := range jobKeys * jobsPerKey {
		jobs = append(jobs, entity.EnqueueItem[int]{Key: orderKey(n), Request: n})
	}
	must(s.T, method.EnqueueMany(s.Context(), s.store.(entity.Enqueuer), jobs))
	s.await("a job runs", func() bool { return s.provider.chargers() > 0 })
}

// checkRequests waits until the queue is empty, and checks that the provider has had one request for each job.
func (s *shop) checkRequests(jobs int) {
	began := time.Now()
	eventually(s.T, 15*time.Minute, func() error {
		pause(s.Context(), time.Second)
		rows, _, err := s.store.(entity.BulkStore).ReadQueue(s.Context(), "")
		if len(rows) > 0 {
			return fmt.Errorf("the queue has at least %d rows, such as %+v", len(rows), rows[0])
		}
		return err
	})
	s.provider.mu.Lock()
	defer s.provider.mu.Unlock()
	total := 0
	for job, replicas := range s.provider.requests {
		total += len(replicas)
		if len(replicas) > 1 {
			s.Errorf("%s was requested by %q, want one request", job, replicas)
		}
	}
	if got := len(s.provider.requests); got != jobs {
		s.Errorf("the provider has seen %d jobs, want %d", got, jobs)
	}
	s.Logf("%d requests for %d jobs; the queue was empty after %v", total, len(s.provider.requests), time.Since(began).Round(time.Second))
}

// checkRolloutRunsJobsOnce replaces three connected instances while each key has a backlog.
func checkRolloutRunsJobsOnce(t *testing.T, database string) {
	s := newShop(t, database)
	s.launch(3)
	s.awaitRing()
	s.addReminders()
	s.addJobs(chargeOrder)
	s.replace()
	s.checkRequests(jobKeys*jobsPerKey + reminders/reminderShare)
	if n := s.provider.chargers(); n <= 3 {
		t.Errorf("only %d replicas have run jobs, so the rollout has missed the backlog", n)
	}
}

// checkSeparatedReplicasRunJobsOnce runs backlogs on three separated instances, all of which also update the keys.
func checkSeparatedReplicasRunJobsOnce(t *testing.T, database string) {
	s := newShop(t, database, "-separated")
	s.launchSeparated()
	for n := range jobKeys { // a job can lose to the call that creates its key
		must(t, s.request("Touch", orderKey(n), nil))
	}
	s.addReminders()

	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer func() {
		stop()
		callers.Wait()
		t.Logf("%d calls have updated the keys", s.updates.Load())
	}()
	for n := range jobKeys {
		callers.Go(func() {
			for pause(ctx, 200*time.Millisecond) {
				if err := s.request("Touch", orderKey(n), nil); err != nil {
					t.Errorf("update of %s: %v", orderKey(n), err)
					return
				}
				s.updates.Add(1)
			}
		})
	}
	s.addJobs(chargeOrder)
	s.checkRequests(jobKeys*jobsPerKey + reminders/reminderShare)
}

// checkStopOfAllRunsHandlersOnce stops and restarts three instances without a network, whose jobs read other entities.
// Calls that never overlap go to the instances in turn.
func checkStopOfAllRunsHandlersOnce(t *testing.T, database string) {
	s := newShop(t, database, "-no-network")
	quotes := 0
	requestQuotes := func() {
		for range 30 {
			must(t, s.request("Quote", quotes, nil))
			quotes++
		}
	}

	s.launchSeparated()
	s.addJobs(settleOrder)
	requestQuotes()

	stopping := s.backends
	s.route(nil)
	s.terminate(stopping)
	before := s.provider.chargers()

	s.launchSeparated()
	requestQuotes()
	s.checkRequests(jobKeys*jobsPerKey + quotes)
	if s.provider.chargers() == before {
		t.Error("no job has run since the restart, so the stop has missed the backlog")
	}
}
