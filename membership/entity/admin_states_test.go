package entity_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// set replaces a state, as an operator does.
func (b *bank) set(key string, state any) {
	b.t.Helper()
	if err := b.admin().Set(b.within(time.Minute), "account", key, state); err != nil {
		b.t.Fatal(err)
	}
}

// An operator creates one alarm, clears a second, and deletes the key of a third. Only the first
// runs.
func TestSetAndDeleteMoveTheAlarm(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withBanks(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		delay := testenv.Size(5*time.Minute, time.Hour, time.Hour)
		due := time.Now().Add(delay)
		b.set("new", account{Balance: 1, Due: due})
		b.wantState("new", 1, dormantKey)

		b.remind("cleared", delay)
		b.set("cleared", entity.JSON(`{"Balance": 2}`))

		b.remind("deleted", delay)

		// The second deletion finds nothing.
		for _, want := range []bool{true, false} {
			if found, err := b.admin().Delete(t.Context(), "account", "deleted"); found != want || err != nil {
				t.Errorf("Delete = %t, %v, want %t", found, err, want)
			}
		}

		b.drain("n3")
		elapse(2 * delay)
		if got, want := fmt.Sprint(b.stored()), fmt.Sprint(map[string]int{"cleared": 2, "new": 1 + alarmCredit}); got != want {
			t.Errorf("the balances are %s, want %s", got, want)
		}
	})
}

func TestSetRefusesWhatTheKindCannotRead(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{MaxState: 30}, func(t *testing.T, b *bank) {
		b.deposit("key", 5, 5)
		for _, tt := range []struct {
			state any
			want  error
		}{
			{entity.JSON(`{"Balanse": 1}`), entity.ErrBadState},
			{entity.JSON(`{"Balance": "1"}`), entity.ErrBadState},
			{entity.JSON(`{`), entity.ErrBadState},
			{entity.JSON(nil), entity.ErrBadState},
			{entity.JSON("null\n"), entity.ErrBadState}, // as jq prints for a member that does not exist
			{entity.CBOR(nil), entity.ErrBadState},
			{entity.CBOR{0xff}, entity.ErrBadState},
			{account{Due: time.Now()}, entity.ErrStateTooLarge},
			{entity.JSON("[" + strings.Repeat("{},", 50) + "0]"), entity.ErrStateTooLarge}, // before it is found not to be an account
			{entity.Edit{Base: entity.CBOR{0xa0}, JSON: entity.JSON("null")}, entity.ErrBadState},
		} {
			if err := b.admin().Set(t.Context(), "account", "key", tt.state); !errors.Is(err, tt.want) {
				t.Errorf("Set(%q): got error %v, want %v", tt.state, err, tt.want)
			}
		}

		// No refusal has changed the state, or stopped the entity.
		b.wantState("key", 5, activeKey)
	})
}

// A fragile is a state that stops decoding when the test says so, as after a bad release.
type fragile struct{ N int }

var rejectedFragile atomic.Int64

func (f fragile) MarshalBinary() ([]byte, error) { return []byte{byte(f.N)}, nil }

func (f *fragile) UnmarshalBinary(b []byte) error {
	if f.N = int(b[0]); int64(f.N) == rejectedFragile.Load() {
		return errors.New("this value is no longer valid")
	}
	return nil
}

func TestUnreadableStateIsRepaired(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		add := entity.Method[int, int]{Kind: "fragile", Name: "add"}
		k := entity.Kind[fragile]{Name: "fragile", Idle: time.Second, Store: b.kind.Store, Handlers: []entity.Handler[fragile]{
			entity.Handle(add, func(_ context.Context, tx *entity.Tx[fragile], n int) (int, error) {
				tx.State.N += n
				return tx.State.N, nil
			}),
		}}
		if _, err := entity.Start(t.Context(), b.Node("n1"), k); err != nil {
			t.Fatal(err)
		}

		for key, repair := range map[string]func() error{
			"set": func() error { return b.admin().Set(t.Context(), "fragile", "set", fragile{}) },
			"delete": func() error {
				_, err := b.admin().Delete(t.Context(), "fragile", "delete")
				return err
			},
		} {
			// Save the state 7, let the key become dormant, and then make the decoder reject that
			// value.
			rejectedFragile.Store(-1)
			add.Call(t.Context(), b.Node("n1"), key, 7)
			elapse(5 * time.Second)
			rejectedFragile.Store(7)
			if _, err := add.Call(t.Context(), b.Node("n1"), key, 1); !errors.Is(err, entity.ErrBadState) {
				t.Fatalf("before the %s: got error %v, want ErrBadState", key, err)
			}

			// Either repair leaves the zero state.
			if err := repair(); err != nil {
				t.Fatal(err)
			}
			if n, err := add.Call(t.Context(), b.Node("n1"), key, 1); n != 1 || err != nil {
				t.Errorf("after the %s: got %d, %v, want 1", key, n, err)
			}
		}
	})
}

func TestSetRepairsMetadataAndEndsTheBackoffOfTheAlarm(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		due := time.Now().Add(time.Second)
		commitTo(t, b.store.Memory, entity.Commit{Key: "key", State: []byte{0xa0}, Meta: []byte{0xff}, SetAlarm: true, Alarm: due})
		elapse(30 * time.Minute)
		b.wantPending(1)
		b.set("key", account{Due: due})
		elapse(5 * time.Second)
		b.wantBalance("key", alarmCredit)
	})
}

// Each update is in the state before or after the Set, and none fails, although the key is never idle.
func TestSetIsOrderedWithLiveCalls(t *testing.T) {
	withVariants(t, allVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		const base, callers, calls = 1000, 4, 50
		var after atomic.Int64
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				for range calls {
					n, err := f.call("n2", "key", "sleep", 10)
					if err != nil {
						t.Error(err)
					}
					if n > base {
						after.Add(1)
					}
				}
			})
		}
		elapse(500 * time.Millisecond)
		a := entity.Admin{Kernel: f.Node("n2").Kernel(), Node: "n1"}
		if err := a.Set(t.Context(), "tally", "key", tally{N: base}); err != nil {
			t.Error(err)
		}
		all.Wait()
		if after.Load() < callers*calls/2 {
			t.Errorf("only %d calls followed the Set, so it waited behind later ones", after.Load())
		}
		f.want("n1", "key", "read", base+int(after.Load()))
	})
}

func TestSetEndsAHungHandler(t *testing.T) {
	withVariants(t, allVariants, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.callWithin(time.Second, "n1", "key", "hang", 0)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := (entity.Admin{Kernel: f.Node("n1").Kernel(), Node: "n1"}).Set(ctx, "tally", "key", tally{N: 5}); err != nil {
			t.Fatal(err)
		}
		f.want("n1", "key", "inc", 6)
	})
}

func TestImportOverwritesOnlyOnRequest(t *testing.T) {
	withBanks(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("live", 5, 5)
		items := []entity.Item[any]{
			{Key: "live", State: account{Balance: 1}},
			{Key: "twice", State: account{Balance: 1}},
			{Key: "twice", State: account{Balance: 2}},
			{Key: "", State: account{}},
			{Key: "bad", State: "text"},
		}

		// want imports the items, and checks each outcome. Nil stands for an item that is neither
		// written nor refused.
		want := func(o entity.ImportOptions, outcomes ...error) {
			t.Helper()
			results, err := b.admin().Import(t.Context(), "account", items, o)
			if err != nil || len(results) != len(items) {
				t.Fatalf("Import = %v, %v", results, err)
			}
			for i, r := range results {
				if r.Written != (outcomes[i] == errWritten) || !r.Written && !errors.Is(r.Err, outcomes[i]) {
					t.Errorf("item %d with %+v: got %+v, want %v", i, o, r, outcomes[i])
				}
			}
		}

		// The second import skips the item that the first has written. Neither disturbs the live
		// key.
		want(entity.ImportOptions{}, entity.ErrExists, errWritten, entity.ErrExists, entity.ErrKey, entity.ErrBadState)
		want(entity.ImportOptions{}, entity.ErrExists, nil, entity.ErrExists, entity.ErrKey, entity.ErrBadState)
		b.wantState("live", 5, activeKey)

		// With Overwrite, the last item of a key wins.
		want(entity.ImportOptions{Overwrite: true}, errWritten, errWritten, errWritten, entity.ErrKey, entity.ErrBadState)
		if got, want := fmt.Sprint(b.stored()), "map[live:1 twice:2]"; got != want {
			t.Errorf("the balances are %s, want %s", got, want)
		}
	})
}

// errWritten stands for the result of an item that was written.
var errWritten = errors.New("written")

func TestImportFollowsMovingKeys(t *testing.T) {
	withBanks(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		if b.store != nil {
			b.store.delay = 10 * time.Millisecond
		}
		var items []entity.Item[any]
		for i := range 1500 {
			items = append(items, entity.Item[any]{Key: strconv.Itoa(i), State: account{Balance: i}})
		}

		// The keys of n3 move during the import.
		var drain sync.WaitGroup
		drain.Go(func() { b.hosts["n3"].Drain(t.Context()) })
		results, err := b.admin().Import(t.Context(), "account", items, entity.ImportOptions{})
		drain.Wait()
		elapse(time.Second)

		// Key i must have the balance i.
		stored := b.stored()
		if err != nil || len(stored) != len(items) {
			t.Fatalf("imported %d of %d states: %v", len(stored), len(items), err)
		}
		for i, r := range results {
			if r.Err != nil || stored[items[i].Key] != i {
				t.Fatalf("key %d has the result %+v, and the balance %d", i, r, stored[items[i].Key])
			}
		}
	})
}

// JSON has neither integer keys nor byte strings, so only the kind's Go types can show what is
// meant.
func TestJSONIsConvertedByTheKindsTypes(t *testing.T) {
	type blob struct{ Parts map[int][]byte }
	type oldBlob struct{ Whole []byte }
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		put := entity.Method[blob, int]{Kind: "blob", Name: "put"}
		k := entity.Kind[blob]{
			Name: "blob",
			Handlers: []entity.Handler[blob]{
				entity.Handle(put, func(_ context.Context, _ *entity.Tx[blob], req blob) (int, error) { return int(req.Parts[7][0]), nil }),
			},
			Init: func(_ context.Context, e *entity.Entity[blob]) error {
				entity.Read(e, "event", func(_ context.Context, s *blob, req blob) (int, error) {
					return int(req.Parts[7][0] + s.Parts[0][0]), nil
				})
				return nil
			},
			Upgrade: func(_ string, decode func(any) error) (blob, error) {
				var old oldBlob
				err := decode(&old)
				return blob{map[int][]byte{0: old.Whole}}, err
			},
		}
		if _, err := entity.Start(t.Context(), b.Node("n1"), k); err != nil {
			t.Fatal(err)
		}

		// This state has the old shape. Upgrade turns its one byte, 2, into Parts[0].
		if err := b.admin().Set(t.Context(), "blob", "key", entity.JSON(`{"Whole": "Ag=="}`)); err != nil {
			t.Fatal(err)
		}

		// The request holds the byte 1. The event adds that of the state, and the method returns it
		// as it is.
		// The event comes first, while no entity has registered it.
		for i, name := range []string{"event", "put"} {
			reply, err := b.admin().Call(t.Context(), "blob", "key", name, entity.JSON(`{"Parts": {"7": "AQ=="}}`))
			if want := []byte{3, 1}[i : i+1]; !bytes.Equal(reply, want) || err != nil {
				t.Errorf("%s = %x, %v, want %x", name, reply, err, want)
			}
		}
	})
}

func TestGatewayOfAnEarlierReleaseIsNamed(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		// A gateway without any handler stands for that of a release which lacks the command.
		node := clustertest.New(t, 1).Node("n1")
		server, err := genserver.Start(node.Kernel(), "$entities:admin", func(context.Context, *genserver.Server) error { return nil })
		if err != nil {
			t.Fatal(err)
		}
		defer server.Stop(t.Context())

		a := entity.Admin{Kernel: node.Kernel(), Node: "n1"}
		err = a.Set(t.Context(), "account", "key", account{})
		if !errors.Is(err, entity.ErrOldHost) || errors.Is(err, transport.ErrNoHandler) || !strings.Contains(err.Error(), "host n1") {
			t.Errorf("got error %v, want ErrOldHost with the host", err)
		}
	})
}
