package liveness_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

func nobody(string) bool { return false }

// Broken links, loss, stalls and restarts leave a member with every kind of suppression in
// effect. None may outlast the bound once all other members are gone.
func TestIsolatedMemberDeclaresAllDownWithinBound(t *testing.T) {
	for seed := range testenv.Size[uint64](60, 300, 3000) {
		w := newWorld(seed)
		n := []int{2, 3, 3, 4, 5, 10, 16}[seed%7]
		w.converged(n)
		for range 1 + w.rng.IntN(4) {
			w.disturb()
			w.pass(time.Duration(w.rng.Int64N(40e9)))
		}
		w.loss, w.cut = 0, func(from, to *process) bool { return true }
		survivor := w.at["n0"]
		w.pass(max(survivor.stalled-w.now, 0))
		for _, p := range w.procs {
			p.silent = p != survivor
		}
		if w.rng.IntN(2) == 0 {
			w.in(15*time.Second, func() {
				for _, e := range survivor.list {
					survivor.handle(event{at: w.now, kind: linkSilent, to: survivor, from: e.peer})
				}
			})
		}
		bound := w.config.IsolationBound(n, false)
		w.pass(bound)
		for r := range survivor.d.Records().All() {
			if r.Node != survivor.id && r.Status != liveness.Down {
				t.Errorf("seed %d, %d members: %s is %s after %v of isolation", seed, n, r.Node, r.Status, bound)
				break
			}
		}
	}
}

// disturb starts a random fault that involves n0.
func (w *world) disturb() {
	n := len(w.at)
	switch other := w.at[fmt.Sprint("n", 1+w.rng.IntN(n-1))]; w.rng.IntN(5) {
	case 0:
		w.cut = func(a, b *process) bool { return a.index == 0 && b == other || b.index == 0 && a == other }
	case 1:
		w.cut = func(from, to *process) bool { return to.index == 0 && from != other }
	case 2:
		w.loss = w.rng.Float64() * 0.7
	case 3:
		w.stall(w.procs[0], time.Duration(w.rng.Int64N(20e9)))
	case 4:
		w.loss, w.cut = 0, func(_, _ *process) bool { return false }
		w.crash(other)
		w.pass(time.Second)
		w.restart(other, *other.d.Self(), 0)
		w.pass(time.Second)
	}
}

// If no surviving member trusts its own observations, a dead one must still be found.
func TestUnreachedMemberAccusesEventually(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	r.unreached = true
	r.pass(20*time.Second, all)
	r.pass(15*time.Second, silentOnly("a"))
	r.want("a", liveness.Alive)
	r.pass(25*time.Second, silentOnly("a"))
	r.want("a", liveness.Down)
	r.want("b", liveness.Alive)
}

// Reports that peers do not reach a member expire if no more arrive.
func TestReachReportsExpire(t *testing.T) {
	r := newRig(t, "a", "b")
	r.unreached = true
	r.pass(20*time.Second, all)
	r.pass(17*time.Second, nobody)
	if len(r.out.Accusations) == 0 {
		t.Error("no accusation after 17 s without an ack")
	}
}

// A peer that is no longer probed must not be told permanently that it is unreachable.
func TestIndirectReachExpires(t *testing.T) {
	r := newRig(t, "a", "b")
	reach := func() bool {
		r.d.Receive(r.now, "a", &liveness.Ping{Seq: 1}, &r.out)
		return r.out.Sends[len(r.out.Sends)-1].Msg.(*liveness.Ack).Reach
	}
	for reach() {
		r.out.Sends = nil
		r.pass(10*time.Millisecond, silentOnly("a"))
		for _, s := range r.out.Sends {
			if m, ok := s.Msg.(*liveness.PingReq); ok {
				r.d.Receive(r.now, "b", &liveness.Ack{Seq: m.Seq, Reach: true}, &r.out)
			}
		}
	}
	r.d.Unwatch("a")
	r.pass(62*time.Second, all)
	if !reach() {
		t.Error("a is still reported as unreachable a minute after its last probe")
	}
}

// The local health multiplier recovers without acks.
func TestHealthRecoversWithTime(t *testing.T) {
	r := newRig(t)
	r.now = r.now.Add(time.Minute)
	r.pass(5*time.Minute, all)
	r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1}, &r.out)
	r.d.Watch("a")
	r.d.Resize(2)
	r.pass(2100*time.Millisecond, nobody)
	if len(r.out.Accusations) == 0 {
		t.Error("probes are still slow five minutes after a stall")
	}
}

// A throttled process misses every deadline, so each call counts as a stall.
func TestAlwaysLateMemberDeclaresDeadPeersDown(t *testing.T) {
	for _, alive := range []bool{false, true} {
		r := newRig(t, "a", "b")
		for r.now.Sub(epoch) < 3*time.Minute {
			r.now = r.d.Deadline().Add(300 * time.Millisecond)
			r.out.Sends = nil
			r.d.Tick(r.now, &r.out)
			for _, s := range slices.Clone(r.out.Sends) {
				if m, ok := s.Msg.(*liveness.Ping); ok && alive {
					r.d.Receive(r.now, s.To, &liveness.Ack{Seq: m.Seq, Reach: true}, &r.out)
				}
			}
		}
		want := map[bool]liveness.Status{false: liveness.Down, true: liveness.Alive}[alive]
		r.want("a", want)
		r.want("b", want)
	}
}

// A firewall forgets all connections, and their replacements open one after another. The first brings a
// confirmation of a suspicion whose minimum timeout has passed.
func TestFirstLinkAfterSilenceDelaysExpiryOnce(t *testing.T) {
	tests := []struct {
		name    string
		answers func(string) bool
		want    liveness.Status
	}{
		{"all links were silent", nobody, liveness.Suspect},
		{"only the suspect was silent", silentOnly("b"), liveness.Down},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, "a", "b")
			relink := func() {
				r.d.Broke(r.now, "a", false, &r.out)
				r.d.Up(r.now, "a", &r.out)
			}
			r.pass(5*time.Second, all)
			r.patience("b")
			r.pass(2100*time.Millisecond, tt.answers)
			relink()
			r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Inc: 1}, &r.out)
			if !r.accuse("b", "a", false) {
				t.Fatal("the confirmation was ignored")
			}
			r.pass(900*time.Millisecond, tt.answers)
			r.want("b", tt.want)

			relink()
			r.pass(200*time.Millisecond, tt.answers)
			r.want("b", liveness.Down)
		})
	}
}
