package entity_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// This file holds the operator of the schedules, who runs commands on the customers while the hosts change.

// operate runs a random command. Any command may fail, as when its node stops, but one that succeeds
// must have its effect.
func (m *billingModel) operate(r *rand.Rand, n int) {
	commands := []struct {
		name string
		run  func(context.Context, entity.Admin, *rand.Rand) error
	}{
		{"rewrite", m.rewrite},
		{"pause", m.pause},
		{"erase", m.erase},
		{"drop", m.drop},
		{"drop", m.drop},
		{"drop-messages", m.dropMessages},
		{"retry", m.retry},
		{"retry-all", m.retryAll},
		{"export-twice", m.exportTwice},
		{"export-pause", m.pauseDuringExport},
		{"export-kill", m.killExport},
		{"import", m.reimport},
	}
	ctx, cancel := context.WithTimeout(m.s.t.Context(), 5*time.Second)
	defer cancel()
	command, a := commands[r.IntN(len(commands))], m.admin(r.Int())
	if n == 0 { // most schedules leave it little time
		command = commands[0]
	}
	m.s.logf("%s through %s", command.name, a.Node)
	err := command.run(ctx, a, r)
	m.s.logf("%s: done, with error %v", command.name, err)
	if err == nil {
		m.s.count("commands-" + command.name)
	}
	elapse(time.Duration(r.IntN(400)) * time.Millisecond)
}

// admin returns an Admin that sends its requests through one of the hosts.
func (m *billingModel) admin(pick int) entity.Admin {
	for {
		if hosts := m.s.selectNodes(func(n *scheduleNode) bool { return n.serving }); len(hosts) > 0 {
			return entity.Admin{Kernel: m.s.client.Kernel(), Node: hosts[pick%len(hosts)].c.ID()}
		}
		if m.s.t.Failed() {
			return entity.Admin{Kernel: m.s.client.Kernel()}
		}
		elapse(100 * time.Millisecond) // the only host has crashed
	}
}

// insist repeats a command until it succeeds.
func (m *billingModel) insist(name string, command func(context.Context, entity.Admin) error) {
	ctx, cancel := context.WithTimeout(m.s.t.Context(), scheduleTimeout)
	defer cancel()
	for i := 0; !m.s.t.Failed(); i++ {
		err := command(ctx, m.admin(i))
		if err == nil {
			return
		}
		if spend(ctx, 250*time.Millisecond) != nil {
			m.s.errorf("%s: %v", name, err)
		}
	}
}

// pause pauses the kind for a moment.
func (m *billingModel) pause(ctx context.Context, a entity.Admin, r *rand.Rand) error {
	defer m.resume()
	if err := m.beginPause(ctx, a); err != nil {
		return err
	}
	elapse(time.Duration(r.IntN(1500)) * time.Millisecond)
	return nil
}

// beginPause pauses the kind. The caller must resume it, even after an error.
func (m *billingModel) beginPause(ctx context.Context, a entity.Admin) error {
	calm := m.s.watchOutages()
	if err := a.Pause(ctx, customerKind); err != nil {
		return err
	}
	if calm() {
		m.update(func() { m.paused = time.Now() })
	}
	return nil
}

func (m *billingModel) resume() {
	m.update(func() { m.paused = time.Time{} })
	m.insist("resume", func(ctx context.Context, a entity.Admin) error { return a.Resume(ctx, customerKind) })
}

var errNothingPending = errors.New("no message is pending")

// pickMessage returns a random message that waits, runs or is parked.
func (m *billingModel) pickMessage(ctx context.Context, a entity.Admin, r *rand.Rand) (id string, inv *invoice, err error) {
	rows, err := a.Pending(ctx, customerKind, 100)
	rows = slices.DeleteFunc(rows, func(row entity.Pending) bool { return row.Kind != customerKind || row.Method == "" })
	if len(rows) == 0 {
		return "", nil, cmp.Or(err, errNothingPending)
	}
	row := rows[r.IntN(len(rows))]
	m.update(func() { inv = m.invoiceOfLocked(row) })
	return row.ID, inv, nil
}

func (m *billingModel) drop(ctx context.Context, a entity.Admin, r *rand.Rand) error {
	id, inv, err := m.pickMessage(ctx, a, r)
	if err != nil {
		return err
	}
	m.update(func() { inv.optional = true })
	m.s.runs.noteDrop(id)
	calm := m.s.watchOutages()
	found, err := a.Drop(ctx, customerKind, id)
	if found && err == nil && calm() && !inv.webhook { // a webhook has a second message
		m.update(func() { inv.dropped = time.Now() })
	}
	return err
}

// dropMessages gives a new key a backlog, and drops that. A command that has failed can still take effect
// later, which would excuse any loss on a key of the load.
func (m *billingModel) dropMessages(ctx context.Context, a entity.Admin, r *rand.Rand) error {
	key := fmt.Sprint("dropped", m.s.nextID())
	backlog := m.addBacklog(key, r)
	calm := m.s.watchOutages()
	_, err := a.DropMessages(ctx, customerKind, key)
	if err == nil && calm() {
		m.noteDropped(backlog)
	}
	return err
}

// erase gives a new key a state, a document, kept replies, an alarm and a backlog, and erases it.
func (m *billingModel) erase(_ context.Context, _ entity.Admin, r *rand.Rand) error {
	key := fmt.Sprint("erased", m.s.nextID())
	renewal := &invoice{Key: key, Due: time.Now().Add(4 * time.Second), via: setRenewal, optional: true}
	m.add(&invoice{Key: key, via: payInvoice, optional: true})
	m.add(renewal)
	backlog := m.addBacklog(key, r)
	calm := m.s.watchOutages()
	m.insist("erase "+key, func(ctx context.Context, a entity.Admin) error {
		_, err := a.Erase(ctx, customerKind, key)
		return err
	})
	if calm() {
		m.noteDropped(append(backlog, renewal))
	}
	m.update(func() { m.erased = append(m.erased, key) })
	return nil
}

// checkErasures searches all rows for the addresses of the erased keys.
func (m *billingModel) checkErasures() {
	rows := m.dump()
	for _, key := range m.erased {
		address := []byte(addressOf(key))
		for _, r := range rows.Records {
			if bytes.Contains(slices.Concat(r.State, r.Meta, r.Document), address) {
				m.s.errorf("the record %s/%s has the address of the erased key %s", r.Kind, r.Key, key)
			}
		}
		for _, row := range requestRows(m.s.t, m.s.store.Memory, customerKind, key) {
			if bytes.Contains(row.Result, address) {
				m.s.errorf("a request ID has the address of the erased key %s", key)
			}
		}
		for _, row := range rows.Queue {
			if bytes.Contains(row.Body, address) {
				m.s.errorf("a message to %s has the address of the erased key %s", row.Key, key)
			}
		}
	}
}

// addBacklog sends a key optional messages, and gives them time to fail, run or wait.
func (m *billingModel) addBacklog(key string, r *rand.Rand) []*invoice {
	backlog := []*invoice{
		{via: relayInvoice, declined: true},
		{via: relayInvoice, work: time.Second},
		{via: relayInvoice},
		{},
		{Due: time.Now().Add(3 * time.Second)},
	}
	for _, inv := range backlog {
		inv.Key, inv.optional = key, true
		m.add(inv)
	}
	elapse(time.Duration(r.IntN(1000)) * time.Millisecond)
	return backlog
}

func (m *billingModel) noteDropped(invoices []*invoice) {
	m.update(func() {
		for _, inv := range invoices {
			inv.dropped = time.Now()
		}
	})
}

func (m *billingModel) retry(ctx context.Context, a entity.Admin, r *rand.Rand) error {
	id, _, err := m.pickMessage(ctx, a, r)
	if err != nil {
		return err
	}
	_, err = a.Retry(ctx, customerKind, id)
	return err
}

func (m *billingModel) retryAll(ctx context.Context, a entity.Admin, _ *rand.Rand) error {
	_, err := a.RetryAll(ctx, customerKind)
	return err
}

// rewrite runs only before the first rollback. Under the first release, it would retire the second's alarms,
// and afterwards it would hide their loss.
func (m *billingModel) rewrite(ctx context.Context, a entity.Admin, _ *rand.Rand) error {
	if m.s.rolledBack.Load() {
		return errors.New("skipped after a rollback")
	}
	_, err := a.Rewrite(ctx, customerKind, entity.RewriteOptions{})
	return err
}
