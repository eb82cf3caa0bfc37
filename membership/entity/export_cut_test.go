package entity_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// throughRelay returns an Admin whose requests pass through another node to n1. That node first calls intercept.
func (b *bank) throughRelay(intercept func(event string, q admin.Request)) entity.Admin {
	relay := b.Add("relay")
	b.succeed(relay.Meet(b.t.Context(), b.Node("n1").Addr()))
	next := admin.Client{Kernel: relay.Kernel(), Node: "n1"}
	gateway, err := genserver.Start(relay.Kernel(), protocol.AdminServer, func(_ context.Context, s *genserver.Server) error {
		events := []string{admin.HoldEvent, admin.RenewHoldEvent, admin.ReleaseHoldEvent, admin.QuietEvent, admin.PendingEvent, admin.JournalEvent}
		for _, event := range events {
			genserver.Handle(s, event, func(ctx context.Context, from genserver.From, q admin.Request) (admin.Reply, error) {
				if q.Local {
					return admin.Reply{Outcome: protocol.OutcomeOf(protocol.ErrNotHosted)}, nil
				}
				return genserver.Async(ctx, from, func(ctx context.Context) (admin.Reply, error) {
					intercept(event, q)
					r, _ := next.Do(ctx, event, q)
					return r, nil
				})
			})
		}
		for _, event := range []string{admin.ExportEvent, protocol.ScanEvent} {
			genserver.HandleStream(s, event, func(_ context.Context, _ genserver.From, q admin.Request, _ io.Reader) (struct{}, io.Reader, error) {
				intercept(event, q)
				m := genserver.Message{Ref: protocol.AdminServer + "@n1", Event: event, Value: q}
				return genserver.OpenStream[struct{}](b.t.Context(), relay.Kernel(), m)
			})
		}
		return nil
	})
	b.succeed(err)
	b.t.Cleanup(gateway.Kill)
	elapse(5 * time.Second)
	return b.operator("relay")
}

// payAcrossMove lets some keys pay before and after a move. Each of them must have 2.
func (b *bank) payAcrossMove(keys []string, move func()) {
	for _, key := range keys {
		b.pay(key, "payee", 1)
	}
	move()
	elapse(2 * time.Second)
	for _, key := range keys {
		b.pay(key, "payee", 1)
	}
}

// fundKeysOf gives 2 to each of ten keys of a node.
func (b *bank) fundKeysOf(id string) (keys []string) {
	for i := 0; len(keys) < 10; i++ {
		if key := "k" + strconv.Itoa(i); b.Node(id).Owner(key) == id {
			b.deposit(key, 2, 2)
			keys = append(keys, key)
		}
	}
	return keys
}

// wantWholeExport fails if an export succeeds with another total.
func (b *bank) wantWholeExport(a entity.Admin, want int) {
	b.t.Helper()
	total, err := b.exportedTotal(a)
	if !errors.Is(err, entity.ErrIncomplete) && !errors.Is(err, entity.ErrMoving) && (err != nil || total != want) {
		b.t.Errorf("the export has a total of %d, with the error %v, want %d", total, err, want)
	}
}

// The hosts begin their journals at different times. A key sends on one that has begun, and then on one that has not.
func TestExportOfAKeyThatMovesWhileTheJournalsBegin(t *testing.T) {
	for round := range 2 {
		withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
			var keys []string
			journals := 0
			a := b.throughRelay(func(event string, q admin.Request) {
				if event != admin.JournalEvent {
					return
				}
				if journals++; journals != round+1 {
					return
				}
				q.Local = true
				_, err := admin.Client(b.admin()).Do(t.Context(), event, q)
				b.succeed(err)
				b.payAcrossMove(keys, func() { b.succeed(b.Node("n1").Update(t.Context(), membership.Node{ID: "n2", Weight: 30})) })
			})
			keys = b.fundKeysOf("n1")
			b.wantWholeExport(a, 2*len(keys))
		})
	}
}

// A key sends on a host with a journal, and then on a new host, before the export has listed any message.
func TestPausedExportOfAKeyThatMovesToANewHost(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		newcomer := b.Add("n3")
		b.succeed(newcomer.Meet(t.Context(), b.Node("n1").Addr()))
		var keys []string
		moved := false
		a := b.throughRelay(func(event string, q admin.Request) {
			if event == admin.ExportEvent && q.Part == admin.PartMessages && !moved {
				moved = true
				b.payAcrossMove(keys, func() { b.start(newcomer) })
			}
		})
		keys = b.fundKeysOf("n3")
		b.pause()
		b.wantWholeExport(a, 2*len(keys))
	})
}

// The messages of an export may have reached the store since, also those that were in the memory of their sender's host.
func TestImportSkipsTheMessagesFromMemoryToItsOwnStore(t *testing.T) {
	withCoins(t, [2]mode{memoryMode, storeMode}, func(s *coinService) {
		var backup []entity.Exported
		spent := false
		a := s.throughRelay(func(event string, _ admin.Request) {
			if event != admin.JournalEvent || spent {
				return
			}
			spent = true
			for number := range coinCount {
				_, err := spendCoin[0].Call(s.t.Context(), s.Node("n1"), "0", coin{Seed: number})
				s.succeed(err)
			}
		})
		for number := range coinCount {
			_, err := takeCoin[0].Call(s.t.Context(), s.Node("n1"), "0", coin{Number: number})
			s.succeed(err)
		}
		for x, err := range a.Export(s.t.Context(), purseKinds[:], entity.ExportOptions{}) {
			s.succeed(err)
			backup = append(backup, x)
		}
		if len(backup) != coinCount {
			s.t.Fatalf("got %d values, want %d messages", len(backup), coinCount)
		}
		elapse(15 * time.Second)
		s.checkImport(backup)
	})
}

// A repeated import must recognize the states and the messages that the first has written, on whichever host.
func TestInterruptedImportInMemoryHasEachMessageOnce(t *testing.T) {
	var backup []entity.Exported
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var keys []string
		pay := sync.OnceFunc(func() {
			for _, key := range keys {
				b.pay(key, key, 1)
			}
		})
		a := b.throughRelay(func(event string, _ admin.Request) {
			if event == admin.JournalEvent {
				pay()
			}
		})
		keys = b.fundKeysOf("n1")
		for x, err := range a.Export(t.Context(), []string{"account"}, entity.ExportOptions{}) {
			b.succeed(err)
			backup = append(backup, x)
		}
	})

	move := func(b *bank) { b.succeed(b.Node("n1").Update(b.t.Context(), membership.Node{ID: "n2", Weight: 30})) }
	stop := func(b *bank) {
		b.drain("n1")
		b.hosts["n1"].Close()
	}
	deliverAndStop := func(b *bank) {
		b.resume()
		elapse(15 * time.Second)
		b.pause()
		stop(b)
	}
	crash := func(b *bank, id string) {
		b.Kill(id)
		node := b.Restart(id)
		elapse(30 * time.Second) // the node has no seed, so its host would start in a ring of its own
		b.start(node)
	}
	moveAndCrash := func(b *bank) {
		move(b)
		elapse(2 * time.Second)
		crash(b, "n1")
	}
	restartAndCrash := func(b *bank) {
		b.succeed(b.Add("n3").Meet(b.t.Context(), b.Node("n1").Addr()))
		b.start(b.Node("n3"))
		stop(b)
		b.start(b.Node("n1"))
		elapse(2 * time.Second)
		crash(b, "n3")
	}
	for name, tt := range map[string]struct {
		done      int // the number of values before the interruption
		meanwhile func(*bank)
	}{
		"move after the states":        {10, move},
		"move after some messages":     {15, move},
		"stop after the states":        {10, stop},
		"stop after some messages":     {15, stop},
		"stop after their delivery":    {15, deliverAndStop},
		"move and crash":               {10, moveAndCrash},
		"move and crash with messages": {15, moveAndCrash},
		"restart and crash":            {15, restartAndCrash},
		"long delay":                   {10, func(*bank) { elapse(61 * time.Minute) }},
	} {
		for _, overwrite := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", overwrite ", overwrite), func(t *testing.T) {
				withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
					b.pause()
					b.importAll(backup[:tt.done], overwrite)
					tt.meanwhile(b)
					elapse(2 * time.Second)
					b.importAll(backup, overwrite)
					b.wantTotalAfterDelivery(20)
				})
			})
		}
	}
}

func (b *bank) importAll(values []entity.Exported, overwrite bool) {
	for _, x := range values {
		_, err := b.admin().Import(b.t.Context(), x.Kind, []entity.Item[any]{{Key: x.Key, State: x}}, entity.ImportOptions{Overwrite: overwrite})
		b.succeed(err)
	}
}

func (b *bank) wantTotalAfterDelivery(want int) {
	b.t.Helper()
	b.resume()
	elapse(15 * time.Second)
	if total, err := b.exportedTotal(b.admin()); total != want || err != nil {
		b.t.Errorf("got a total of %d, with the error %v, want %d", total, err, want)
	}
}

// exportsOfAPayment returns the exports before, during and after a payment of 5 from a to the given key. The
// keys a and b begin with 10 each.
func exportsOfAPayment(t *testing.T, to string) (before, during, after []entity.Exported) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		export := func(a entity.Admin) (values []entity.Exported) {
			for x, err := range a.Export(t.Context(), []string{"account"}, entity.ExportOptions{}) {
				b.succeed(err)
				values = append(values, x)
			}
			return values
		}
		b.deposit("a", 10, 10)
		b.deposit("b", 10, 10)
		before = export(b.admin())
		pay := sync.OnceFunc(func() { b.pay("a", to, 5) })
		during = export(b.throughRelay(func(event string, _ admin.Request) {
			if event == admin.JournalEvent {
				pay()
			}
		}))
		after = export(b.admin())
	})
	return before, during, after
}

// The receiver's state comes from an import, but has the effect of the message by now.
func TestImportInMemorySkipsAMessageThatAnImportedStateHas(t *testing.T) {
	for _, to := range []string{"b", "new"} {
		before, during, after := exportsOfAPayment(t, to)
		for name, fill := range map[string]func(*bank){
			"a later export": func(b *bank) { b.importAll(after, false) },
			"a delivery": func(b *bank) {
				b.importAll(before, false)
				b.pay("a", to, 5)
				elapse(time.Second)
			},
		} {
			t.Run(name+" to "+to, func(t *testing.T) {
				withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
					fill(b)
					b.pause()
					b.importAll(during, false)
					b.wantTotalAfterDelivery(20)
				})
			})
		}
	}
}

// The key has lost its state, and with it the effect of the message. A repeated import must restore both. After a
// deletion, only Overwrite does that.
func TestRepeatedImportInMemoryDeliversAgainToALostState(t *testing.T) {
	for _, to := range []string{"b", "new"} {
		_, backup, _ := exportsOfAPayment(t, to)
		for _, drains := range []string{"never", "before the delivery", "after the delivery"} {
			for _, loss := range []string{"deletion", "crash"} {
				t.Run(to+", drains "+drains+", "+loss, func(t *testing.T) {
					withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
						b.pause()
						b.importAll(backup, false)
						if drains == "before the delivery" {
							b.replaceHostOf(to)
						}
						b.wantTotalAfterDelivery(20)
						if drains == "after the delivery" {
							b.replaceHostOf(to)
						}
						elapse(time.Minute)

						if id := b.Node("n1").Owner(to); loss == "crash" {
							b.Kill(id)
							node := b.Restart(id)
							elapse(30 * time.Second)
							b.start(node)
						} else {
							b.deleteAccount(to)
						}
						elapse(time.Minute)
						b.pause()
						b.importAll(backup, false)
						if loss == "deletion" {
							b.wantTotalAfterDelivery(map[string]int{"b": 5, "new": 15}[to])
							b.pause()
							b.importAll(backup, true)
						}
						b.wantTotalAfterDelivery(20)
					})
				})
			}
		}
	}
}

// replaceHostOf drains the host of a key, and starts another on its node.
func (b *bank) replaceHostOf(key string) {
	id := b.Node("n1").Owner(key)
	b.drain(id)
	b.hosts[id].Close()
	b.start(b.Node(id))
}

// The message deletes its key, so only the key's mark shows that it has run.
func TestRepeatedImportInMemoryDeliversNothingAgain(t *testing.T) {
	for _, to := range []string{"b", "new"} {
		_, backup, _ := exportsOfAPayment(t, to)
		for _, drains := range []string{"never", "before the delivery", "after the delivery"} {
			t.Run(to+", drains "+drains, func(t *testing.T) {
				withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
					var runs atomic.Int32
					b.duringDeposits(func(tx *accountTx) error {
						runs.Add(1)
						tx.Delete()
						return nil
					})
					replaceHost := func(when string) {
						if when == drains {
							b.replaceHostOf(to)
						}
					}

					b.pause()
					b.importAll(backup, false)
					replaceHost("before the delivery")
					b.resume()
					elapse(2 * time.Hour)
					replaceHost("after the delivery")
					b.pause()
					b.importAll(backup, false)
					b.resume()
					if elapse(15 * time.Second); runs.Load() != 1 {
						t.Errorf("the message has run %d times", runs.Load())
					}
				})
			})
		}
	}
}
