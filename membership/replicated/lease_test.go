package replicated

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// delayLink sets the time that the messages from one node to another take.
func (c *cluster) delayLink(from, to string, d time.Duration) {
	c.Network().Change(from, to, func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = d, d })
}

// The request arrives after its call has ended and another write was acknowledged.
func TestLateWriteOfAClientKeepsALaterValue(t *testing.T) {
	writes := map[string]func(context.Context, *Store) error{
		opSet:   func(ctx context.Context, s *Store) error { return s.Set(ctx, "k", []byte("late")) },
		opClear: func(ctx context.Context, s *Store) error { return s.Clear(ctx, "k") },
		opImport: func(ctx context.Context, s *Store) error {
			_, err := s.Import(ctx, Entry{Key: "k", Values: []Value{{Data: []byte("late")}}}, true)
			return err
		},
	}
	tests := []struct {
		delay, giveUp time.Duration
		want          error // with context.Canceled, the caller has no deadline
	}{
		{700 * ms, time.Second, context.DeadlineExceeded}, // only the second attempt is late
		{1500 * ms, time.Second, context.DeadlineExceeded},
		{200 * ms, 100 * ms, context.DeadlineExceeded},
		{200 * ms, 100 * ms, context.Canceled},
		{700 * ms, 100 * ms, context.Canceled},
	}
	scenario(t, 3, func(c *cluster) {
		node, member := c.AddClient("client"), c.ownerOf("k")
		admin := NewAdmin(membership.Operator{Kernel: node.Kernel(), Node: member}, serverName)
		for op, write := range writes {
			for _, tt := range tests {
				for _, s := range []*Store{NewClient(node, serverName), admin} {
					c.ok(s.Set(c.Context(), "k", []byte("first")))
					c.delayLink("client", member, tt.delay)
					ctx := c.within(tt.giveUp)
					if tt.want == context.Canceled {
						ctx = c.canceledAfter(tt.giveUp)
					}
					if err := write(ctx, s); err != nil && !errors.Is(err, tt.want) {
						c.Errorf("%s, %+v: got %v", op, tt, err)
					}
					c.ok(c.store("n1").Set(c.Context(), "k", []byte("later")))

					elapse(tt.delay + ms)
					c.delayLink("client", member, 0)
					c.wantAmong("k", "later")
				}
			}
		}
	})
}

// A slowTimerContext ends only some time after its deadline, as any context can on a busy machine.
type slowTimerContext struct {
	context.Context
	deadline time.Time
}

func (c slowTimerContext) Deadline() (time.Time, bool) { return c.deadline, true }

// The transport has its own timer for the deadline of a call, which can fire before the context's timer.
func TestRequestThatOutlastsItsDeadlineSaysSo(t *testing.T) {
	requests := map[string]func(context.Context, *Store) error{
		"Set":   func(ctx context.Context, s *Store) error { return s.Set(ctx, "k", nil) },
		"Clear": func(ctx context.Context, s *Store) error { return s.Clear(ctx, "k") },
		"Get": func(ctx context.Context, s *Store) error {
			_, _, err := s.Get(ctx, "k")
			return err
		},
		"Import": func(ctx context.Context, s *Store) error {
			_, err := s.Import(ctx, Entry{Key: "k", Values: []Value{{}}}, false)
			return err
		},
	}
	scenario(t, 3, func(c *cluster) {
		client := c.addClient("client")
		c.ok(client.Set(c.Context(), "k", nil))
		for _, member := range []string{"n1", "n2", "n3"} {
			c.delayLink("client", member, 300*ms)
		}
		for name, request := range requests {
			ctx := slowTimerContext{c.within(200 * ms), time.Now().Add(100 * ms)}
			if err := request(ctx, client); !errors.Is(err, context.DeadlineExceeded) {
				c.Errorf("%s: got %v, want an error that matches context.DeadlineExceeded", name, err)
			}
		}
	})
}

func (c *cluster) canceledAfter(d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(c.Context())
	time.AfterFunc(d, cancel)
	return ctx
}

// wantAmong fails unless a key has the value, with or without siblings.
func (c *cluster) wantAmong(key, want string) {
	c.Helper()
	values, _, err := c.store("n1").Get(c.Context(), key)
	if !slices.ContainsFunc(values, func(v []byte) bool { return string(v) == want }) {
		c.Fatalf("got %q and %v, want %q among the values", values, err, want)
	}
}

// The caller cannot tell whether the member has yet to read the key.
func TestWriteThatLosesItsConnectionOutlastsItsLease(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client, member := c.addClient("client"), c.ownerOf("k")
		c.ok(client.Set(c.Context(), "k", []byte("first")))
		c.delayLink(member, "client", time.Minute)
		time.AfterFunc(100*ms, func() { c.Network().Reset("client", member) })

		start := time.Now()
		err := client.Set(c.Context(), "k", nil)
		if took := time.Since(start); !errors.Is(err, ErrUnavailable) || took != usualLease {
			c.Errorf("got %v after %v, want ErrUnavailable after %v", err, took, usualLease)
		}
	})
}

func TestCanceledWriteReturnsWithItsAnswerOrItsLease(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client, member := c.addClient("client"), c.ownerOf("k")
		c.ok(client.Set(c.Context(), "k", []byte("first")))
		check := func(ctx context.Context, want error, wantTime time.Duration) {
			c.Helper()
			start := time.Now()
			err := client.Set(ctx, "k", nil)
			if took := time.Since(start).Round(10 * ms); !errors.Is(err, want) || took != wantTime {
				c.Errorf("got %v after %v, want %v after %v", err, took, want, wantTime)
			}
		}

		ended := c.canceledAfter(0)
		<-ended.Done()
		check(ended, context.Canceled, 0)
		c.want(member, "k", "first")

		c.delayLink("client", member, 200*ms)
		check(c.canceledAfter(100*ms), nil, 200*ms)
		c.delayLink("client", member, 2*time.Second)
		check(c.canceledAfter(100*ms), context.Canceled, usualLease)
		check(c.within(100*ms), context.DeadlineExceeded, 100*ms)
	})
}

func TestWriteOfAClientTakesOneRoundTrip(t *testing.T) {
	for _, trip := range []time.Duration{60 * ms, 1200 * ms} {
		scenario(t, 3, func(c *cluster) {
			node, member := c.AddClient("client"), c.ownerOf("k")
			c.ok(NewClient(node, serverName).Set(c.Context(), "k", nil))
			c.delayLink("client", member, trip/2)
			c.delayLink(member, "client", trip/2)

			client := NewClient(node, serverName)
			check := func(name string, want time.Duration) {
				c.Helper()
				start := time.Now()
				c.ok(client.Set(c.Context(), "k", nil))
				if trips := time.Since(start) / trip; trips != want {
					c.Errorf("at %v, %s has taken %d round trips, want %d", trip, name, trips, want)
				}
			}
			check("the first write", 2)
			check("the second", 1)
			c.stopServer(member)()
			c.settle("n1")
			check("the first after the member's restart", 2)
			check("the next", 1)

			if got := requestsOf(opSet, node, c.Node(member)); len(got) != 1 || got[resultOK] != 5 {
				c.Errorf("the metrics have %v, want five successes", got)
			}
		})
	}
}

func TestLeaseEndsOnTheMemberFirst(t *testing.T) {
	received := time.Now()
	reading := clockReading{Run: 7, Age: time.Hour, Wall: 1000 * time.Hour}
	after := func(age, wall time.Duration) clockReading {
		return clockReading{Run: 7, Age: reading.Age + age, Wall: reading.Wall + wall}
	}
	for _, idle := range []time.Duration{0, time.Second, 30 * time.Minute} {
		now := received.Add(idle)
		lease, end := memberClock{reading: reading, received: received}.grant(now, now.Add(requestTimeout), 0)
		passed, soon := end.Sub(received), idle+100*ms
		slow := passed - passed/maxDrift

		tests := []struct {
			name  string
			at    clockReading
			holds bool
		}{
			{"a prompt write", after(soon, soon), true},
			{"a member whose clocks are slow", after(slow, slow), false},
			{"a member that was suspended", after(soon, passed), false},
			{"a member whose wall clock was set back", after(passed, -time.Hour), false},
			{"a member that has restarted", clockReading{Run: 8}, false},
		}
		for _, tt := range tests {
			if got := tt.at.before(lease); got != tt.holds {
				t.Errorf("after %v, for %s: the lease holds = %t, want %t", idle, tt.name, got, tt.holds)
			}
		}
	}
}

// The late Set finds no value. It is the newest write that waits for the key's turn, but the other began after its call.
func TestLateWriteReplacesNoWaitingWrite(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client, member := c.addClient("client"), c.ownerOf("k")
		c.ok(client.Clear(c.Context(), "k"))
		m, busy := c.store(member).member.Load(), &turn{key: "k", share: keyCapacity}
		_, err := m.turns.take(c.Context(), busy)
		c.ok(err)
		time.AfterFunc(2*time.Second, func() { m.turns.end(busy, false) })

		// The member never learns that the caller has given up.
		late := keyRequest{Key: []byte("k"), Values: []timedValue{{Data: []byte("late")}}, Lease: new(m.readClocks())}
		time.AfterFunc(time.Second, func() {
			_, _ = client.access.Load().backend.(*forwarder).gateway(member).ask(c.Context(), answerTimeout, opSet, late)
		})
		c.ok(c.store(member).Set(c.Context(), "k", []byte("later")))
		c.want(member, "k", "later")
	})
}
