package entity_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	timerNodes = 3
	timerKinds = 11
)

// A timerCluster hosts the kinds "t0", "t1" and so on, whose keys are dormant after each call.
type timerCluster struct {
	*clustertest.Cluster
	t     *testing.T
	store *faultyStore
	hosts map[string][]*entity.Host // by kind

	mu       sync.Mutex
	lateness []time.Duration // of each alarm that has run
}

type timer struct {
	Due time.Time `cbor:",omitzero"`
}

func setTimer(kind string) entity.Method[time.Duration, bool] {
	return entity.Method[time.Duration, bool]{Kind: kind, Name: "set"}
}

// withTimers runs test on an idle cluster. Only the first withHandlers kinds have handlers.
func withTimers(t *testing.T, s *faultyStore, withHandlers int, test func(*testing.T, *timerCluster)) {
	testenv.Bubble(t, func(t *testing.T) {
		c := &timerCluster{t: t, store: s, hosts: make(map[string][]*entity.Host)}
		c.Cluster = clustertest.Config{Node: func(c *membership.Config) { c.Dir = "" }}.New(t, timerNodes)
		for i := range timerKinds {
			k := entity.Kind[timer]{Name: "t" + strconv.Itoa(i), Store: c.store, Idle: time.Millisecond}
			if i < withHandlers {
				k.Handlers = c.handlers(k.Name)
			} else {
				k.Init = func(context.Context, *entity.Entity[timer]) error { return nil }
			}
			for _, node := range c.Nodes() {
				h, err := entity.Start(t.Context(), node, k)
				if err != nil {
					t.Fatal(err)
				}
				c.hosts[k.Name] = append(c.hosts[k.Name], h)
				elapse(7 * time.Millisecond) // so that the hosts are not in step
			}
		}
		elapse(5 * time.Second)
		test(t, c)
	})
}

func (c *timerCluster) handlers(kind string) []entity.Handler[timer] {
	return []entity.Handler[timer]{
		entity.Handle(setTimer(kind), func(_ context.Context, tx *entity.Tx[timer], d time.Duration) (bool, error) {
			tx.State.Due = time.Now().Add(d)
			return true, nil
		}),
		entity.Alarm(func(s *timer) time.Time { return s.Due }, func(_ context.Context, tx *entity.Tx[timer]) error {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.lateness = append(c.lateness, time.Since(tx.State.Due))
			tx.State.Due = time.Time{}
			return nil
		}),
	}
}

// wantPunctual sets one alarm after another, in all kinds but "t0", and returns their number.
func (c *timerCluster) wantPunctual() int {
	c.t.Helper()
	const alarms = 30
	for i := range alarms {
		kind := "t" + strconv.Itoa(1+i%(timerKinds-1))
		delay := time.Duration(10+i*67) * time.Millisecond // before and after the next poll
		if _, err := setTimer(kind).Call(c.t.Context(), c.Node("n1"), strconv.Itoa(i), delay); err != nil {
			c.t.Fatal(err)
		}
		elapse(delay + 613*time.Millisecond)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.lateness) != alarms || slices.Max(c.lateness) > 100*time.Millisecond {
		c.t.Errorf("the alarms were late by %v, want %d alarms and at most 100ms", c.lateness, alarms)
	}
	return alarms
}

func TestIdleNodeMakesFewStatements(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, withHandlers := range []int{timerKinds, 1} {
		t.Run(fmt.Sprint(withHandlers, " kinds with handlers"), func(t *testing.T) {
			withTimers(t, newFaultyStore(), withHandlers, func(t *testing.T, c *timerCluster) {
				const period = 5 * time.Minute // has several audits of each host
				c.store.operations.Store(0)
				elapse(period)
				rate := float64(c.store.operations.Load()) / period.Seconds() / timerNodes
				t.Logf("%.2f calls per second and node", rate)
				if rate == 0 || rate > 3 {
					t.Errorf("got %.2f calls per second and node, want some, and at most 3", rate)
				}
			})
		})
	}
}

func TestAlarmsOfDormantKeysArePunctual(t *testing.T) {
	withTimers(t, newFaultyStore(), timerKinds, func(t *testing.T, c *timerCluster) {
		c.store.changes.Store(0)
		alarms := c.wantPunctual()
		if n := int(c.store.changes.Load()); n != alarms {
			t.Errorf("got %d attempts to lease %d alarms, want one each", n, alarms)
		}
	})
}

// A node polls for all its kinds in one statement. Here every poll that includes the kind t0 has a
// fault.
func TestOneKindDoesNotDelayThePollsOfOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for name, fault := range map[string]func(context.Context) error{
		"fails":   func(context.Context) error { return errors.New("permission denied") },
		"hangs":   func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"is slow": func(ctx context.Context) error { return sleepOrCancel(ctx, 2*time.Second) },
	} {
		for path, s := range map[string]*faultyStore{"native": newFaultyStore(), "adapter": newFaultyStore().adapter()} {
			t.Run(name+"/"+path, func(t *testing.T) {
				withTimers(t, s, timerKinds, func(t *testing.T, c *timerCluster) {
					c.store.before(opPoll, func(ctx context.Context, op storeOp) error {
						if slices.Contains(op.kinds, "t0") {
							return fault(ctx)
						}
						return nil
					})
					c.wantPunctual()

					c.store.operations.Store(0)
					elapse(time.Minute)
					if rate := c.store.operations.Load() / 60 / timerNodes; rate > 6 {
						t.Errorf("got %d calls per second and node, want the other kinds to share their polls again", rate)
					}
				})
			})
		}
	}
}

func sleepOrCancel(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func TestPollsOmitKindsThatHaveStopped(t *testing.T) {
	withTimers(t, newFaultyStore(), timerKinds, func(t *testing.T, c *timerCluster) {
		for _, h := range c.hosts["t0"] {
			h.Close()
		}
		c.store.before(opPoll, func(_ context.Context, op storeOp) error {
			if slices.Contains(op.kinds, "t0") {
				t.Errorf("got a poll of the kinds %q", op.kinds)
			}
			return nil
		})
		c.wantPunctual() // although the kind that started the polls has closed

		for _, hosts := range c.hosts {
			for _, h := range hosts {
				h.Close()
			}
		}
		synctest.Wait()
		c.store.operations.Store(0)
		elapse(time.Minute)
		if n := c.store.operations.Load(); n > 0 {
			t.Errorf("got %d calls after all hosts closed", n)
		}
	})
}
