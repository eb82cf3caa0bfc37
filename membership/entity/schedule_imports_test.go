package entity_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/internal/random/randomtest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// Several tasks pause a kind at random times, as imports do. Some are killed, and an operator may pause the kind too.
// The kind must be paused while any task runs. A last task must then end the pause, unless the operator has set it.
func TestSchedulesOfOverlappingImportsResumeAfterTheLast(t *testing.T) {
	first, last := seedRange(testenv.Size[uint64](4, 200, 1000))
	for seed := first; seed <= last; seed++ {
		m := [...]mode{memoryMode, storeMode}[seed%2]
		t.Run(fmt.Sprintf("%s,seed=%d", m, seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			r := rand.New(rand.NewPCG(seed, 0))
			withBank(t, 2+r.IntN(2), m, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				b.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMax: 20 * time.Millisecond})
				drawTime := func() time.Duration { return time.Duration(r.IntN(5)*r.IntN(5)) * time.Second } // often equal

				var tasks sync.WaitGroup
				anyKilled, byOperator := false, r.IntN(4) == 0
				for range 2 + r.IntN(3) {
					via, start, length, killed := fmt.Sprint("n", 1+r.IntN(2)), drawTime(), drawTime(), r.IntN(4) == 0
					anyKilled = anyKilled || killed
					tasks.Go(func() {
						elapse(start)
						b.runPausingTask(via, length, killed)
					})
				}
				if byOperator {
					elapse(drawTime())
					b.pause()
				}
				tasks.Wait()

				if anyKilled {
					b.runPausingTask("n1", 0, false)
				}
				b.wantPaused(byOperator, "after the last task")
				elapse(25 * time.Second) // the hosts compare their decisions
				b.wantPaused(byOperator, "later")
			})
		})
	}
}

// runPausingTask holds a temporary pause for some time. A task that is killed does not end it.
func (b *bank) runPausingTask(via string, length time.Duration, killed bool) {
	ctx, cancel := context.WithCancel(b.t.Context())
	defer cancel()
	resume, err := b.operator(via).PauseTemporarily(ctx, "account")
	for end := time.Now().Add(length); err == nil && time.Now().Before(end); elapse(250 * time.Millisecond) {
		b.wantPaused(true, "during a task")
	}
	if err == nil && !killed {
		err = resume(ctx)
	}
	if err != nil {
		b.t.Error(err)
	}
}

func (b *bank) wantPaused(want bool, when string) {
	b.t.Helper()
	for id, h := range b.hosts {
		if got := h.Stats().Paused; got != want {
			b.t.Errorf("%s: host %s has Paused = %t, want %t", when, id, got, want)
		}
	}
}

// A part is one of the messages that complete an order, which then deletes itself. Number is unique.
type part struct{ Number, Of int }

var deliverPart = entity.Method[part, struct{}]{Kind: "account", Name: "part"}

// An orderLedger counts the committed runs of each part.
type orderLedger struct {
	mu   sync.Mutex
	runs map[int]int
}

// kind returns accounts whose balance counts their parts. Each part also sends an ordinary message to its own key.
func (l *orderLedger) kind() entity.Kind[account] {
	return entity.Kind[account]{Handlers: []entity.Handler[account]{
		entity.Handle(deliverPart, func(_ context.Context, tx *accountTx, p part) (struct{}, error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.runs[p.Number]++
			tx.State.Balance++
			if tx.State.Balance == p.Of {
				tx.Delete()
			} else {
				deposit.Send(tx, tx.Key(), 0)
			}
			return struct{}{}, nil
		}),
	}}
}

// exportOrders returns an export with pending parts of some orders, of which some have a state. It adds the parts to want.
func (b *bank) exportOrders(r *rand.Rand, want map[int]int) (backup []entity.Exported) {
	b.pause()
	for range 1 + r.IntN(6) {
		key, done, pending := fmt.Sprint("order", len(want)), r.IntN(2), 1+r.IntN(4)
		b.deposit(key, done, done)
		for range pending {
			p := part{Number: len(want), Of: done + pending}
			want[p.Number] = 1
			b.change("sender", func(tx *accountTx) { deliverPart.Send(tx, key, p) })
		}
	}
	for x, err := range b.admin().Export(b.t.Context(), []string{"account"}, entity.ExportOptions{}) {
		b.succeed(err)
		backup = append(backup, x)
	}
	return backup
}

// Two exports are imported in memory mode many times, often only in part, and delivery resumes after each attempt.
// Keys move in between, but no host crashes. Each message must run once, and no finished order may reopen.
func TestSchedulesOfRepeatedImportsDeliverEachMessageOnce(t *testing.T) {
	first, last := seedRange(testenv.Size[uint64](4, 200, 1000))
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			randomtest.Fix(t, seed)
			r := rand.New(rand.NewPCG(seed, 0))
			ledger, want := &orderLedger{runs: make(map[int]int)}, make(map[int]int)
			var backups [2][]entity.Exported
			for i := range backups {
				withBank(t, 2, memoryMode, ledger.kind(), func(_ *testing.T, b *bank) { backups[i] = b.exportOrders(r, want) })
			}

			withBank(t, 2, memoryMode, ledger.kind(), func(t *testing.T, b *bank) {
				elapse(time.Minute) // each bubble has its own clock, and the exports precede their imports
				restore := func(values []entity.Exported) {
					b.pause()
					b.importAll(values, false)
					b.moveKeys(r)
					b.resume()
					elapse([]time.Duration{0, time.Second, 15 * time.Second, 5 * time.Minute}[r.IntN(4)])
					b.moveKeys(r)
				}
				for range r.IntN(4) {
					backup := backups[r.IntN(2)]
					restore(backup[:r.IntN(len(backup)+1)])
				}
				for range 2 {
					restore(slices.Concat(backups[:]...))
				}
				elapse(15 * time.Second)

				if !maps.Equal(ledger.runs, want) {
					t.Errorf("got the runs %v, want each of %d parts once", ledger.runs, len(want))
				}
				for key, parts := range b.stored() {
					if parts > 0 {
						t.Errorf("%s is open with %d parts", key, parts)
					}
				}
			})
		})
	}
}

// moveKeys replaces a host, changes a weight, adds a host, or does nothing.
func (b *bank) moveKeys(r *rand.Rand) {
	switch r.IntN(6) {
	case 0:
		b.replaceHostOf(fmt.Sprint("order", r.IntN(10)))
	case 1:
		b.succeed(b.Node("n1").Update(b.t.Context(), membership.Node{ID: "n2", Weight: 1 + r.IntN(30)}))
	case 2:
		newcomer := b.Add(fmt.Sprint("n", len(b.hosts)+1))
		b.succeed(newcomer.Meet(b.t.Context(), b.Node("n1").Addr()))
		b.start(newcomer)
	default:
		return
	}
	elapse(2 * time.Second)
}

// A host that keeps no marks could deliver a message again. It is recognized by the event that it lacks.
func TestImportInMemoryRefusesMessagesBesideAHostWithoutMarks(t *testing.T) {
	_, backup, _ := exportsOfAPayment(t, "new")
	message := backup[len(backup)-1]
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.pause()
		owner := b.Node("n1").Owner(message.Key)
		other := b.Node(map[string]string{"n1": "n2", "n2": "n1"}[owner]).Kernel()
		gateway, _ := other.Lookup(protocol.AdminServer)
		other.Unregister(protocol.AdminServer, gateway, nil)
		serveErrors(b, other, protocol.AdminServer, nil)

		results, err := b.operator(owner).Import(t.Context(), "account", []entity.Item[any]{{Key: message.Key, State: message}}, entity.ImportOptions{})
		b.succeed(err)
		if r := results[0]; r.Written || !errors.Is(r.Err, entity.ErrIncomplete) {
			t.Errorf("got %+v, want ErrIncomplete", r)
		}
	})
}
