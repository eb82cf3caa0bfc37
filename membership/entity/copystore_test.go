package entity_test

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// beforeBulkWrites returns m with a hook that calls f before each bulk write, and fails with its error.
func beforeBulkWrites(m *storetest.Memory, f func(entity.Rows) error) *faultyStore {
	s := &faultyStore{Memory: m}
	return s.before(opWriteRows, func(_ context.Context, op storeOp) error { return f(op.rows) })
}

// filledStore returns a store with n accounts, each with an alarm in an hour.
func filledStore(t *testing.T, n int) *storetest.Memory {
	s := storetest.NewMemory()
	for i := range n {
		commitTo(t, s, entity.Commit{Key: strconv.Itoa(i), State: []byte{0xa0}, SetAlarm: true, Alarm: time.Now().Add(time.Hour)})
	}
	return s
}

// commitTo applies c to the current version of an account.
func commitTo(t *testing.T, s entity.TxStore, c entity.Commit) {
	t.Helper()
	r, err := s.Fetch(t.Context(), "account", c.Key)
	if err == nil {
		c.Kind, c.Old = "account", r.Version
		_, err = s.Commit(t.Context(), c)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestCopiedServiceContinues(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// Stop a service that has two states, a deleted key, a future alarm and an undelivered
		// message.
		refuse := func(*accountTx) error { return errOverdrawn }
		b.deposit("payer", 10, 10)
		b.remind("sleeper", time.Hour)
		b.deposit("deleted", 1, 1)
		b.run("deleted", func(_ context.Context, tx *accountTx) ([]byte, error) { tx.Delete(); return nil, nil })
		b.onDeposit.Store(&refuse)
		if _, err := pay.Call(t.Context(), b.Node("n1"), "payer", payment{"payee", 3}); err != nil {
			t.Fatal(err)
		}
		elapse(10 * time.Second)
		b.drain("n1")
		b.hosts["n1"].Close()
		b.onDeposit.Store(nil)

		from, to := b.store.Memory, storetest.NewMemory()
		for range 2 { // the second call finds the copy finished
			got, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: to})
			if want := (entity.CopyStats{States: 2, Deleted: 1, Messages: 1, Alarms: 1}); got != want || err != nil {
				t.Fatalf("CopyStore = %v, %v, want %v", got, err, want)
			}
		}
		oldID, _, _ := from.Load(t.Context(), "$store", "id")
		if id, _, _ := to.Load(t.Context(), "$store", "id"); len(id) == 0 || string(id) == string(oldID) {
			t.Errorf("the copy has the ID %q, want another than %q", id, oldID)
		}

		// On the copy, the message and the alarm commit once, and the deleted key's versions
		// continue.
		b.kind.Store = to
		b.start(b.Node("n1"))
		elapse(2 * time.Hour)
		b.wantBalance("payee", 3)
		b.wantBalance("sleeper", alarmCredit)
		b.deposit("deleted", 1, 1)
		_, before, _ := from.Load(t.Context(), "account", "deleted")
		if _, after, _ := to.Load(t.Context(), "account", "deleted"); after != before+1 {
			t.Errorf("a deleted key went from version %d to %d, want the next", before, after)
		}

		// Another copy would deliver the message again.
		if _, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: to}); !errors.Is(err, entity.ErrConfig) {
			t.Errorf("a copy over a store in use: got error %v, want ErrConfig", err)
		}
		b.wantBalance("payee", 3)
	})
}

func TestInterruptedCopyIsRefusedAndRepeatable(t *testing.T) {
	withBank(t, 0, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// The accounts take two pages, and so do their alarms. The last of the four writes fails.
		from, to, writes := filledStore(t, 2500), storetest.NewMemory(), 0
		failing := beforeBulkWrites(to, func(entity.Rows) error {
			if writes++; writes == 4 {
				return io.ErrUnexpectedEOF
			}
			return nil
		})
		if _, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: failing}); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("got error %v, want that of the store", err)
		}

		node := b.Add("n1")
		withHandlers := b.kind
		withHandlers.Store = to
		plain := entity.Kind[account]{Name: "plain", Store: to, Init: func(context.Context, *entity.Entity[account]) error { return nil }}
		for _, k := range []entity.Kind[account]{withHandlers, plain} {
			if _, err := entity.Start(t.Context(), node, k); !errors.Is(err, entity.ErrConfig) || !strings.Contains(err.Error(), "CopyStore") {
				t.Errorf("Start of %s on half a copy: got error %v, want ErrConfig with the remedy", k.Name, err)
			}
		}
		if _, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: to, To: storetest.NewMemory()}); !errors.Is(err, entity.ErrConfig) {
			t.Errorf("a copy of half a copy: got error %v, want ErrConfig", err)
		}

		// The service has run on the source meanwhile, so rows of the first attempt are stale.
		// Each commit writes an empty CBOR map, and SetAlarm without a time deletes the alarm.
		for i := range 2500 {
			commitTo(t, from, entity.Commit{Key: strconv.Itoa(i), State: []byte{0xa0}, SetAlarm: true})
		}
		got, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: from, To: to})
		if want := (entity.CopyStats{States: 2500}); got != want || err != nil {
			t.Errorf("CopyStore = %v, %v, want %v", got, err, want)
		}
	})
}

func TestCopyStoreNamesMistakes(t *testing.T) { testenv.Bubble(t, testCopyStoreNamesMistakes) }

func testCopyStoreNamesMistakes(t *testing.T) {
	running, identified, sealed := filledStore(t, 1), filledStore(t, 1), filledStore(t, 1)
	sealed.Swap(t.Context(), "$store", "id", 0, []byte("sealed/ABCDEFGH"))
	identified.Swap(t.Context(), "$store", "id", 0, []byte("ABCDEFGH"))
	hostWrites := beforeBulkWrites(storetest.NewMemory(), func(entity.Rows) error {
		commitTo(t, running, entity.Commit{Key: "0", State: []byte{0xa0}})
		return nil
	})
	damagesRows := beforeBulkWrites(storetest.NewMemory(), func(rows entity.Rows) error {
		for i := range rows.Queue {
			rows.Queue[i].Attempts++
		}
		return nil
	})
	for want, c := range map[string]entity.CopyConfig{
		"must each be a BulkStore":     {From: filledStore(t, 1)},
		"the source is empty":          {From: storetest.NewMemory(), To: filledStore(t, 1)},
		"the destination is not empty": {From: filledStore(t, 1), To: filledStore(t, 2)},
		"is the source itself":         {From: identified, To: identified},
		"the destination is sealed":    {From: filledStore(t, 1), To: sealed},
		"the source has changed":       {From: running, To: hostWrites},
		"the destination has changed":  {From: filledStore(t, 1), To: damagesRows},
	} {
		if _, err := entity.CopyStore(t.Context(), c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
	if id, _, _ := running.Load(t.Context(), "$store", "id"); strings.HasPrefix(string(id), "sealed/") {
		t.Errorf("a failed copy has left its source with the ID %q", id)
	}
}
