package entity_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const erasedMarker = "ada@example.com"

var (
	setAddress = entity.Method[string, string]{Kind: "plan", Name: "set"}
	mailTo     = entity.Method[string, int]{Kind: "plan", Name: "mail"}
	slowSet    = entity.Method[string, int]{Kind: "plan", Name: "slow"}
)

// addresses returns a kind that puts its state in its replies, its messages and its errors.
func addresses() entity.Kind[string] {
	return entity.Kind[string]{MaxAttempts: 1, Handlers: []entity.Handler[string]{
		entity.Handle(setAddress, func(_ context.Context, tx *entity.Tx[string], address string) (string, error) {
			*tx.State = address
			mailTo.Send(tx, tx.Key(), address)
			return address, nil
		}),
		entity.Handle(mailTo, func(_ context.Context, _ *entity.Tx[string], address string) (int, error) {
			return 0, errors.New(address)
		}),
		entity.Handle(slowSet, func(_ context.Context, tx *entity.Tx[string], address string) (int, error) {
			elapse(20 * time.Second)
			*tx.State = address
			return 0, nil
		}),
		entity.Alarm(func(*string) time.Time { return time.Unix(1, 0) }, func(_ context.Context, tx *entity.Tx[string]) error {
			return errors.New(*tx.State)
		}),
	}}
}

func TestEraseLeavesNothingInTheStore(t *testing.T) {
	// A direct erasure bypasses the hosts, which keep the key's state, and are running one of its messages.
	for _, tt := range []struct{ adapted, direct bool }{{}, {adapted: true}, {direct: true}, {adapted: true, direct: true}} {
		withDeployment(t, storeMode, func(t *testing.T, d *deployment) {
			ctx, db := t.Context(), d.store.(*storetest.Memory)
			if tt.adapted {
				d.store = struct{ *storetest.Memory }{db}
			}
			erase := func() (bool, error) {
				if tt.direct {
					return entity.StoreAdmin{Store: d.store}.Erase(ctx, "plan", "k")
				}
				return d.Erase(ctx, "plan", "k")
			}

			// Spread the address to the state, a document, a kept reply, a delayed message and a
			// running one.
			k := addresses()
			k.Document = func(address *string) any { return *address }
			deploy(d, k)
			for key, address := range map[string]string{"k": erasedMarker, "other": "kept@example.com"} {
				_, err := setAddress.CallWithID(ctx, d.nodes[0], key, "id", address)
				d.must(err)
			}
			elapse(10 * time.Second)
			deploy(d, addresses()) // a release without the document
			d.must(slowSet.EnqueueAt(ctx, db, "k", erasedMarker, time.Now().Add(time.Hour)))
			d.must(slowSet.Enqueue(ctx, db, "k", erasedMarker))
			elapse(time.Second)

			// Search the whole store after the erasure. The second round shows that nothing has
			// come back.
			for _, want := range []bool{true, false} {
				if found, err := erase(); found != want || err != nil {
					t.Errorf("%+v: Erase = %t, %v, want %t", tt, found, err, want)
				}
				records, _, _ := db.ReadRecords(ctx, "")
				queue, _, _ := db.ReadQueue(ctx, "")
				var all []byte
				for _, r := range records {
					all = slices.Concat(all, r.State, r.Meta, r.Document)
				}
				for _, m := range queue {
					all = append(all, m.Body...)
				}
				if bytes.Contains(all, []byte(erasedMarker)) {
					t.Errorf("the store still has the address: %q", all)
				}
				elapse(30 * time.Second)
			}

			// The other key keeps its rows. The request ID is still known, but its reply is gone.
			if rows, err := d.Pending(ctx, "plan", 10); err != nil || len(rows) != 2 || rows[0].Error != "kept@example.com" {
				t.Errorf("got the rows %+v, %v, want the two of the other key", rows, err)
			}
			if _, err := setAddress.CallWithID(ctx, d.nodes[0], "k", "id", erasedMarker); !errors.Is(err, genserver.ErrBadReply) {
				t.Errorf("a repeated request got the error %v, want ErrBadReply", err)
			}
		})
	}
}

func TestDeleteErasesTheRepliesOfRequests(t *testing.T) {
	withDeployment(t, storeMode, func(t *testing.T, d *deployment) {
		ctx := t.Context()
		deploy(d, addresses())
		_, err := setAddress.CallWithID(ctx, d.nodes[0], "k", "id", erasedMarker)
		d.must(err)
		_, err = d.Delete(ctx, "plan", "k")
		d.must(err)
		elapse(125 * time.Second)
		if r, err := d.store.(entity.TxStore).Fetch(ctx, "plan", "k"); err != nil || bytes.Contains(r.Meta, []byte(erasedMarker)) {
			t.Errorf("got the metadata %q, %v", r.Meta, err)
		}
	})
}

func TestEraseDropsTheMessagesInOtherKindsMemory(t *testing.T) {
	withDeployment(t, memoryMode, func(t *testing.T, d *deployment) {
		ctx := t.Context()
		deploy(d, addresses())
		d.must(d.Pause(ctx, "plan"))

		// During the pause, these messages wait in the memory of the sender's host.
		send := entity.Method[string, int]{Kind: "sender", Name: "send"}
		_, err := entity.Start(ctx, d.nodes[1], entity.Kind[int]{Name: "sender", Handlers: []entity.Handler[int]{
			entity.Handle(send, func(_ context.Context, tx *entity.Tx[int], address string) (int, error) {
				setAddress.Send(tx, "k", address)
				setAddress.Send(tx, "other", address)
				return 0, nil
			}),
		}})
		d.must(err)
		_, err = send.Call(ctx, d.nodes[1], "k", erasedMarker)
		d.must(err)

		_, err = d.Erase(ctx, "plan", "k")
		d.must(err)
		d.must(d.Resume(ctx, "plan"))
		elapse(time.Minute)

		// Only the message to the other key has arrived.
		for key, want := range map[string]bool{"k": false, "other": true} {
			if s, err := d.Get(ctx, "plan", key); err != nil || (len(s.State) > 0) != want {
				t.Errorf("key %s has the state %q, %v; want a state: %t", key, s.State, err, want)
			}
		}
	})
}

// A pinned key has an alarm without a state, so its row outlasts the erasure.
func TestEraseClearsReceiptsAndTheErrorOfAPinnedAlarm(t *testing.T) {
	withDeployment(t, storeMode, func(t *testing.T, d *deployment) {
		ctx := t.Context()
		k := addresses()
		k.Pinned = []string{"k"}
		deploy(d, k)
		d.must(d.Set(ctx, "plan", "k", erasedMarker))
		_, err := setAddress.Call(ctx, d.nodes[0], "k", erasedMarker)
		d.must(err)
		elapse(10 * time.Second)
		d.must(d.Pause(ctx, "plan"))
		_, err = d.Erase(ctx, "plan", "k")
		d.must(err)
		// Admin.Pending would hide an outdated error that the row still has.
		if rows, err := store.TableOf(d.store).List(ctx, "plan", 10); err != nil || len(rows) != 1 || rows[0].Error != "" {
			t.Errorf("got the rows %+v, %v, want an alarm without an error", rows, err)
		}
		if r, err := d.store.(entity.TxStore).Fetch(ctx, "plan", "k"); err != nil || bytes.Contains(r.Meta, []byte(erasedMarker)) {
			t.Errorf("got the metadata %q, %v", r.Meta, err)
		}
	})
}

// The killed handler returns at once, and its answer races with that of the kill.
func TestRemovedMessageDoesNotStartAgain(t *testing.T) {
	const keys = 200
	var runs atomic.Int64
	withBank(t, 1, storeMode, slowAccounts(&runs), func(t *testing.T, b *bank) {
		for i := range keys {
			key := "k" + strconv.Itoa(i)
			b.succeed(slowDeposit.Enqueue(t.Context(), b.store, key, 30*time.Second))
			elapse(time.Second)
			var err error
			if i%2 == 0 {
				_, err = b.operator("n1").Erase(t.Context(), "account", key)
			} else {
				_, err = b.operator("n1").DropMessages(t.Context(), "account", key)
			}
			b.succeed(err)
		}
		elapse(time.Minute)
		if got := runs.Load(); got != keys {
			t.Errorf("%d messages started %d times", keys, got)
		}
	})
}
