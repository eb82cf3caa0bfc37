package liveness_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// A suspect must be notified directly, since it has little time to refute.
func TestSuspectIsNotifiedDirectly(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.pass(20*time.Second, func(id string) bool { return id != "a" || len(r.out.Accusations) > 0 })
	if len(r.out.Accusations) == 0 || r.out.Accusations[0].Target != "a" || r.out.Accusations[0].From != "me" {
		t.Fatalf("accusations %+v, want one of a by me", r.out.Accusations)
	}
	told := 0
	for _, s := range r.out.Sends {
		if ping, ok := s.Msg.(*liveness.Ping); ok && s.To == "a" && len(ping.Recs) == 1 && ping.Recs[0].Status == liveness.Suspect {
			told++
		}
	}
	if told == 0 {
		t.Error("a was not sent its Suspect record")
	}
}

// Hard evidence is a broken link followed by a refused dial. Neither is enough alone.
func TestHardEvidence(t *testing.T) {
	tests := []struct {
		name   string
		happen func(r *rig)
		want   liveness.Status
	}{
		{"a link ended and the next was refused", func(r *rig) {
			r.d.Broke(r.now, "a", true, &r.out)
			r.d.Unreachable(r.now, "a", true, &r.out)
		}, liveness.Down},
		{"there never was a link", func(r *rig) {
			r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 2}, &r.out)
			r.d.Unreachable(r.now, "a", true, &r.out)
		}, liveness.Alive},
		{"the link was given up by this end", func(r *rig) {
			r.d.Broke(r.now, "a", false, &r.out)
			r.d.Unreachable(r.now, "a", true, &r.out)
		}, liveness.Alive},
		{"the dial timed out", func(r *rig) {
			r.d.Broke(r.now, "a", true, &r.out)
			r.d.Unreachable(r.now, "a", false, &r.out)
		}, liveness.Alive},
		{"there is a link again", func(r *rig) {
			r.d.Broke(r.now, "a", true, &r.out)
			r.d.Up(r.now, "a", &r.out)
			r.d.Unreachable(r.now, "a", true, &r.out)
		}, liveness.Alive},
		{"the node restarted meanwhile", func(r *rig) {
			r.d.Broke(r.now, "a", true, &r.out)
			r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 2}, &r.out)
			r.d.Unreachable(r.now, "a", true, &r.out)
		}, liveness.Alive},
		{"it was counted, and the node objected", func(r *rig) {
			r.accuse("a", "b", true)
			r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Inc: 1}, &r.out)
			r.accuse("a", "c", true)
		}, liveness.Suspect},
		{"an accusation is about an earlier incarnation", func(r *rig) {
			old := liveness.Accusation{Target: "a", Epoch: 1, From: "b", Hard: true}
			r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Inc: 1}, &r.out)
			r.d.Accused(r.now, old, &r.out)
		}, liveness.Alive},
		{"the accusers are strangers", func(r *rig) {
			for _, from := range []string{"x", "y", "z"} {
				r.accuse("a", from, true)
			}
		}, liveness.Alive},
		{"the accuser is itself a suspect", func(r *rig) {
			r.d.Learn(r.now, &liveness.Rec{Node: "b", Epoch: 1, Status: liveness.Suspect}, &r.out)
			r.accuse("a", "b", true)
		}, liveness.Alive},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, "a", "b", "c", "d", "e", "f")
			if tt.want == liveness.Down {
				r.accuse("a", "b", true)
				r.accuse("a", "c", true)
			}
			tt.happen(r)
			r.want("a", tt.want)
		})
	}
}

// A process that is being killed may still accept a connection, and drop it a moment
// later. That must not hide the crash until the next probe.
func TestDyingProcessIsDialedAgain(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.d.Broke(r.now, "a", true, &r.out)
	for range 10 {
		r.d.Unreachable(r.now, "a", false, &r.out)
		r.out.Dials = nil
		r.pass(24*time.Millisecond, all)
		if len(r.out.Dials) != 0 {
			t.Error("dials again at once")
		}
		r.pass(time.Millisecond, all)
		if len(r.out.Dials) == 0 {
			break
		}
		if r.now.Sub(epoch) == 50*time.Millisecond {
			r.d.Unreachable(r.now, "a", true, &r.out)
			if len(r.out.Accusations) == 0 {
				t.Error("a refused dial caused no accusation")
			}
			r.d.Broke(r.now, "a", true, &r.out)
		}
	}
	if took := r.now.Sub(epoch); took != 175*time.Millisecond {
		t.Errorf("redialing lasted %v, want 50 ms and four more dials after the link broke again", took)
	}
}

// A quorum is three accusers, or a majority of the possible ones. In a cluster of three,
// it is both survivors.
func TestQuorum(t *testing.T) {
	for members, want := range map[int]int{2: 1, 3: 2, 4: 2, 5: 3, 6: 3, 100: 3} {
		t.Run(fmt.Sprint(members), func(t *testing.T) {
			var others []string
			for i := range members - 1 {
				others = append(others, fmt.Sprint("n", i))
			}
			r := newRig(t, others...)
			for votes := 1; votes < want; votes++ {
				r.accuse("n0", fmt.Sprint("n", votes), true)
				r.want("n0", liveness.Suspect)
			}
			r.d.Broke(r.now, "n0", true, &r.out)
			r.d.Unreachable(r.now, "n0", true, &r.out)
			r.pass(900*time.Millisecond, all) // until it is this member's turn to accuse
			r.want("n0", liveness.Down)
			if len(r.out.Accusations) != 1 {
				t.Errorf("got %v, want one accusation", r.out.Accusations)
			}
		})
	}
}

// A new member watches only a few peers, and must not treat a single accuser as a quorum.
func TestQuorumOfNewcomer(t *testing.T) {
	r := newRig(t, "a")
	r.d.Resize(100)
	r.d.Learn(r.now, &liveness.Rec{Node: "b", Epoch: 1}, &r.out)
	r.accuse("b", "a", true)
	r.want("b", liveness.Suspect)
}

// A suspect that does not refute is declared down when its suspicion times out, and not
// before. Each further accuser shortens the timeout, from 6 down to 1 times Alpha *
// log10(members) probe intervals.
func TestSuspicionTimeout(t *testing.T) {
	tests := []struct {
		reporters string
		least     time.Duration
		most      time.Duration
	}{
		{"b", 6 * time.Second, 7 * time.Second},
		{"b c", 3500 * time.Millisecond, 4500 * time.Millisecond},
		{"b c d", 2 * time.Second, 3 * time.Second},
		{"b c d e", time.Second, 2 * time.Second},
		{"b b b b", 6 * time.Second, 7 * time.Second},
		{"hard", time.Second, 2 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.reporters, func(t *testing.T) {
			r := newRig(t, "a", "b", "c", "d", "e", "f", "hard")
			r.d.Unwatch("a") // the member does not probe a itself
			for from := range strings.FieldsSeq(tt.reporters) {
				r.accuse("a", from, from == "hard")
			}
			r.pass(tt.least, all)
			r.want("a", liveness.Suspect)
			r.pass(tt.most-tt.least, all)
			r.want("a", liveness.Down)
			if len(r.out.Recs) != 1 || r.out.Recs[0].Node != "a" {
				t.Errorf("tells others %v, want that a is down", r.out.Recs)
			}
		})
	}
}

// A peer that accuses a member repeatedly must not make it flood the cluster with
// refutations.
func TestRefutationsAreRateLimited(t *testing.T) {
	r := newRig(t, "a")
	for range 100 {
		r.accuse("me", "a", true)
	}
	if n := len(r.out.Recs); n != 3 {
		t.Errorf("sent %d refutations for one accuser in a probe interval, want 3", n)
	}
}

// A member that was paused has not yet read the messages that arrived meanwhile. It must
// not count the pause toward timeouts, or accuse anyone immediately afterward.
func TestPauseDoesNotExpireSuspicions(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f")
	r.d.Unwatch("a")
	r.accuse("a", "b", false) // a has a timeout of 6 intervals
	r.accuse("c", "d", false)
	r.accuse("c", "e", false)
	r.accuse("c", "f", false)
	r.accuse("c", "b", false) // c has one interval, plus half of one on members that did not accuse it
	r.pass(1490*time.Millisecond, silentOnly("c"))
	r.want("c", liveness.Suspect)
	r.now = r.now.Add(time.Minute)
	r.d.Tick(r.now, &r.out)
	r.d.Learn(r.now, &liveness.Rec{Node: "c", Epoch: 1, Status: liveness.Down}, &r.out)
	accused := len(r.out.Accusations)
	r.d.Broke(r.now, "b", true, &r.out)
	r.d.Unreachable(r.now, "b", true, &r.out)
	r.pass(900*time.Millisecond, silentOnly("c"))
	r.want("c", liveness.Suspect)
	if len(r.out.Accusations) != accused {
		t.Errorf("sent the accusations %+v immediately after the pause", r.out.Accusations[accused:])
	}
	r.pass(1100*time.Millisecond, silentOnly("c"))
	r.want("c", liveness.Down)
	r.want("a", liveness.Suspect)
	if len(r.out.Accusations) == accused {
		t.Error("the member never reported that b refuses connections")
	}
	r.pass(4*time.Second, all)
	r.want("a", liveness.Down)
}

// Members that are down cannot accuse, so they do not count toward the quorum.
func TestQuorumExcludesDownMembers(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e")
	for id := range strings.FieldsSeq("c d e") {
		r.d.Broke(r.now, id, true, &r.out)
		r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1, Status: liveness.Down}, &r.out)
		r.want(id, liveness.Down)
	}
	r.accuse("a", "b", true)
	r.want("a", liveness.Suspect)
	r.d.Broke(r.now, "a", true, &r.out)
	r.d.Unreachable(r.now, "a", true, &r.out)
	r.pass(100*time.Millisecond, all)
	r.want("a", liveness.Down)
}

// In a small cluster, the timeout reaches its minimum once all possible accusers have
// accused the node, even if there is only one.
func TestSuspicionTimeoutInSmallCluster(t *testing.T) {
	for _, others := range []string{"a", "a b"} {
		t.Run(others, func(t *testing.T) {
			r := newRig(t, strings.Fields(others)...)
			r.patience("a")
			if others == "a b" {
				r.accuse("a", "b", false)
			}
			r.pass(900*time.Millisecond, silentOnly("a"))
			r.want("a", liveness.Suspect)
			r.pass(200*time.Millisecond, silentOnly("a"))
			r.want("a", liveness.Down)
		})
	}
}

// Operators need to know which members failed to reach a node that is down.
func TestReasonNamesTheAccusers(t *testing.T) {
	for reporters, want := range map[string]string{"b c": "suspicion timed out; reported by b, c", "": "suspicion timed out; reported by another member"} {
		r := newRig(t, "a", "b", "c", "d")
		r.d.Unwatch("a")
		r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Status: liveness.Suspect}, &r.out)
		for from := range strings.FieldsSeq(reporters) {
			r.accuse("a", from, false)
		}
		r.pass(7*time.Second, all)
		if last := r.out.Changes[len(r.out.Changes)-1]; last.New.Status != liveness.Down || last.Why != want {
			t.Errorf("a is %s: %q, want it down: %q", last.New.Status, last.Why, want)
		}
	}
}

func TestSuspicionTimeoutGrowsWithAlpha(t *testing.T) {
	r := newRigOf(t, liveness.Config{Alpha: 2}, "a", "b", "c", "d", "e", "f")
	r.d.Resize(100)
	r.d.Unwatch("a")
	r.accuse("a", "b", false)
	r.pass(24*time.Second, all)
	r.want("a", liveness.Suspect)
	r.pass(time.Second, all)
	r.want("a", liveness.Down)
}

// The first accuser declares the suspect down. The others do so only if no declaration
// arrives, one after another at short intervals.
func TestDownDeclarationsAreStaggered(t *testing.T) {
	others := strings.Fields("a b c d e f g h i j k l")
	var least, most time.Duration
	for i, id := range others {
		r := newRig(t, others...)
		r.d.Resize(8)
		r.d.Unwatch(id)
		r.accuse(id, others[(i+1)%12], false)
		for len(r.out.Recs) == 0 {
			r.pass(time.Millisecond, all)
		}
		took := r.now.Sub(epoch)
		if least, most = min(least, took), max(most, took); i == 0 {
			least = took
		}
	}
	if least != 6500*time.Millisecond || most <= least || most > 6600*time.Millisecond {
		t.Errorf("declared nodes down after %v to %v, want steps of 25 ms from 6.5 s", least, most)
	}
	r := newRig(t, "a", "b", "c", "d", "e", "f", "g")
	r.patience("a")
	r.pass(5900*time.Millisecond, silentOnly("a"))
	r.want("a", liveness.Suspect)
	r.pass(200*time.Millisecond, silentOnly("a"))
	r.want("a", liveness.Down)
}

// An accuser counts once, however often it accuses, with or without hard evidence.
func TestAccusersAreCountedOnce(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f")
	for i := range 6 {
		if novel := r.accuse("a", "b", i > 0); novel != (i < 2) {
			t.Errorf("accusation %d is new: %t", i+1, novel)
		}
		r.pass(100*time.Millisecond, all)
	}
	r.want("a", liveness.Suspect)
}

// A node that is already down is neither dialed nor probed indirectly.
func TestDownNodeIsNotProbedIndirectly(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.d.Broke(r.now, "a", true, &r.out)
	r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Status: liveness.Down}, &r.out)
	r.want("a", liveness.Down)
	r.out.Dials, r.out.Sends = nil, nil
	if r.accuse("a", "b", true) {
		t.Error("an accusation of a node that is down counts as new")
	}
	r.d.Unreachable(r.now, "a", false, &r.out)
	r.d.Up(r.now, "a", &r.out)
	r.d.Broke(r.now, "a", true, &r.out)
	r.pass(10*time.Second, silentOnly("a"))
	if n := count[*liveness.PingReq](r, ""); n != 0 || len(r.out.Dials) != 0 {
		t.Errorf("sent %d indirect probe requests, and dialed %v", n, r.out.Dials)
	}
}

// Only a few members verify each accusation, and they differ from suspect to suspect. The
// next few do so only if the suspicion is still open after more than a probe interval.
func TestFewMembersVerifyEachAccusation(t *testing.T) {
	others := strings.Fields("a b c d e f g h i j k l")
	r := newRig(t, others...)
	looked := 0
	for _, id := range others {
		r.accuse(id, others[(len(id)+int(id[0]))%12], false)
	}
	r.pass(time.Millisecond, all)
	for _, id := range others {
		looked += min(count[*liveness.Ping](r, id), 1)
	}
	if looked == 0 || looked > 8 {
		t.Errorf("immediately verified %d of 12 suspects, want about four", looked)
	}
	later := func(d time.Duration) (n int) {
		r.pass(epoch.Add(d).Sub(r.now), all)
		for _, id := range others {
			n += min(count[*liveness.Ping](r, id), 1)
		}
		return n
	}
	before, after := later(1200*time.Millisecond), later(1300*time.Millisecond)
	if before > looked+4 || after < before+2 { // a few are due for a regular probe anyway
		t.Errorf("has looked at %d, %d and %d of them after 1, 1200 and 1300 ms", looked, before, after)
	}
}

// Once four members have accused a node, no other member needs to verify it.
func TestConfirmedAccusationIsNotVerified(t *testing.T) {
	others := strings.Fields("a b c d e f g h i j k l")
	for reporters, looks := range map[int]bool{3: true, 4: false} {
		looked := 0
		for i, id := range others {
			r := newRig(t, others...)
			for j := range reporters {
				r.accuse(id, others[(i+j+1)%12], false)
			}
			r.pass(time.Millisecond, all)
			looked += count[*liveness.Ping](r, id)
		}
		if looked > 0 != looks {
			t.Errorf("of 12 suspects with %d accusers each, verified %d", reporters, looked)
		}
	}
}

// Hard evidence applies only to the incarnation at which it was observed.
func TestRefutationDiscardsHardEvidence(t *testing.T) {
	spoke := 0
	for id := range strings.FieldsSeq("a b c d e f g h i j k l") {
		r := newRig(t, strings.Fields("a b c d e f g h i j k l")...)
		r.d.Broke(r.now, id, true, &r.out)
		r.d.Unreachable(r.now, id, true, &r.out)
		spoke += len(r.out.Accusations)
		r.out.Accusations = nil
		r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1, Inc: 1}, &r.out)
		r.pass(500*time.Millisecond, all)
		if len(r.out.Accusations) != 0 {
			t.Errorf("accused %s after its refutation: %+v", id, r.out.Accusations)
		}
	}
	if spoke == 0 || spoke == 12 {
		t.Errorf("is among the first to speak about %d of 12 nodes", spoke)
	}
}

// A node that contacts a member receives that member's Suspect or Down record of it.
func TestSuspectReceivesItsOwnRecord(t *testing.T) {
	r := newRig(t, "a", "b")
	r.accuse("a", "b", false)
	r.out.Sends = nil
	r.d.Receive(r.now, "a", &liveness.Ping{Seq: 1}, &r.out)
	if ack := r.out.Sends[0].Msg.(*liveness.Ack); len(ack.Recs) != 1 || ack.Recs[0].Status != liveness.Suspect {
		t.Errorf("a ping is answered with %+v", ack)
	}
	r.out.Sends = nil
	r.d.Learn(r.now, &liveness.Rec{Node: "c", Epoch: 1, Status: liveness.Down}, &r.out)
	r.d.Up(r.now, "c", &r.out)
	if len(r.out.Sends) != 1 || r.out.Sends[0].To != "c" || len(r.out.Sends[0].Msg.(*liveness.Ping).Recs) != 1 {
		t.Errorf("a link to a node that was down begins with %+v", r.out.Sends)
	}
}

// A refutation that arrives with an Ack is gossiped on. A suspicion is not, since other
// members spread it.
func TestRecordsPiggybackedOnAcks(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.d.Receive(r.now, "a", &liveness.Ack{Recs: []*liveness.Rec{{Node: "b", Epoch: 1, Status: liveness.Suspect}}}, &r.out)
	if len(r.out.Recs) != 0 {
		t.Errorf("tells others %+v", r.out.Recs[0])
	}
	r.d.Receive(r.now, "a", &liveness.Ack{Recs: []*liveness.Rec{{Node: "b", Epoch: 1, Inc: 1}}}, &r.out)
	if len(r.out.Recs) != 1 || r.out.Recs[0].Node != "b" {
		t.Errorf("tells others %+v, want that b lives", r.out.Recs)
	}
	self := *r.d.Self()
	self.Status = liveness.Suspect
	r.out.Sends = nil
	r.d.Receive(r.now, "a", &liveness.Ping{Recs: []*liveness.Rec{&self}}, &r.out)
	if ack := r.out.Sends[0].Msg.(*liveness.Ack); len(ack.Recs) != 1 || ack.Recs[0] != r.d.Self() {
		t.Errorf("replied to a suspicion of itself with %+v", ack)
	}
}

// A member that has suspected a node for half a probe interval accepts a Down record
// immediately.
func TestDownRecordAfterSuspicion(t *testing.T) {
	for after, want := range map[time.Duration]liveness.Status{400 * time.Millisecond: liveness.Suspect, 600 * time.Millisecond: liveness.Down} {
		r := newRig(t, "a", "b", "c")
		r.pass(time.Minute, all)
		r.accuse("a", "b", false)
		r.pass(after, all)
		r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Status: liveness.Down}, &r.out)
		r.want("a", want)
	}
}

// A member that has lost its link to a node accepts the node's Down record immediately,
// and otherwise after half a probe interval. It forwards the record once.
func TestDownRecordFromPeer(t *testing.T) {
	down := &liveness.Rec{Node: "a", Epoch: 1, Status: liveness.Down}
	r := newRig(t, "a", "b")
	if first, again := r.d.Learn(r.now, down, &r.out), r.d.Learn(r.now, down, &r.out); !first || again {
		t.Errorf("the record is new: %t, then %t", first, again)
	}
	r.want("a", liveness.Suspect)
	r.pass(499*time.Millisecond, silentOnly("a"))
	r.want("a", liveness.Suspect)
	r.pass(time.Millisecond, silentOnly("a"))
	r.want("a", liveness.Down)
	if len(r.out.Recs) != 0 {
		t.Errorf("gossiped %+v, which it had learned from a peer", r.out.Recs[0])
	}
	r = newRig(t, "a", "b", "c", "d", "e")
	r.d.Broke(r.now, "a", true, &r.out)
	r.d.Learn(r.now, down, &r.out)
	r.want("a", liveness.Down)
}

// Once four members have accused a node, a fifth does not add its accusation.
func TestFourAccusersSuffice(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e")
	for from := range strings.FieldsSeq("b c d e") {
		r.accuse("a", from, false)
	}
	r.pass(1200*time.Millisecond, silentOnly("a"))
	r.want("a", liveness.Suspect)
	if len(r.out.Accusations) != 0 {
		t.Errorf("added a fifth accusation: %+v", r.out.Accusations)
	}
	r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Inc: 1}, &r.out)
	if p := r.d.Penalty(r.now, "a"); p != 1 {
		t.Errorf("a came back after four members did not reach it, and has a penalty of %v", p)
	}
	for from := range strings.FieldsSeq("a c d") {
		r.accuse("b", from, false)
	}
	r.pass(1200*time.Millisecond, silentOnly("b"))
	if len(r.out.Accusations) != 1 {
		t.Errorf("with three accusers of b, got the accusations %+v, want one", r.out.Accusations)
	}
	r.accuse("c", "a", false)
	r.accuse("c", "d", false)
	r.accuse("c", "e", false)
	r.d.Learn(r.now, &liveness.Rec{Node: "c", Epoch: 1, Inc: 1}, &r.out)
	if p := r.d.Penalty(r.now, "c"); p != 0 {
		t.Errorf("c refuted three accusers, and has a penalty of %v", p)
	}
}
