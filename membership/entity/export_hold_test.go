package entity_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/pause"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// beginExport runs a default export up to its first value. finish runs the rest.
func beginExport(t *testing.T, a entity.Admin, kind string) (finish func() error) {
	t.Helper()
	next, stop := iter.Pull2(a.Export(t.Context(), []string{kind}, entity.ExportOptions{}))
	t.Cleanup(stop)
	if _, err, ok := next(); err != nil || !ok {
		t.Fatalf("the export has no first value: %v", err)
	}
	return func() error {
		for {
			if _, err, ok := next(); err != nil || !ok {
				return err
			}
		}
	}
}

// withExportedBank runs test on two stored hosts, while an export through n1 waits after its first value.
// The key "a" has sent 5 to "b" since then.
func withExportedBank(t *testing.T, test func(t *testing.T, b *bank, finish func() error)) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)
		finish := beginExport(t, b.admin(), "account")
		b.pay("a", "b", 5)
		test(t, b, finish)
	})
}

func TestExportSuspendsDeliveryUntilItEnds(t *testing.T) {
	withExportedBank(t, func(t *testing.T, b *bank, finish func() error) {
		elapse(3 * pause.HoldTime)
		b.wantBalance("b", 0)
		if paused, err := b.admin().Paused(t.Context(), "account"); paused || err != nil {
			t.Errorf("Paused = %t, %v during an export, want false", paused, err)
		}
		b.succeed(finish())
		elapse(5 * time.Second)
		b.wantBalance("b", 5)
	})
}

func TestExportKeepsAPauseThatBeganMeanwhile(t *testing.T) {
	withExportedBank(t, func(t *testing.T, b *bank, finish func() error) {
		b.pause()
		b.succeed(finish())
		elapse(time.Minute)
		b.wantBalance("b", 0)
	})
}

func TestExportOutlastsAResumption(t *testing.T) {
	withExportedBank(t, func(t *testing.T, b *bank, finish func() error) {
		b.pause()
		b.resume()
		elapse(time.Minute)
		b.wantBalance("b", 0)
		b.succeed(finish())
	})
}

func TestExportsOverlap(t *testing.T) {
	withExportedBank(t, func(t *testing.T, b *bank, finishFirst func() error) {
		finishSecond := beginExport(t, b.admin(), "account")
		b.succeed(finishFirst())
		elapse(time.Minute)
		b.wantBalance("b", 0)
		b.succeed(finishSecond())
		elapse(5 * time.Second)
		b.wantBalance("b", 5)
	})
}

func TestDeliveryContinuesAfterAnExportIsKilled(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)
		process := b.AddClient("exporter")
		b.WaitAgree()
		finish := beginExport(t, entity.Admin{Kernel: process.Kernel(), Node: "n1"}, "account")
		b.pay("a", "b", 5)

		process.Kernel().Abort()
		elapse(pause.HoldTime + 5*time.Second)
		b.wantBalance("b", 5)
		if finish() == nil {
			t.Error("the export has succeeded")
		}
	})
}

// A host that starts lacks the hold. Only an operator's pause keeps it from delivering.
func TestExportFailsIfAHostStartsUnlessPaused(t *testing.T) {
	for _, tt := range []struct {
		name          string
		paused, stops bool
		want          error
	}{
		{name: "running", want: entity.ErrIncomplete},
		{name: "stopped again", stops: true, want: entity.ErrIncomplete},
		{name: "paused", paused: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				b.deposit("a", 5, 5)
				if tt.paused {
					b.pause()
				}
				finish := beginExport(t, b.admin(), "account")
				newcomer := b.Add("n3")
				b.succeed(newcomer.Meet(t.Context(), b.Node("n1").Addr()))
				b.start(newcomer)
				elapse(2 * time.Second)
				if tt.stops {
					b.drain("n3")
					b.hosts["n3"].Close()
					elapse(2 * time.Second)
				}
				if err := finish(); !errors.Is(err, tt.want) {
					t.Errorf("got the error %v, want %v", err, tt.want)
				}
			})
		})
	}
}

// A pause keeps a new host from delivering, but its keys can send.
func TestPausedExportFailsIfANewHostSends(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)
		b.pause()
		finish := beginExport(t, b.admin(), "account")
		newcomer := b.Add("n3")
		b.succeed(newcomer.Meet(t.Context(), b.Node("n1").Addr()))
		b.start(newcomer)
		elapse(2 * time.Second)
		b.flood(b.keyOf("n3"), "b", 1)
		if err := finish(); !errors.Is(err, entity.ErrIncomplete) {
			t.Errorf("got the error %v, want ErrIncomplete", err)
		}
	})
}

func TestStalledExportEndsItsHoldAndFails(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)
		finish := beginExport(t, b.admin(), "account")
		b.pay("a", "b", 5)
		elapse(110 * time.Second)
		b.wantBalance("b", 0)
		if held := b.hosts["n1"].Stats().ExportHold; held < 110*time.Second {
			t.Errorf("ExportHold = %v, want at least 110s", held)
		}

		elapse(50 * time.Second)
		b.wantBalance("b", 5)
		if held := b.hosts["n1"].Stats().ExportHold; held != 0 {
			t.Errorf("ExportHold = %v after the stall, want 0", held)
		}
		if err := finish(); !errors.Is(err, entity.ErrIncomplete) || !strings.Contains(err.Error(), "no progress") {
			t.Errorf("got the error %v, want ErrIncomplete with the cause", err)
		}
	})
}

func TestTemporaryPauseEndsOnlyIfItIsTheOnlyOne(t *testing.T) {
	for name, tt := range map[string]struct{ before, during bool }{"alone": {}, "before": {before: true}, "during": {during: true}} {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				if tt.before {
					b.pause()
				}
				resume, err := b.admin().PauseTemporarily(t.Context(), "account")
				b.succeed(err)
				if tt.during {
					b.pause()
				}
				b.succeed(resume(t.Context()))
				for id, h := range b.hosts {
					if got, want := h.Stats().Paused, tt.before || tt.during; got != want {
						t.Errorf("%s: Paused = %t, want %t", id, got, want)
					}
				}
			})
		})
	}
}

// A task that has failed keeps its pause, and its process goes on running.
func TestResumeEndsTheClaimsOfTemporaryPauses(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Minute} {
		t.Run(wait.String(), func(t *testing.T) {
			withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				_, err := b.admin().PauseTemporarily(t.Context(), "account")
				b.succeed(err)
				b.resume()
				elapse(wait)
				b.runPausingTask("n1", 5*time.Second, false)
				b.wantPaused(false, "after the next task")

				b.addHostAndAwaitRenewals("n3")
				b.runPausingTask("n1", 0, false)
				b.wantPaused(false, "with a host that has not seen the resumption")
			})
		})
	}
}

func TestNewHostLearnsTheClaimOfARunningTask(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		resume, err := b.admin().PauseTemporarily(t.Context(), "account")
		b.succeed(err)
		b.addHostAndAwaitRenewals("n3")
		b.runPausingTask("n1", 0, false)
		b.wantPaused(true, "while the first task runs")
		b.succeed(resume(t.Context()))
		b.wantPaused(false, "after the last task")
	})
}

// addHostAndAwaitRenewals starts a host on a new node, and waits until each running task has renewed its claim.
func (b *bank) addHostAndAwaitRenewals(id string) {
	newcomer := b.Add(id)
	b.succeed(newcomer.Meet(b.t.Context(), b.Node("n1").Addr()))
	b.start(newcomer)
	elapse(pause.ClaimTime / 2)
}

// The store must not take the second pause for a sign that delivery has resumed in between.
func TestPauseDuringAnImportSkipsNoMessage(t *testing.T) {
	var messages []entity.Item[any]
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.pause()
		b.flood("a", "b", 2)
		for x, err := range b.admin().Export(t.Context(), []string{"account"}, entity.ExportOptions{}) {
			b.succeed(err)
			if x.Message != nil {
				messages = append(messages, entity.Item[any]{Key: x.Key, State: x})
			}
		}
	})
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		_, err := b.admin().PauseTemporarily(t.Context(), "account")
		b.succeed(err)
		for _, m := range messages {
			_, err := b.admin().Import(t.Context(), "account", []entity.Item[any]{m}, entity.ImportOptions{})
			b.succeed(err)
			b.pause()
		}
		b.resume()
		elapse(15 * time.Second)
		b.wantBalance("b", 2)
	})
}

// exportedTotal returns the sum of the balances and the deposits in a default export.
func (b *bank) exportedTotal(operator entity.Admin) (total int, _ error) {
	for x, err := range operator.Export(b.t.Context(), []string{"account"}, entity.ExportOptions{}) {
		if err != nil {
			return total, err
		}
		var a account
		if x.Message != nil {
			b.succeed(decodeMessage(x, &a.Balance))
		} else {
			b.succeed(wire.Unmarshal(x.State.(entity.CBOR), &a))
		}
		total += a.Balance
	}
	return total, nil
}

func TestExportInMemoryHasTheEffectsOfPendingMessages(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)
		b.duringDeposits(func(tx *accountTx) error {
			elapse(time.Second)
			return nil
		})
		b.pay("a", "b", 5)
		if total, err := b.exportedTotal(b.admin()); total != 5 || err != nil {
			t.Errorf("the export has a total of %d, with the error %v, want 5", total, err)
		}
	})
}

func TestExportInMemorySucceedsWhileMessagesFlow(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 1000, 1000)
		b.duringDeposits(func(*accountTx) error {
			elapse(300 * time.Millisecond) // so that some message is always pending
			return nil
		})
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 100 {
				b.pay("a", fmt.Sprint("k", i), 1)
				elapse(100 * time.Millisecond)
			}
		}()
		elapse(time.Second)

		began := time.Now()
		if total, err := b.exportedTotal(b.admin()); total != 1000 || err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("the export took %v, with a total of %d and the error %v", time.Since(began), total, err)
		}
		<-done
	})
}

func TestExportInMemoryHasAMessageThatWaits(t *testing.T) {
	fail := func(b *bank) { b.duringDeposits(func(*accountTx) error { return errOverdrawn }) }
	for name, tt := range map[string]struct {
		maxAttempts int
		obstruct    func(*bank)
	}{
		"paused":    {0, (*bank).pause},
		"postponed": {0, func(b *bank) { b.duringDeposits(func(*accountTx) error { return entity.RetryAfter(time.Hour) }) }},
		"failing":   {0, fail},
		"parked":    {1, fail},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 2, memoryMode, entity.Kind[account]{MaxAttempts: tt.maxAttempts}, func(t *testing.T, b *bank) {
				b.deposit("a", 5, 5)
				tt.obstruct(b)
				b.pay("a", "b", 5)
				began := time.Now()
				if total, err := b.exportedTotal(b.admin()); total != 5 || err != nil || time.Since(began) > 5*time.Second {
					t.Errorf("the export took %v, with a total of %d and the error %v", time.Since(began), total, err)
				}
			})
		})
	}
}

func TestExportOfAllKindsFailsForAMessageToAKindWithoutAHost(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.change("a", func(tx *accountTx) { chargePlan.Send(tx, "b", 0) })
		for all, want := range map[bool]error{false: nil, true: entity.ErrIncomplete} {
			var got error
			for _, err := range b.admin().Export(t.Context(), []string{"account"}, entity.ExportOptions{All: all}) {
				got = err
			}
			if !errors.Is(got, want) {
				t.Errorf("with All = %t: got the error %v, want %v", all, got, want)
			}
		}
	})
}

// The sender's kind need not be part of the export. The backlog must not fail a call after the export either.
func TestHeldMessagesDoNotCountAgainstMaxQueue(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		post := entity.Method[int, int]{Kind: "teller", Name: "post"}
		_, err := entity.Start(t.Context(), b.Node("n1"), entity.Kind[int]{Name: "teller", MaxQueue: 10, Handlers: []entity.Handler[int]{
			entity.Handle(post, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
				deposit.Send(tx, "a", n)
				return 0, nil
			}),
		}})
		b.succeed(err)
		b.deposit("a", 1, 1)
		b.duringDeposits(func(*accountTx) error { elapse(10 * time.Millisecond); return nil })
		postMany := func() {
			for range 200 {
				_, err := post.Call(t.Context(), b.Node("n1"), "t", 1)
				b.succeed(err)
				elapse(20 * time.Millisecond)
			}
		}

		finish := beginExport(t, b.admin(), "account")
		postMany()
		b.succeed(finish())
		postMany()
		elapse(15 * time.Second)
		b.wantBalance("a", 401)

		// The room has shrunk again, and an operator's pause adds none.
		b.pause()
		for i := range 11 {
			if _, err := post.Call(t.Context(), b.Node("n1"), "t", 1); (err != nil) != (i == 10) {
				t.Errorf("call %d during a pause: got the error %v", i, err)
			}
			elapse(time.Second)
		}
	})
}

func TestExportFailsAtTheLimitOfHeldMessages(t *testing.T) {
	const size, count = 512 << 10, 150 // beyond 64 MiB
	store := entity.Method[[]byte, int]{Kind: "account", Name: "store"}
	kind := entity.Kind[account]{Handlers: []entity.Handler[account]{
		entity.Handle(store, func(_ context.Context, tx *accountTx, _ []byte) (int, error) {
			tx.State.Balance++
			return 0, nil
		}),
	}}
	withBank(t, 1, memoryMode, kind, func(t *testing.T, b *bank) {
		b.deposit("a", 1, 1)
		finish := beginExport(t, b.operator("n1"), "account")
		for range count {
			b.change("sender", func(tx *accountTx) { store.Send(tx, "a", make([]byte, size)) })
			elapse(time.Millisecond)
		}
		elapse(15 * time.Second)
		b.wantBalance("a", 1+count)
		if err := finish(); !errors.Is(err, entity.ErrIncomplete) || !strings.Contains(err.Error(), "too many messages") {
			t.Errorf("got the error %v, want ErrIncomplete with the cause", err)
		}
	})
}

func TestPausedNeedsOneHostThatReadsTheStore(t *testing.T) {
	withBank(t, 3, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.pause()
		b.Kill("n3")
		elapse(10 * time.Second)
		if paused, err := b.admin().Paused(t.Context(), "account"); !paused || err != nil {
			t.Errorf("with a host down: Paused = %t, %v, want true", paused, err)
		}

		b.store.before(opFetch, func(context.Context, storeOp) error { return errCut })
		if _, err := b.admin().Paused(t.Context(), "account"); !errors.Is(err, entity.ErrIncomplete) {
			t.Errorf("with the store down: got the error %v, want ErrIncomplete", err)
		}
	})
}

// A reply has ErrIncomplete if a host is down, even if the others have answered.
func TestPausedToleratesAnIncompleteReply(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.pause()
		old := b.Add("old")
		b.succeed(old.Meet(t.Context(), b.Node("n1").Addr()))
		gateway, err := genserver.Start(old.Kernel(), protocol.AdminServer, func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, admin.ReloadPauseEvent, func(context.Context, genserver.From, admin.Request) (admin.Reply, error) {
				return admin.Reply{Outcome: protocol.OutcomeOf(protocol.ErrIncomplete)}, nil
			})
			return nil
		})
		b.succeed(err)
		defer gateway.Kill()
		elapse(5 * time.Second)

		if paused, err := b.operator("old").Paused(t.Context(), "account"); !paused || err != nil {
			t.Errorf("Paused = %t, %v, want true", paused, err)
		}
		if _, err := b.operator("old").Paused(t.Context(), "unhosted"); !errors.Is(err, entity.ErrIncomplete) {
			t.Errorf("without a live host: got the error %v, want ErrIncomplete", err)
		}
	})
}
