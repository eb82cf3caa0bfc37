package entity_test

// These tests take hosts out of the ring with the methods of a Cluster, which must hand their states over.

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const departureKeys = 30

func (b *bank) depositToMany() {
	for i := range departureKeys {
		b.deposit(strconv.Itoa(i), 1, 1)
	}
}

func TestMethodsOfAClusterHandTheStatesOver(t *testing.T) {
	for name, depart := range map[string]func(context.Context, *bank) error{
		"Leave": func(ctx context.Context, b *bank) error {
			_, err := b.Node("n3").Leave(ctx)
			return err
		},
		"Remove": func(ctx context.Context, b *bank) error { return b.Node("n1").Remove(ctx, "n2", "n3") },
		"Commit": func(ctx context.Context, b *bank) error {
			plan, err := b.Node("n1").Plan(membership.Changes{Remove: []string{"n3"}})
			if err != nil {
				return err
			}
			return plan.Commit(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 3, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				b.depositToMany()
				b.succeed(depart(t.Context(), b))
				elapse(5 * time.Second)
				for i := range departureKeys {
					b.wantBalance(strconv.Itoa(i), 1)
				}
			})
		})
	}
}

func TestLeaveFailsIfItsHandoffDoesNotFinish(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{Timeout: time.Minute}, func(t *testing.T, b *bank) {
		key := b.keyOf("n2")
		b.deposit(key, 1, 1)
		go b.run(key, func(context.Context, *accountTx) ([]byte, error) {
			elapse(4 * time.Second)
			return nil, nil
		})
		elapse(time.Millisecond)

		if _, err := b.Node("n2").Leave(b.within(2 * time.Second)); !errors.Is(err, membership.ErrStatesAtRisk) || b.Node("n2").Out() {
			t.Errorf("Leave = %v, want ErrStatesAtRisk from a node that stays", err)
		}
		elapse(10 * time.Second)
		b.wantBalance(key, 1)
	})
}

// Nothing can save these states, so waiting would only delay the program.
func TestDepartureRefusesToLoseStates(t *testing.T) {
	leave := func(b *bank, ids ...string) {
		var all sync.WaitGroup
		for _, id := range ids {
			all.Go(func() {
				_, err := b.Node(id).Leave(b.t.Context())
				if err != nil && !errors.Is(err, membership.ErrNoAnswer) && !errors.Is(err, membership.ErrStatesAtRisk) {
					b.t.Errorf("%s: %v", id, err)
				}
			})
		}
		all.Wait()
	}
	for name, depart := range map[string]func(*bank){
		"all hosts at once": func(b *bank) { leave(b, "n1", "n2", "n3") },
		"one after another": func(b *bank) {
			for _, id := range []string{"n1", "n2", "n3"} {
				leave(b, id)
			}
		},
		"the other hosts have drained": func(b *bank) {
			b.drain("n2")
			b.drain("n3")
			leave(b, "n1")
		},
		"a host that stalls": func(b *bank) {
			b.Partition("n3")
			if err := b.Node("n1").Remove(b.t.Context(), "n3"); !errors.Is(err, membership.ErrStatesAtRisk) {
				b.t.Errorf("Remove = %v, want ErrStatesAtRisk", err)
			}
			b.Heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 3, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				b.depositToMany()
				began := time.Now()
				depart(b)
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("the departure took %v", took)
				}

				elapse(10 * time.Second)
				states := 0
				for id, host := range b.hosts {
					if !b.Node(id).Out() {
						stats := host.Stats()
						states += stats.Active + stats.Dormant
					}
				}
				if states != departureKeys {
					t.Errorf("the members have %d of %d states", states, departureKeys)
				}
			})
		})
	}
}

func TestRemoveDoesNotWaitForACrashedHost(t *testing.T) {
	withBank(t, 3, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.depositToMany()
		b.Kill("n3")
		b.succeed(b.Node("n1").Remove(b.within(10*time.Second), "n3"))
	})
}
