package entity_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file holds the end of a schedule with customers: a rollback of all hosts, and a restore. The other
// kinds have stopped by then, so that its time costs little.

// A backup is a snapshot of the store.
type backup struct {
	rows      entity.Rows
	requests  map[string][]store.Request // by key
	submitted map[*invoice]bool
}

// finish checks the customers through a rollback and a restore. The given host is the only one.
func (m *billingModel) finish(last *scheduleNode, b backup) {
	if m == nil || m.s.t.Failed() {
		return
	}
	last.host.Close()
	if last.jobHost != nil {
		last.jobHost.Close()
	}
	m.resume()                                         // a pause that failed may have arrived late
	_ = m.erase(m.s.t.Context(), m.admin(0), m.s.rand) // it reports its own failure
	m.rollBack()
	m.settle()
	m.checkErasures()
	m.restore(b)
	m.repair() // the backup has parked rows too
	m.update(func() {
		m.s.update(func() {
			m.s.counts["charges"] = len(m.provider.charges)
			m.s.counts["repeated-charges"] = m.provider.repeats
		})
	})
}

// rollBack sets alarms of the second release, has the first release write their keys, and upgrades again.
// Some of the alarms become due meanwhile.
func (m *billingModel) rollBack() {
	keys := m.setAlarms("r", 6*time.Second)
	m.deploy(1)
	for _, key := range keys[:len(keys)/2] {
		m.add(&invoice{Key: key})
	}
	elapse(2 * time.Second)
	m.deploy(2)
	m.s.count("rollbacks")
}

// deploy replaces all hosts with one of the given release.
func (m *billingModel) deploy(release int) {
	old := m.s.idleHosts()
	m.addHost(release)
	m.stopHosts(old)
}

// addHost starts a node that hosts only the customers.
func (m *billingModel) addHost(release int) {
	s := m.s
	n := s.newNode(s.cluster.Add(fmt.Sprint("h", len(s.nodes)+1)))
	s.begin(n, fmt.Sprint("join with release ", release), func(ctx context.Context) (err error) {
		if err := n.c.Meet(ctx, s.client.Addr()); err != nil { // the seed may have left
			return err
		}
		n.customerHost, err = s.startCustomers(ctx, n, release)
		s.update(func() { n.serving = err == nil })
		return err
	})
	s.changes.Wait()
}

func (m *billingModel) stopHosts(hosts []*scheduleNode) {
	for _, n := range hosts {
		m.s.update(func() { n.serving = false })
		m.s.begin(n, "drain and close", func(ctx context.Context) error {
			defer n.c.Close()
			return n.customerHost.Drain(ctx)
		})
	}
	m.s.changes.Wait()
}

// backUp takes a snapshot while the hosts run.
func (m *billingModel) backUp() backup {
	if m == nil {
		return backup{}
	}
	m.s.logf("backup")
	b := backup{rows: m.dump(), submitted: make(map[*invoice]bool), requests: make(map[string][]store.Request)}
	for _, r := range b.rows.Records {
		b.requests[r.Key] = requestRows(m.s.t, m.s.store.Memory, customerKind, r.Key)
	}
	m.update(func() {
		for _, inv := range m.invoices {
			b.submitted[inv] = inv.submitted
		}
	})
	return b
}

// dump returns all rows of the store. No other goroutine runs again until the caller blocks.
func (m *billingModel) dump() entity.Rows {
	synctest.Wait()
	return entity.Rows{Records: allPages(m.s.t, m.s.store.ReadRecords), Queue: allPages(m.s.t, m.s.store.ReadQueue)}
}

func allPages[T any](t *testing.T, read func(ctx context.Context, cursor string) ([]T, string, error)) (all []T) {
	for cursor := ""; ; {
		page, next, err := read(t.Context(), cursor)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, page...)
		if next == "" {
			return all
		}
		cursor = next
	}
}

// restore follows the manual's steps, and then repeats the calls and messages with request IDs. The provider remembers its
// charges, so all work that runs again must have its former Tx.ID.
func (m *billingModel) restore(b backup) {
	s := m.s
	if s.t.Failed() {
		return
	}
	m.stopHosts(s.idleHosts())
	s.logf("restore")
	s.runs.excuse(causeRestore)(0)
	for i, r := range b.rows.Records {
		b.rows.Records[i].Version = max(r.Version, uint64(time.Now().UnixMicro()))
	}
	s.store = newFaultyStore()
	if err := s.store.WriteRows(s.t.Context(), b.rows); err != nil {
		s.t.Fatal(err)
	}
	for key, rows := range b.requests {
		if err := store.RequestTableOf(s.store).Write(s.t.Context(), customerKind, key, rows); err != nil {
			s.t.Fatal(err)
		}
		s.update(func() { s.counts["restored-request-rows"] += len(rows) })
	}
	var calls []*invoice
	m.update(func() {
		for _, inv := range m.invoices {
			inv.dropped = time.Time{}
			if slices.Contains(m.erased, inv.Key) { // its replies may be gone
				continue
			}
			if inv.via == payInvoice || inv.via == relayInvoice || inv.webhook {
				calls = append(calls, inv)
			} else if !b.submitted[inv] {
				inv.optional = true // the restore has undone its cause
			}
		}
	})
	m.addHost(2)
	m.resume() // the backup may be from a pause
	var callers sync.WaitGroup
	for _, inv := range calls {
		callers.Go(func() { m.submit(inv) })
	}
	callers.Wait()
	s.count("restores")
}
