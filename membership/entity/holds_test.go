package entity_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
	"github.com/clusterluck/clusterluck/transport"
)

// These tests check that no write of another host wastes the run of a message or an alarm.

// withSeparated runs test on the hosts n1 to n3, which share only their store. A statement takes 2 ms.
func withSeparated(t *testing.T, k entity.Kind[account], test func(*testing.T, *bank)) {
	withPaths(t, 1, k, func(t *testing.T, b *bank, s *faultyStore) {
		b.kind.Store = s
		b.hosts["n1"].Close() // a host learns at its start that it is an instance
		b.Add("n2")
		b.Add("n3")
		var replicas []membership.Replica
		for _, node := range b.Nodes() {
			replicas = append(replicas, membership.Replica{ID: node.ID(), Addr: node.Addr(), Kinds: []string{"account"}, Unreachable: true})
		}
		for _, node := range b.Nodes() {
			sibling.Of(node).ReportRegistry(replicas, nil)
			synctest.Wait()
			b.start(node)
		}
		s.latency.Store(int64(2 * time.Millisecond))
		elapse(time.Second)
		test(t, b)
	})
}

// update adds 1 to the balance of a key through a node. It does not call the hook of deposits.
func (b *bank) update(ctx context.Context, node *membership.Cluster, key string) error {
	b.scripts.Store(script("update"), func(_ context.Context, tx *accountTx) ([]byte, error) {
		tx.State.Balance++
		return nil, nil
	})
	_, err := runScript.Call(ctx, node, key, "update")
	return err
}

// updateThroughAll makes n updates of a key at the given interval, through each node in turn.
func (b *bank) updateThroughAll(key string, n int, interval time.Duration) {
	nodes := b.Nodes()
	var calls sync.WaitGroup
	for i := range n {
		ctx := b.within(10 * time.Second)
		calls.Go(func() {
			if err := b.update(ctx, nodes[i%len(nodes)], key); err != nil {
				b.t.Errorf("update %d: %v", i, err)
			}
		})
		elapse(interval)
	}
	calls.Wait()
}

func TestMoveRepeatsNoMessageOfABusyKey(t *testing.T) {
	const keys, each = 8, 4
	withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, s *faultyStore) {
		var j journal
		b.onDeposit.Store(j.hook(3*time.Second, nil))
		b.enqueueEach(each, b.keysOwnedBy("n2", "k", keys)...)
		elapse(time.Second)
		b.drain("n2")
		elapse(time.Second)
		b.restart("n2", s) // the keys move back
		elapse(20 * time.Second)
		b.queuedRows(0)
		j.wantFirstAttempts(t, keys*each)
	})
}

// The previous owner learns of a move later than the new one, and starts a job meanwhile.
func TestNewOwnerWaitsForThePreviousOneToLearnOfAMove(t *testing.T) {
	withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
		key := b.keyOf("n2")
		b.drain("n2")
		b.deposit(key, 1, 1)
		elapse(5 * time.Second)
		var j journal
		b.onDeposit.Store(j.hook(3*time.Second, nil))

		b.Network().Hold("n1", "n2")
		b.succeed(b.hosts["n2"].Resume(t.Context()))
		elapse(50 * time.Millisecond)
		b.succeed(deposit.Enqueue(t.Context(), b.store, key, 1))
		b.hosts["n1"].Wake(key)
		j.await(t, 1, 90*time.Millisecond)
		b.Network().Heal("n1", "n2")

		b.enqueueEach(1, key)
		elapse(15 * time.Second)
		j.wantFirstAttempts(t, 2)
		b.wantBalance(key, 3)
	})
}

// Each move postpones the look of n1, so the key leaves and returns between two looks. Only the first
// move has reached n2 when that starts a job.
func TestKeyThatReturnsBetweenTwoLooksIsHeld(t *testing.T) {
	withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
		n1 := b.Node("n1")
		reweigh := func(weight int) { b.succeed(n1.Update(t.Context(), membership.Node{ID: "n1", Weight: weight})) }
		keys := b.keysOwnedBy("n2", "k", 20)
		reweigh(10)
		key := keys[slices.IndexFunc(keys, func(key string) bool { return n1.Owner(key) == "n1" })]
		elapse(5 * time.Second)
		var j journal
		b.onDeposit.Store(j.hook(3*time.Second, nil))

		reweigh(1)
		for b.Node("n2").Owner(key) != "n2" {
			elapse(time.Millisecond)
		}
		b.Network().Hold("n1", "n2")
		reweigh(10)
		elapse(200 * time.Millisecond)
		reweigh(11)

		elapse(60 * time.Millisecond) // n2 has looked
		b.succeed(deposit.Enqueue(t.Context(), b.store, key, 1))
		b.hosts["n2"].Wake(key)
		j.await(t, 1, 90*time.Millisecond)
		b.Network().Heal("n1", "n2")

		b.enqueueEach(1, key)
		elapse(15 * time.Second)
		j.wantFirstAttempts(t, 2)
		b.wantBalance(key, 2)
	})
}

// A message that comes straight from its sender runs without a lease at first.
func TestUnleasedMessageHoldsItsKeyThroughAMove(t *testing.T) {
	t.Run("undisturbed", func(t *testing.T) { testUnleasedHold(t, func(*bank) {}) })
	t.Run("an operator retries it", func(t *testing.T) {
		testUnleasedHold(t, func(b *bank) { b.retryOnlyRow(b.admin().Retry) })
	})
	for _, ahead := range []time.Duration{-3 * time.Second, time.Second} {
		t.Run(fmt.Sprintf("the store is %v ahead of the operator", ahead), func(t *testing.T) {
			testUnleasedHold(t, func(b *bank) {
				b.retryOnlyRow(entity.StoreAdmin{Store: newOperatorsView(b.store.Memory, ahead)}.Retry)
			})
		})
	}
}

func (b *bank) retryOnlyRow(retry func(ctx context.Context, kind, id string) (bool, error)) {
	b.t.Helper()
	rows := testenv.Must(b.admin().Pending(b.t.Context(), "account", 10))
	if len(rows) != 1 {
		b.t.Fatalf("got the rows %+v, want one", rows)
	}
	if found, err := retry(b.t.Context(), "account", rows[0].ID); !found || err != nil {
		b.t.Fatalf("Retry = %t, %v, want true", found, err)
	}
}

func testUnleasedHold(t *testing.T, meanwhile func(*bank)) {
	withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
		key := b.keyOf("n2")
		var j journal
		b.onDeposit.Store(j.hook(3*time.Second, nil))
		b.scripts.Store(script("send"), func(_ context.Context, tx *accountTx) ([]byte, error) {
			deposit.Send(tx, key, 1)
			return nil, nil
		})
		testenv.Must(runScript.Call(t.Context(), b.Node("n1"), "sender", "send"))
		j.await(t, 1, 200*time.Millisecond)

		go b.hosts["n2"].Drain(t.Context())
		elapse(500 * time.Millisecond) // the new owner has read the leases
		if n := b.leasedRows(); n != 0 {
			t.Fatalf("got %d leases, want none yet", n)
		}
		meanwhile(b)
		b.enqueueEach(1, key)
		elapse(15 * time.Second)
		j.wantFirstAttempts(t, 2)
		b.wantBalance(key, 2)
	})
}

// A relay has no store, so its message has no row, and reaches the entity without the owner's scheduler.
var (
	relayDeposit = entity.Method[string, struct{}]{Kind: "relay", Name: "deposit"}
	relayKind    = entity.Kind[int]{Name: "relay", Handlers: []entity.Handler[int]{
		entity.Handle(relayDeposit, func(_ context.Context, tx *entity.Tx[int], to string) (struct{}, error) {
			deposit.Send(tx, to, 1)
			return struct{}{}, nil
		}),
	}}
)

func TestMessageFromMemoryWaitsForThePreviousOwner(t *testing.T) {
	for name, tt := range map[string]struct {
		stored      bool          // the previous owner's message
		work, delay time.Duration // of each handler, and from the move to the second message
	}{
		"before the first look":         {true, 3 * time.Second, 10 * time.Millisecond},
		"during a hold":                 {true, 3 * time.Second, time.Second},
		"behind another from memory":    {false, 100 * time.Millisecond, 10 * time.Millisecond},
		"behind a long one from memory": {false, 3 * time.Second, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
				ctx, node, key := t.Context(), b.Node("n1"), b.keyOf("n2")
				testenv.Must(entity.Start(ctx, node, relayKind))
				elapse(time.Second)
				var j journal
				b.onDeposit.Store(j.hook(tt.work, nil))
				if tt.stored {
					b.enqueueEach(1, key)
				} else {
					testenv.Must(relayDeposit.Call(ctx, node, "r", key))
				}
				j.await(t, 1, 2*time.Second)
				go b.hosts["n2"].Drain(ctx)
				elapse(tt.delay)
				b.wantBalance(key, 0) // the new owner now has a state that is about to be replaced
				testenv.Must(relayDeposit.Call(ctx, node, "r", key))
				elapse(2*tt.work + time.Second)
				j.wantFirstAttempts(t, 2)
				b.wantBalance(key, 2)
			})
		})
	}
}

func TestMessageFromMemoryRepeatsNoJobOfASeparatedReplica(t *testing.T) {
	const backlog, work = 20, 2 * time.Second
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		ctx, nodes := t.Context(), b.Nodes()
		for _, node := range nodes {
			testenv.Must(entity.Start(ctx, node, relayKind))
		}
		b.deposit("k", 1, 1)
		var stored journal
		runStored := *stored.hook(work, nil)
		b.onDeposit.Store(new(func(tx *accountTx) error {
			if tx.FromMemory() { // like a call, it can lose to a job that starts meanwhile
				return spend(ctx, work)
			}
			return runStored(tx)
		}))
		b.enqueueEach(backlog, "k")
		for _, node := range nodes {
			elapse(5 * work)
			testenv.Must(relayDeposit.Call(ctx, node, "r", "k"))
		}
		elapse(backlog * work)
		stored.wantFirstAttempts(t, backlog)
		b.wantBalance("k", 1+backlog+3)
	})
}

// The leases end after more rows are due than any single read returns.
func TestUpcomingRowsHideNoHold(t *testing.T) {
	const upcoming = 12_000
	withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
		var j journal
		b.onDeposit.Store(j.hook(2*time.Second, nil))
		b.enqueueEach(2, b.keyOf("n2"))
		j.await(t, 1, 2*time.Second)
		for i := range upcoming {
			due := time.Now().Add(8*time.Second + time.Duration(i)*100*time.Microsecond)
			b.succeed(deposit.EnqueueAt(t.Context(), b.store, "later"+strconv.Itoa(i), 1, due))
		}
		b.drain("n2")
		elapse(3 * time.Second)
		if runs := j.all(); len(runs) != 2 || runs[1].at.Sub(runs[0].at) < 2*time.Second {
			t.Errorf("got the runs %v, want two, one after the other", runs)
		}
	})
}

func TestSeparatedReplicasRunEachRowOnce(t *testing.T) {
	const jobs, updates = 10, 150
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(2*time.Second, nil))
		b.onAlarm.Store(j.hook(2*time.Second, nil))
		b.remind("k", 5*time.Second)
		b.enqueueEach(jobs, "k")
		b.updateThroughAll("k", updates, 200*time.Millisecond)
		elapse(15 * time.Second)
		b.queuedRows(0)
		j.wantFirstAttempts(t, jobs+1)
		b.wantBalance("k", jobs+updates+alarmCredit)
	})
}

// Each instance keeps the key active, with a state that the others replace.
func TestSeparatedReplicaRunsNoMessageOnAStaleState(t *testing.T) {
	const jobs = 9
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		for range jobs {
			b.updateThroughAll("k", 3, 100*time.Millisecond)
			b.enqueueEach(1, "k")
			elapse(3 * time.Second)
		}
		j.wantFirstAttempts(t, jobs)
	})
}

// The update takes longer than the key rests between two jobs.
func TestSlowUpdateDoesNotStarveBehindASeparatedBacklog(t *testing.T) {
	const jobs = 60
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.succeed(b.update(t.Context(), b.Node("n1"), "k"))
		var j journal
		b.onDeposit.Store(j.hook(time.Second, nil))
		b.scripts.Store(script("slow"), func(_ context.Context, tx *accountTx) ([]byte, error) {
			tx.State.Balance++
			elapse(2 * time.Second)
			return nil, nil
		})
		b.enqueueEach(jobs, "k")
		for _, node := range slices.Repeat(b.Nodes(), 3) {
			elapse(700 * time.Millisecond)
			_, err := runScript.Call(b.within(15*time.Second), node, "k", "slow")
			b.succeed(err)
		}
		elapse(2 * jobs * time.Second)
		j.wantFirstAttempts(t, jobs)
	})
}

// Each rest between two jobs has slow updates, which lose to the quick ones and return.
func TestLosingSlowUpdatesStarveNoQuickOnes(t *testing.T) {
	const jobs = 20
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.succeed(b.update(t.Context(), b.Node("n1"), "k"))
		var j journal
		b.onDeposit.Store(j.hook(3*time.Second, nil))
		b.scripts.Store(script("slow"), func(_ context.Context, tx *accountTx) ([]byte, error) {
			tx.State.Balance++
			elapse(600 * time.Millisecond)
			return nil, nil
		})
		b.enqueueEach(jobs, "k")

		var slow sync.WaitGroup
		for _, node := range b.Nodes() {
			ctx := b.within(time.Minute)
			slow.Go(func() {
				for spend(ctx, time.Second) == nil {
					_, _ = runScript.Call(ctx, node, "k", "slow") // it may fail
				}
			})
		}
		b.updateThroughAll("k", 150, 400*time.Millisecond)
		slow.Wait()

		elapse(30 * time.Second)
		j.wantFirstAttempts(t, jobs)
	})
}

func TestRowThatWaitsForTheRateHoldsNoKey(t *testing.T) {
	withSeparated(t, entity.Kind[account]{MaxRate: 0.1}, func(t *testing.T, b *bank) {
		b.succeed(b.update(t.Context(), b.Node("n1"), "k"))
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.enqueueEach(20, "k")
		b.updateThroughAll("k", 80, time.Second)
		j.wantFirstAttempts(t, 9) // each instance starts one at once, and then every 30 s
	})
}

func TestSeparatedReplicasUseTheirWholeRate(t *testing.T) {
	for _, rate := range []int{2, 10, 30} {
		withSeparated(t, entity.Kind[account]{MaxRate: float64(rate)}, func(t *testing.T, b *bank) {
			var j journal
			b.onDeposit.Store(j.hook(time.Second, nil))
			for i := range 12 * rate {
				b.enqueueEach(1, strconv.Itoa(i))
			}
			elapse(10 * time.Second)
			if n := len(j.all()); n < 9*rate {
				t.Errorf("got %d runs in 10 s, want about %d", n, 10*rate)
			}
			elapse(5 * time.Second)
		})
	}
}

// The quick jobs make each instance lease a reserve, which then waits behind a long job.
func TestRowThatWaitsForASlotHoldsNoKey(t *testing.T) {
	withSeparated(t, entity.Kind[account]{MaxDeliveries: 1}, func(t *testing.T, b *bank) {
		b.succeed(b.update(t.Context(), b.Node("n1"), "k"))
		b.onDeposit.Store(new(func(tx *accountTx) error {
			elapse(10 * time.Millisecond)
			if tx.Key() != "k" {
				elapse(25 * time.Second)
			}
			return nil
		}))
		b.enqueueEach(300, "k")
		elapse(time.Second)
		b.enqueueEach(1, "a", "b", "c", "d", "e", "f")
		b.updateThroughAll("k", 60, time.Second)
		elapse(time.Minute)
		b.queuedRows(0)
	})
}

// startLongJob starts a message of a minute to the key k, and returns a node that does not run it.
func (b *bank) startLongJob() *membership.Cluster {
	b.t.Helper()
	b.succeed(b.update(b.t.Context(), b.Node("n1"), "k"))
	holder := make(chan string, 1)
	b.onDeposit.Store(new(func(tx *accountTx) error {
		holder <- tx.Node().ID()
		elapse(time.Minute)
		return nil
	}))
	b.enqueueEach(1, "k")
	id := <-holder
	nodes := b.Nodes()
	return nodes[slices.IndexFunc(nodes, func(n *membership.Cluster) bool { return n.ID() != id })]
}

func TestCallThatTimesOutBehindAHoldNamesIt(t *testing.T) {
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		other := b.startLongJob()
		for i := range 20 { // the deadline meets each step of an attempt
			err := b.update(b.within(time.Second+time.Duration(i)*time.Millisecond), other, "k")
			if !errors.Is(err, transport.ErrTimeout) || strings.Count(err.Error(), "another host is running a message or an alarm") != 1 {
				t.Errorf("got error %v, want a timeout that names the hold", err)
			}
		}
		if got, err := balance.Call(b.within(time.Second), other, "k", struct{}{}); got != 1 || err != nil {
			t.Errorf("a view returned %d, %v, want 1 without waiting", got, err)
		}
	})
}

// Each instance but the operator's is busy with a long call of the key, behind which the leased message waits.
func TestErasedMessageDoesNotStartAtASeparatedReplica(t *testing.T) {
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.scripts.Store(script("long"), func(context.Context, *accountTx) ([]byte, error) {
			elapse(4 * time.Second)
			return nil, nil
		})
		b.hosts["n1"].Close()
		for _, id := range []string{"n2", "n3"} {
			go runScript.Call(b.within(time.Minute), b.Node(id), "k", "long")
		}
		elapse(100 * time.Millisecond)
		b.enqueueEach(1, "k")
		elapse(time.Second)
		b.start(b.Node("n1"))
		if b.leasedRows() != 1 {
			t.Fatal("the message has no lease")
		}
		if found, err := b.operator("n1").Erase(b.within(time.Minute), "account", "k"); !found || err != nil {
			t.Errorf("Erase = %t, %v, want true", found, err)
		}
		elapse(time.Minute)
		if runs := j.all(); len(runs) > 0 {
			t.Errorf("the erased message has started: %v", runs)
		}
	})
}

// The other writer is a host that knows nothing of this one, so no hold helps.
func TestRepeatedConflictBacksOffAndShowsItsCause(t *testing.T) {
	withPaths(t, 1, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank, _ *faultyStore) {
		b.deposit("k", 1, 1)
		var j journal
		b.onDeposit.Store(new(func(tx *accountTx) error {
			r, err := b.store.Fetch(t.Context(), "account", "k")
			if err == nil {
				_, err = b.store.Commit(t.Context(), entity.Commit{Kind: "account", Key: "k", Old: r.Version, State: r.State, Meta: r.Meta})
			}
			return (*j.hook(0, err))(tx)
		}))
		b.enqueueEach(1, "k")
		elapse(2 * time.Minute)
		if runs := j.all(); len(runs) < 5 || len(runs) > 14 || runs[2].at.Sub(runs[0].at) > 3*time.Second {
			t.Errorf("got the runs %v, want three prompt ones, and then a backoff", runs)
		}
		if row := b.queuedRows(1)[0]; row.Parked || !strings.Contains(row.Error, "another process keeps writing the key") {
			t.Errorf("got the row %+v, want the conflict as its error", row)
		}
		b.onDeposit.Store(nil)
		elapse(30 * time.Second)
		b.wantBalance("k", 2)
	})
}
