package entity_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// This file holds the exports and imports of the schedules' operator.

// export checks that a backup has every invoice that was submitted before it began. It calls during after
// the first value.
func (m *billingModel) export(ctx context.Context, a entity.Admin, during func()) (items []entity.Item[any], _ error) {
	missing := make(map[int]bool)
	m.update(func() {
		for number, inv := range m.invoices {
			if inv.submitted && !inv.optional {
				missing[number] = true
			}
		}
	})
	for x, err := range a.Export(ctx, []string{customerKind}, entity.ExportOptions{}) {
		if err != nil {
			return nil, err
		}
		if len(items) == 0 {
			during()
		}
		items = append(items, entity.Item[any]{Key: x.Key, State: x})
		numbers, err := exportedInvoices(x)
		if err != nil {
			m.s.errorf("the export of key %s: %v", x.Key, err)
		}
		for _, number := range numbers {
			delete(missing, number)
		}
	}
	if len(missing) > 0 {
		m.s.errorf("a complete export lacks the invoices %v", missing)
	}
	return items, nil
}

// exportedInvoices returns the invoices that x has paid, or will pay after an import.
func exportedInvoices(x entity.Exported) ([]int, error) {
	if x.Message != nil {
		var b bill
		err := decodeMessage(x, &b)
		return []int{b.Invoice}, err
	}
	if x.State == nil {
		return nil, nil
	}
	var c customerV2
	err := wire.Unmarshal(x.State.(entity.CBOR), &c)
	numbers := c.Billing.Paid
	for _, b := range []bill{c.Billing.Renewal, c.LateFee} {
		if !b.Due.IsZero() {
			numbers = append(numbers, b.Invoice)
		}
	}
	return numbers, err
}

// exportTwice runs an export within a slow one.
func (m *billingModel) exportTwice(ctx context.Context, a entity.Admin, r *rand.Rand) error {
	var innerErr error
	_, err := m.export(ctx, a, func() {
		_, innerErr = m.export(ctx, m.admin(r.Int()), func() {})
		elapse(time.Duration(r.IntN(2000)) * time.Millisecond)
	})
	return errors.Join(err, innerErr)
}

// pauseDuringExport checks that the end of an export does not end a pause.
func (m *billingModel) pauseDuringExport(ctx context.Context, a entity.Admin, _ *rand.Rand) error {
	defer m.resume()
	var pauseErr error
	_, err := m.export(ctx, a, func() { pauseErr = m.beginPause(ctx, a) })
	elapse(time.Second)
	return errors.Join(err, pauseErr)
}

// killExport aborts the process of an export after its first value. No operator resumes the kind for it.
func (m *billingModel) killExport(ctx context.Context, a entity.Admin, _ *rand.Rand) error {
	process, err := membership.Start(ctx, membership.Config{
		ID: "exporter", Client: true, Join: []string{a.Node + ":7022"}, Cookie: m.s.cookie,
		Network: m.s.cluster.Network().Host("exporter"), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	defer process.Close()
	if err := process.WaitConverged(ctx); err != nil {
		return err
	}

	killed := false
	_, err = m.export(ctx, entity.Admin{Kernel: process.Kernel(), Node: a.Node}, func() {
		process.Kernel().Abort()
		killed = true
	})
	if killed {
		return nil
	}
	return err
}

// reimport imports an export into its own store, or only its beginning. That must repeat no invoice.
func (m *billingModel) reimport(ctx context.Context, a entity.Admin, r *rand.Rand) error {
	items, err := m.export(ctx, a, func() {})
	if err != nil {
		return err
	}
	defer m.resume()
	if err := m.beginPause(ctx, a); err != nil {
		return err
	}
	_, err = a.Import(ctx, customerKind, items[:r.IntN(len(items)+1)], entity.ImportOptions{})
	return err
}
