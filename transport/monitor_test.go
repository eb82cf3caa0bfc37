package transport_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A MONITOR message that is processed after its connection has ended must not register a monitor.
func TestMonitorsOfDeadLinksAreForgotten(t *testing.T) {
	victim := node(t, "victim", nil)
	g := newGate()
	victim.Register("gate", g)
	e := newFakePeer(t, victim)
	awaitLinks(t, victim, 1)
	e.send(messages(
		named(wire.KindMonitor, "gate", wire.Msg{Corr: 1}), named(wire.KindCast, "gate", wire.Msg{}),
		named(wire.KindMonitor, "gate", wire.Msg{Corr: 2})))
	<-g.reached
	victim.Drop("evil", true)
	await(t, "the monitors of the link are forgotten", func() bool { return transport.Watchers(victim) == 0 })
	close(g.open)
	victim.Close() // waits for the reader
	if n := transport.Watchers(victim); n > 0 {
		t.Errorf("%d monitors are left", n)
	}
}

// A monitor beyond the per-connection limit fails with ErrOverload. The connection and the existing monitors are unaffected, and
// stopping one frees its slot.
func TestMonitorsBeyondTheLimitAreRefused(t *testing.T) {
	pair(t, func(w *world, a, b *transport.Kernel) {
		const most = 1 << 16
		record(w, b, "box", -1)
		var downs []error
		var mu sync.Mutex
		monitor := func() func() {
			return a.Monitor("b", "box", func(err error) { mu.Lock(); defer mu.Unlock(); downs = append(downs, err) })
		}
		stop := monitor()
		for i := range most - 1 {
			if monitor(); i%4096 == 0 {
				settle() // the race detector allows at most 8,128 goroutines
			}
		}
		settle()
		monitor()
		settle()
		if len(downs) != 1 || !errors.Is(downs[0], transport.ErrOverload) || transport.Watchers(b) != most {
			w.t.Fatalf("%d monitors are there and %d ended; want %d, and one that ended for want of room", transport.Watchers(b), len(downs), most)
		}
		for range 3000 { // each new monitor must get the freed slot
			stop()
			stop = monitor()
		}
		settle()
		if len(downs) != 1 || transport.Watchers(b) != most {
			w.t.Errorf("%d monitors are there and %d ended, after some were replaced", transport.Watchers(b), len(downs))
		}
	})
}

// Stopping many monitors must not take quadratic time.
func TestManyMonitorsEndQuickly(t *testing.T) {
	testenv.SkipUnderRace(t, "needs 60,000 monitors; smaller tests cover monitors")
	const n = 60_000
	victim := node(t, "victim", nil)
	g := newGate()
	close(g.open)
	victim.Register("gate", g)
	e := newFakePeer(t, victim)
	start := flood(n, func(i int) wire.Msg { return named(wire.KindMonitor, "gate", wire.Msg{Corr: uint64(i)}) })
	end := flood(n, func(i int) wire.Msg { return wire.Msg{Kind: wire.KindDemonitor, Corr: uint64(n - 1 - i)} })
	within(t, 10*time.Second, "making and ending many monitors", func() {
		e.send(append(append(start, end...), messages(named(wire.KindCast, "gate", wire.Msg{}))...))
		<-g.reached
	})
	if left := transport.Watchers(victim); left > 0 {
		t.Errorf("%d monitors are left", left)
	}
}

// A monitor's ID may be reused only after that monitor has ended.
func TestMonitorIDReuse(t *testing.T) {
	monitor, end := named(wire.KindMonitor, "hole", wire.Msg{Corr: 1}), wire.Msg{Kind: wire.KindDemonitor, Corr: 1}
	for cut, stream := range map[bool][]byte{false: messages(monitor, end, monitor, end, end), true: messages(monitor, monitor)} {
		victim := node(t, "victim", nil)
		victim.Register("hole", &hole{})
		e := newFakePeer(t, victim)
		e.send(stream)
		wait := 50 * time.Millisecond
		if cut {
			wait = 5 * time.Second // the wait ends with the connection, which a busy machine closes late
		}
		if e.isCutOff(wait) != cut {
			t.Errorf("cut off: %v, want %v", !cut, cut)
		}
	}
}

func TestDownWithoutReason(t *testing.T) {
	a, b, s := node(t, "a", nil), node(t, "b", nil), new(echo)
	if err := b.Register("s", s); err != nil {
		t.Fatal(err)
	}
	b.Down("s", s, nil) // without monitors
	if _, err := a.Connect(t.Context(), b.Addr()); err != nil {
		t.Fatal(err)
	}
	down := make(chan error, 1)
	defer a.Monitor("b", "s", func(err error) { down <- err })()
	await(t, "the monitor", func() bool { return transport.Watchers(b) == 1 })
	b.Down("s", s, nil)
	if err := <-down; !errors.Is(err, transport.ErrStopped) {
		t.Errorf("the monitor got %v, want ErrStopped", err)
	}
}
