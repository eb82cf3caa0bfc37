package entity_test

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
)

func TestStoreAdminAgreesWithTheHosts(t *testing.T) {
	withPaths(t, 2, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank, s *faultyStore) {
		ctx, direct := t.Context(), entity.StoreAdmin{Store: s}

		// Two messages and an alarm are parked.
		b.failByKey()
		b.enqueueEach(1, "x", "y")
		b.remind("alarm", time.Second)
		elapse(30 * time.Second)
		rows := testenv.Must(direct.Pending(ctx, "account", 10))
		if want := testenv.Must(b.operator("n1").Pending(ctx, "account", 10)); len(rows) != 3 || !reflect.DeepEqual(rows, want) {
			t.Fatalf("the store lists\n%+v\nand the hosts\n%+v", rows, want)
		}
		if stats := testenv.Must(direct.Stats(ctx)); len(stats) != 1 || stats[0].Parked != 3 {
			t.Errorf("Stats = %+v, want one kind with 3 parked rows", stats)
		}

		testenv.Must(s.Swap(ctx, "other", "k", 0, []byte{1}))
		if testenv.Must(direct.Drop(ctx, "other", rows[0].ID)) {
			t.Error("dropped the row of another kind")
		}

		// The hosts notice a retry that has bypassed them.
		b.onDeposit.Store(nil)
		b.onAlarm.Store(nil)
		n := testenv.Must(direct.RetryAll(ctx, "account"))
		elapse(10 * time.Second)
		if left := testenv.Must(direct.Pending(ctx, "account", 10)); n != 3 || len(left) > 0 {
			t.Errorf("retried %d of 3 rows, and these remain: %+v", n, left)
		}
	})
}

func TestShortListingHasTheNewestFailure(t *testing.T) {
	withPaths(t, 2, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank, s *faultyStore) {
		b.failByKey()
		for _, key := range []string{"first", "second", "third", "fourth", "today"} {
			b.enqueueEach(1, key)
			elapse(5 * time.Second)
		}

		// Of five parked rows, a listing of two has the oldest and the newest.
		all := testenv.Must(b.operator("n1").Pending(t.Context(), "account", 10))
		want := []entity.Pending{all[0], all[4]}
		for name, list := range map[string]func(context.Context, string, int) ([]entity.Pending, error){
			"hosts": b.operator("n1").Pending, "store": entity.StoreAdmin{Store: s}.Pending,
		} {
			if got := testenv.Must(list(t.Context(), "account", 2)); !reflect.DeepEqual(got, want) {
				t.Errorf("through the %s: got\n%+v\nwant\n%+v", name, got, want)
			}
		}
	})
}

func TestStoreAdminRefusals(t *testing.T) {
	sealed := storetest.NewMemory()
	testenv.Must(sealed.Swap(t.Context(), "$store", "id", 0, []byte("sealed/ABCDEFGH")))
	for name, tt := range map[string]struct {
		store entity.Store
		kind  string
		want  error
	}{
		"no store":                {nil, "account", entity.ErrConfig},
		"the source of a copy":    {sealed, "account", entity.ErrConfig},
		"a mistyped kind":         {storetest.NewMemory(), "acount", entity.ErrNoHost},
		"the store's own records": {storetest.NewMemory(), "$store", transport.ErrBadRequest},
	} {
		if err := (entity.StoreAdmin{Store: tt.store}).Pause(t.Context(), tt.kind); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
}

// The call has read the old balance before the erasure, and commits after it.
func TestRunningCallCannotUndoADirectErasure(t *testing.T) {
	withPaths(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank, s *faultyStore) {
		direct := entity.StoreAdmin{Store: s}
		b.deposit("k", 100, 100)
		b.slowDeposits(time.Second)
		time.AfterFunc(time.Second/2, func() {
			if found, err := direct.Erase(t.Context(), "account", "k"); !found || err != nil {
				t.Errorf("Erase = %t, %v, want true", found, err)
			}
			if got, err := direct.Get(t.Context(), "account", "k"); got.State != nil || err != nil {
				t.Errorf("Get = %+v, %v, want no state", got, err)
			}
		})
		b.deposit("k", 1, 1)
	})
}

func TestStoreAdminErasesAKeyOfAStoreWithoutAQueue(t *testing.T) {
	type plainStore interface {
		entity.Store
		entity.Scanner
	}
	ctx, memory := t.Context(), storetest.NewMemory()
	direct := entity.StoreAdmin{Store: struct{ plainStore }{memory}}
	version := testenv.Must(memory.Swap(ctx, "plain", "k", 0, []byte{1}))

	// The second round finds nothing.
	for _, want := range []bool{true, false} {
		if got, err := direct.Get(ctx, "plain", "k"); (got.State != nil) != want || err != nil {
			t.Errorf("Get = %+v, %v, want a state: %t", got, err, want)
		}
		if found, err := direct.Erase(ctx, "plain", "k"); found != want || err != nil {
			t.Errorf("Erase = %t, %v, want %t", found, err, want)
		}
	}

	if _, err := memory.Swap(ctx, "plain", "k", version, []byte{2}); !errors.Is(err, entity.ErrConflict) {
		t.Errorf("the write of a stale host got %v, want ErrConflict", err)
	}
}

// The instance has taken the message, which waits behind a long call of its key.
func TestStoreAdminStopsAMessageThatAReplicaHasTaken(t *testing.T) {
	const kind = "chore"
	for name, remove := range map[string]func(context.Context, entity.StoreAdmin, entity.Pending) (any, error){
		"Drop": func(ctx context.Context, a entity.StoreAdmin, row entity.Pending) (any, error) {
			return a.Drop(ctx, kind, row.ID)
		},
		"DropMessages": func(ctx context.Context, a entity.StoreAdmin, row entity.Pending) (any, error) {
			return a.DropMessages(ctx, kind, row.Key)
		},
		"Erase": func(ctx context.Context, a entity.StoreAdmin, row entity.Pending) (any, error) {
			return a.Erase(ctx, kind, row.Key)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				s := newReplicaSchedule(t, 1, "declared")
				s.join()
				ctx, direct := t.Context(), entity.StoreAdmin{Store: s.store}
				for _, key := range []string{"removed", "kept"} {
					go doChore.Call(ctx, s.replicas()[0].Node(), key, s.newChore(key, 4*time.Second))
					elapse(100 * time.Millisecond)
					if err := doChore.Enqueue(ctx, s.store, key, s.newChore(key, 0)); err != nil {
						t.Fatal(err)
					}
				}
				elapse(time.Second)
				row := testenv.Must(direct.Pending(ctx, kind, 1))[0]
				if row.Key != "removed" || row.Attempts != 1 {
					t.Fatalf("got the row %+v, want it leased", row)
				}
				testenv.Must(remove(ctx, direct, row))
				s.awaitEmptyQueue()
				elapse(5 * time.Second)

				counts := make(map[string]int)
				s.runs.check(t, counts)
				if n := counts["first-runs"]; n != 1 {
					t.Errorf("%d messages have started, want only that to the other key", n)
				}
			})
		})
	}
}

// The commit of the running batch would write the alarm's row again.
func TestStoreAdminDropEndsTheBatchesOfAnAlarm(t *testing.T) {
	for _, network := range []string{"connected", "declared"} {
		for _, batch := range []time.Duration{0, 10 * time.Millisecond, 300 * time.Millisecond, 4 * time.Second} {
			t.Run(network+"/"+batch.String(), func(t *testing.T) {
				testenv.Bubble(t, func(t *testing.T) {
					s := newReplicaSchedule(t, 1, network)
					s.join()
					s.join()
					elapse(noticeTime)
					link := s.store.link()
					link.latency.Store(int64(3 * time.Millisecond))
					ctx, direct := t.Context(), entity.StoreAdmin{Store: link}
					for range 3 { // an alarm for another time runs again
						before := s.batches.Load()
						alarm := chore{Work: batch, Due: time.Now(), Endless: true}
						testenv.Must(planChores.Call(ctx, s.replicas()[0].Node(), "k", []chore{alarm}))
						elapse(1050 * time.Millisecond)
						row := testenv.Must(direct.Pending(ctx, doChore.Kind, 1))[0]
						found, err := direct.Drop(ctx, doChore.Kind, row.ID)
						begun := s.batches.Load()
						if !found || err != nil || begun == before {
							t.Fatalf("Drop = %t, %v after %d batches", found, err, begun-before)
						}
						elapse(15 * time.Second)
						if more := s.batches.Load() - begun; more > 0 {
							t.Fatalf("the dropped alarm began %d more batches", more)
						}
					}
				})
			})
		}
	}
}

// An instance takes any change of the pause for a recall, and an idle one notices it only with its next message.
func TestRecallDelaysNoNewMessage(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s := newReplicaSchedule(t, 1, "connected")
		s.join()
		elapse(noticeTime)
		ctx, direct := t.Context(), entity.StoreAdmin{Store: s.store}
		if err := errors.Join(direct.Pause(ctx, doChore.Kind), direct.Resume(ctx, doChore.Kind)); err != nil {
			t.Fatal(err)
		}
		elapse(time.Minute)
		for i := range 5 {
			testenv.Must(forwardChore.Call(ctx, s.replicas()[0].Node(), "sender", s.newChore("k", 0)))
			elapse(300 * time.Millisecond)
			if rows := testenv.Must(direct.Pending(ctx, doChore.Kind, 9)); len(rows) > 0 {
				t.Errorf("%d messages wait 300 ms after message %d was sent", len(rows), i)
			}
		}
		s.runs.check(t, make(map[string]int))
	})
}
