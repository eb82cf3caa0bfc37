package liveness_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

// A member probes the nodes that it watches, in turn, and no others.
func TestWatch(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.d.Watch("me")
	r.d.Unwatch("b")
	r.d.Unwatch("nobody")
	r.pass(20*time.Second, all)
	pings := make(map[string]int)
	for _, s := range r.out.Sends {
		pings[s.To]++
	}
	if len(pings) != 2 || pings["a"] < 9 || pings["c"] < 9 {
		t.Errorf("probes %v, want a and c 10 times", pings)
	}
}

// A member that receives a PingReq pings the target and forwards its Ack, or sends a Nack
// if none arrives in time.
func TestIndirectProbe(t *testing.T) {
	r := newRig(t, "a", "b")
	last := func() liveness.Send { return r.out.Sends[len(r.out.Sends)-1] }
	r.d.Receive(r.now, "a", &liveness.PingReq{Seq: 5, Target: "b"}, &r.out)
	ping, _ := last().Msg.(*liveness.Ping)
	if last().To != "b" || ping == nil || ping.For != "a" {
		t.Fatalf("sends %+v, want a ping to b for a", last())
	}
	r.d.Receive(r.now, "b", &liveness.Ack{Seq: ping.Seq, Reach: true}, &r.out)
	if ack, _ := last().Msg.(*liveness.Ack); last().To != "a" || ack == nil || ack.Seq != 5 || !ack.Reach {
		t.Errorf("sends %+v, want the answer to a", last())
	}

	r.d.Receive(r.now, "a", &liveness.PingReq{Seq: 6, Target: "far"}, &r.out)
	if len(r.out.Dials) != 1 || r.out.Dials[0] != "far" {
		t.Errorf("dials %v, want the node that it has no link to", r.out.Dials)
	}
	r.out.Sends = nil
	r.pass(500*time.Millisecond, func(string) bool { return false })
	nacks := 0
	for _, s := range r.out.Sends {
		if nack, ok := s.Msg.(*liveness.Nack); ok && s.To == "a" && nack.Seq == 6 {
			nacks++
		}
	}
	if nacks != 1 {
		t.Errorf("sent %d Nacks, in %+v", nacks, r.out.Sends)
	}
	r.d.Up(r.now, "far", &r.out)
	ping, _ = last().Msg.(*liveness.Ping)
	if last().To != "far" || ping == nil {
		t.Fatalf("sends %+v, want the ping once there is a link", last())
	}
	r.pass(400*time.Millisecond, func(string) bool { return false })
	r.d.Receive(r.now, "far", &liveness.Ack{Seq: ping.Seq}, &r.out)
	if ack, _ := last().Msg.(*liveness.Ack); last().To != "a" || ack == nil || ack.Seq != 6 {
		t.Errorf("sends %+v, want the late answer to a", last())
	}
	r.d.Receive(r.now, "a", &liveness.PingReq{Seq: 7, Target: "me"}, &r.out)
	if ack, _ := last().Msg.(*liveness.Ack); last().To != "a" || ack == nil || ack.Seq != 7 {
		t.Errorf("sends %+v, want an answer for itself", last())
	}
}

// The Ack for an indirect probe, or for a ping that only carries a record, must not
// complete one of the member's own probes.
func TestAcksMatchTheirProbes(t *testing.T) {
	r := newRig(t, "a", "b", "c", "gone")
	last := func() liveness.Send { return r.out.Sends[len(r.out.Sends)-1] }
	r.d.Broke(r.now, "gone", false, &r.out) // starts a probe of that node
	r.d.Receive(r.now, "a", &liveness.PingReq{Seq: 5, Target: "b"}, &r.out)
	r.d.Receive(r.now, "b", &liveness.Ack{Seq: last().Msg.(*liveness.Ping).Seq, Reach: true}, &r.out)
	if ack, _ := last().Msg.(*liveness.Ack); last().To != "a" || ack == nil {
		t.Errorf("sends %+v, want the answer to a", last())
	}
	r.d.Broke(r.now, "b", false, &r.out)
	r.d.Learn(r.now, &liveness.Rec{Node: "c", Epoch: 0}, &r.out)
	r.d.Learn(r.now, &liveness.Rec{Node: "c", UID: liveness.UID{1}}, &r.out) // older than the current record of c
	r.d.Receive(r.now, "c", &liveness.Ack{Seq: last().Msg.(*liveness.Ping).Seq, Reach: true}, &r.out)
	r.pass(1100*time.Millisecond, func(id string) bool { return id == "a" || id == "c" })
	if n := len(r.out.Accusations); n != 2 {
		t.Errorf("got the accusations %+v, want one for each dead node", r.out.Accusations)
	}
}

// A helper sends one Nack, early enough to reach the requester in time, and frees the
// request's slot after a probe interval.
func TestIndirectProbeExpires(t *testing.T) {
	r := newRig(t, "a")
	for i := range 64 {
		r.d.Receive(r.now, "a", &liveness.PingReq{Seq: uint32(i), Target: "far"}, &r.out)
	}
	for _, tt := range []struct {
		after time.Duration
		nacks int
	}{{399 * time.Millisecond, 0}, {401 * time.Millisecond, 64}, {1100 * time.Millisecond, 64}} {
		r.pass(epoch.Add(tt.after).Sub(r.now), nobody)
		if n := count[*liveness.Nack](r, "a"); n != tt.nacks {
			t.Errorf("sent %d Nacks within %v, want %d", n, tt.after, tt.nacks)
		}
	}
	r.out.Dials = nil
	r.d.Receive(r.now, "a", &liveness.PingReq{Seq: 99, Target: "far"}, &r.out)
	if len(r.out.Dials) != 1 {
		t.Error("does not help any more")
	}
}

// A flood of PingReqs for arbitrary targets causes a bounded number of dials.
func TestIndirectProbesAreBounded(t *testing.T) {
	r := newRig(t, "a")
	for i := range 10_000 {
		r.d.Receive(r.now, "a", &liveness.PingReq{Seq: uint32(i), Target: fmt.Sprint("x", i)}, &r.out)
	}
	if n := len(r.out.Dials); n > 64 {
		t.Errorf("dials %d nodes", n)
	}
}

// A member that cannot dial a node that others can reach must not start an indirect probe
// after each failed dial, since each probe starts another dial.
func TestFailedDialsDoNotLoop(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.d.Broke(r.now, "a", false, &r.out)
	const periods = 10
	for range periods * 20 {
		r.d.Unreachable(r.now, "a", true, &r.out)
		for _, s := range r.out.Sends {
			if m, ok := s.Msg.(*liveness.PingReq); ok {
				r.d.Receive(r.now, s.To, &liveness.Ack{Seq: m.Seq, Reach: true}, &r.out)
			}
		}
		r.out.Sends = nil
		r.pass(time.Second/20, all)
	}
	if n := len(r.out.Dials); n > 2*periods {
		t.Errorf("dials %d times in %d periods", n, periods)
	}
}

// Members synchronize their round counters. That must neither speed the counters up nor
// slow them down, or rounds would not last one probe interval.
func TestRoundCounterKeepsPace(t *testing.T) {
	names := [...]string{"a", "b", "c"}
	var members [len(names)]*liveness.Detector
	now := epoch
	for i, id := range names {
		members[i] = liveness.New(now, liveness.Config{}, liveness.Rec{Node: id}, rand.New(rand.NewPCG(7, uint64(i))))
		now = now.Add(time.Second / 200)
	}
	var round uint32
	const minutes = 10
	for i := range minutes * 60 * 100 {
		now = now.Add(9_999_937 * time.Nanosecond) // not a divisor of the counter's step
		from, to := i%len(names), (i+1+i/len(names)%2)%len(names)
		var out liveness.Output
		for _, d := range members {
			d.Tick(now, &out)
		}
		members[from].Receive(now, "x", &liveness.Ping{}, &out)
		round = out.Sends[0].Msg.(*liveness.Ack).Round
		members[to].Receive(now, names[from], &liveness.Ping{Round: round}, &out)
	}
	if most := uint32(now.Sub(epoch)*64/time.Second) + 1; round > most || round < most-3 {
		t.Errorf("after %d minutes three members have counted to %d, want %d or little less", minutes, round, most)
	}
}

// All members must agree on the probe schedule: in round r, each probes the member 1 + r mod
// n places ahead. A member with a different order would take over the wrong turns from
// unresponsive nodes.
func TestProbeSchedule(t *testing.T) {
	circle := strings.Fields("me a b c d e f")
	r := newRig(t, circle[1:]...)
	slices.SortFunc(circle, func(a, b string) int { return cmp.Compare(merkle.Place(a), merkle.Place(b)) })
	r.pass(20*time.Second, all)
	for _, s := range r.out.Sends {
		round := int(s.Msg.(*liveness.Ping).Round / 64)
		if want := circle[(slices.Index(circle, "me")+1+round%6)%7]; s.To != want {
			t.Errorf("probes %s in round %d, want %s", s.To, round, want)
		}
	}
	if len(r.out.Sends) < 19 {
		t.Errorf("has %d turns in 20 Periods", len(r.out.Sends))
	}
}

// A peer with an erratic round counter must neither stop a member's probes nor move its
// counter backward.
func TestRoundCounterWrapsAround(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	receive := func(count uint32) uint32 {
		r.d.Receive(r.now, "a", &liveness.Ping{Round: count}, &r.out)
		return r.out.Sends[len(r.out.Sends)-1].Msg.(*liveness.Ack).Round
	}
	count := receive(0)
	for range 1000 {
		ahead := count + 1<<30
		if got := receive(ahead); got != ahead {
			t.Fatalf("the round counter is %d after receiving %d; it was %d before", got, ahead, count)
		}
		if got := receive(count); got != ahead {
			t.Fatalf("the round counter went from %d to %d because a peer was behind", ahead, got)
		}
		count = ahead
	}
	r.out.Sends = nil
	r.pass(9*time.Second, all)
	if n := len(r.out.Sends); n < 8 || n > 10 {
		t.Errorf("probes others %d times in 9 Periods", n)
	}
}

// A member with poor local health uses longer timeouts, and recovers as its probes
// succeed.
func TestHealth(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	noticed := func() time.Duration {
		began := r.now
		for accused := len(r.out.Accusations); len(r.out.Accusations) == accused; {
			r.pass(100*time.Millisecond, silentOnly("a"))
		}
		r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Inc: r.out.Accusations[len(r.out.Accusations)-1].Inc + 1}, &r.out)
		return r.now.Sub(began)
	}
	r.now = r.now.Add(20 * time.Second)
	if ill := noticed(); ill < 6*time.Second {
		t.Errorf("accused a silent node after only %v, right after its own pause", ill)
	}
	r.pass(30*time.Second, all)
	if well := noticed(); well > 5500*time.Millisecond {
		t.Errorf("needs %v to notice a silent node, when it is well: four turns and a Period", well)
	}
}

// After a pause, a member raises its local health multiplier by the number of probe
// intervals that it missed, which lengthens its probe timeout.
func TestPauseExtendsProbeTimeout(t *testing.T) {
	for stood, ill := range map[time.Duration]int{
		0: 0, 1500 * time.Millisecond: 2, 2 * time.Second: 2, 3 * time.Second: 3, time.Minute: 8,
	} {
		r := newRig(t, "a")
		r.now = r.now.Add(stood)
		r.d.Tick(r.now, &r.out)
		want := time.Duration(ill+1) * 31 * time.Second / 32
		if got := r.patience("a"); got < want || got > want+20*time.Millisecond {
			t.Errorf("after a pause of %v, the member accused a node after %v, want %v", stood, got, want)
		}
	}
}

// If the helpers of an indirect probe do not reply either, the fault may be local.
func TestMissingNacksExtendProbeTimeout(t *testing.T) {
	for _, helpless := range []bool{false, true} {
		r := newRig(t, "a", "b", "c", "d", "e")
		r.rtt, r.helpless = time.Millisecond, helpless
		r.pass(10*time.Second, all)
		for len(r.out.Accusations) == 0 {
			r.pass(10*time.Millisecond, silentOnly("a"))
		}
		if slow := r.patience("b") > 1500*time.Millisecond; slow != helpless {
			t.Errorf("helpers are silent: %t; it waits longer for the next: %t", helpless, slow)
		}
	}
}

// The fault may also be local if three live peers, or a majority of a small cluster,
// report that they cannot reach this member.
func TestUnreachableMemberSuspectsNoOne(t *testing.T) {
	for unreached, accuses := range map[int]bool{2: true, 3: false} {
		r := newRig(t, "a", "b", "c", "d", "e", "f", "g")
		r.pass(20*time.Second, all)
		r.out.Sends = nil
		for r.unreached = true; count[*liveness.Ping](r, "") < unreached; {
			r.pass(time.Millisecond, all)
		}
		r.unreached = false
		r.d.Broke(r.now, "a", false, &r.out)
		r.pass(1100*time.Millisecond, silentOnly("a"))
		if got := len(r.out.Accusations) > 0; got != accuses {
			t.Errorf("with %d peers unable to reach the member, it accused a silent node: %t", unreached, got)
		}
	}
}

// A member whose ticks are repeatedly late is on an overloaded machine. Its peers may be
// replying in time, so it must be slower to suspect them.
func TestLateTicksDelaySuspicion(t *testing.T) {
	accused := func(late time.Duration) time.Duration {
		r := newRig(t, "a", "b", "c", "d")
		began := r.now
		for calls := 0; len(r.out.Accusations) == 0; calls++ {
			if calls == 1000 {
				t.Fatalf("no silent node was accused within %v", r.now.Sub(began))
			}
			r.now = r.d.Deadline().Add(late)
			r.d.Tick(r.now, &r.out)
		}
		return r.now.Sub(began)
	}
	if quick, slow := accused(0), accused(100*time.Millisecond); quick > 3*time.Second || slow < quick*3/2 {
		t.Errorf("a silent node was accused after %v, and after %v with late ticks", quick, slow)
	}
}

// One delay counts once, however many messages arrive during it.
func TestOneDelayCountsOnce(t *testing.T) {
	patience := func(pings int) time.Duration {
		r := newRig(t, "a", "b", "c", "d")
		r.now = r.d.Deadline().Add(100 * time.Millisecond)
		for range pings {
			r.d.Receive(r.now, "b", &liveness.Ping{}, &r.out)
		}
		return r.patience("a")
	}
	if one, many := patience(0), patience(20); one != many {
		t.Errorf("waits %v for a silent node after it was late once, and %v if 20 pings came meanwhile", one, many)
	}
}

// While one node is a suspect, the others are probed as often as before.
func TestSuspectDoesNotReduceOtherProbes(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.d.Resize(1 << 30) // extends the suspicion timeout to about a minute
	r.accuse("a", "b", false)
	r.pass(time.Second, silentOnly("a"))
	for range 12 {
		r.out.Sends = nil
		r.pass(time.Second, silentOnly("a"))
		if count[*liveness.Ping](r, "b")+count[*liveness.Ping](r, "c") == 0 {
			t.Errorf("only the suspect was probed in the interval before %v", r.now.Sub(epoch))
		}
	}
}

// A node that has refuted a suspicion is not probed again until its next turn.
func TestRefutationEndsProbes(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f", "g", "h")
	for len(r.out.Accusations) == 0 {
		r.pass(10*time.Millisecond, silentOnly("a"))
	}
	r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Inc: 1}, &r.out)
	r.out.Sends = nil
	r.pass(3*time.Second, silentOnly("a"))
	if n := count[*liveness.Ping](r, "a"); n != 0 || len(r.out.Accusations) != 1 {
		t.Errorf("pings it %d times, and has accused it %d times", n, len(r.out.Accusations))
	}
}

// Helpers in other zones are preferred, since they may have a different network path to
// the target.
func TestHelpersSpanZones(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f", "g", "h")
	for id := range strings.FieldsSeq("b c d e f g h") {
		zone := map[string]string{"b": "x", "c": "y"}[id]
		if zone == "" {
			zone = "z"
		}
		r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1, Inc: 1, Zone: zone}, &r.out)
	}
	for len(r.out.Accusations) == 0 {
		r.pass(10*time.Millisecond, silentOnly("a"))
	}
	b, c, asked := count[*liveness.PingReq](r, "b"), count[*liveness.PingReq](r, "c"), count[*liveness.PingReq](r, "")
	if asked == 0 || 3*b != asked || 3*c != asked {
		t.Errorf("b was a helper %d times and c %d times, in %d requests; want both in every batch", b, c, asked)
	}
}

// An indirect probe uses three helpers at a time, however many zones there are.
func TestIndirectProbeUsesThreeHelpers(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f")
	for id := range strings.FieldsSeq("b c d e f") {
		r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1, Inc: 1, Zone: id}, &r.out)
	}
	r.d.Broke(r.now, "a", false, &r.out)
	if n := count[*liveness.PingReq](r, ""); n != 3 {
		t.Errorf("sent %d indirect probe requests", n)
	}
}

// A probe that is waiting for a link starts as soon as the link is up.
func TestProbeWaitsForLink(t *testing.T) {
	r := newRig(t, "a", "b")
	r.d.Broke(r.now, "a", false, &r.out)
	if len(r.out.Dials) != 1 || count[*liveness.PingReq](r, "b") != 1 || count[*liveness.Ping](r, "a") != 0 {
		t.Errorf("without a link it dials %v and sends %+v", r.out.Dials, r.out.Sends)
	}
	r.d.Up(r.now, "a", &r.out)
	if count[*liveness.Ping](r, "a") != 1 {
		t.Errorf("once there is a link it sends %+v", r.out.Sends)
	}
}

func TestAckOfRetriedPingEndsProbe(t *testing.T) {
	r := newRig(t, "a", "b")
	r.d.Unwatch("b")
	for count[*liveness.Ping](r, "a") == 0 {
		r.pass(time.Millisecond, silentOnly("a"))
	}
	r.pass(800*time.Millisecond, all)
	if pings, asked := count[*liveness.Ping](r, "a"), count[*liveness.PingReq](r, ""); pings != 2 || asked != 0 {
		t.Errorf("with the retry acknowledged, got %d pings and %d indirect probe requests, want 2 and 0", pings, asked)
	}
}

// With no helpers available, each probe dials its target only once.
func TestNodeWithoutLinkIsDialedOnce(t *testing.T) {
	r := newRig(t, "a")
	r.d.Broke(r.now, "a", false, &r.out)
	r.pass(900*time.Millisecond, all)
	if len(r.out.Dials) != 1 {
		t.Errorf("dials %v", r.out.Dials)
	}
}

// One slow reply has little effect on the smoothed round-trip time.
func TestRoundTripsAreAveraged(t *testing.T) {
	r := newRig(t, "a")
	r.rtt = time.Millisecond
	r.pass(time.Minute, all)
	r.out.Sends = nil
	for r.rtt = 100 * time.Millisecond; count[*liveness.Ping](r, "a") == 0; {
		r.pass(time.Millisecond, all)
	}
	r.pass(500*time.Millisecond, all)
	r.out.Sends = nil
	for count[*liveness.Ping](r, "a") == 0 {
		r.pass(time.Millisecond, silentOnly("a"))
	}
	r.pass(60*time.Millisecond, silentOnly("a"))
	if n := count[*liveness.Ping](r, "a"); n != 2 {
		t.Errorf("after one slow answer %d pings are sent within 60 ms, want 2", n)
	}
}

// A ping is retried after three round-trip times, clamped to between 1/20 and 1/2 of a
// probe interval. The estimate follows a growing round-trip time.
func TestPingRetryDelay(t *testing.T) {
	again := func(r *rig, to string) time.Duration {
		wait := func(n int) time.Time {
			for count[*liveness.Ping](r, to) < n {
				r.pass(time.Millisecond, silentOnly(to))
			}
			return r.now
		}
		r.out.Sends = nil
		first := wait(1)
		return wait(2).Sub(first)
	}
	tests := []struct {
		name string
		rtts []time.Duration
		want time.Duration
	}{
		{"within one tick of a coarse clock", []time.Duration{0}, 50 * time.Millisecond},
		{"near", []time.Duration{time.Millisecond}, 50 * time.Millisecond},
		{"far", []time.Duration{100 * time.Millisecond}, 300 * time.Millisecond},
		{"very far", []time.Duration{400 * time.Millisecond}, 500 * time.Millisecond},
		{"farther than before", []time.Duration{time.Millisecond, 100 * time.Millisecond}, 300 * time.Millisecond},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t, "a", "b")
			for _, r.rtt = range tt.rtts {
				r.pass(2*time.Minute, all)
			}
			if got := again(r, "a"); got < tt.want-5*time.Millisecond || got > tt.want+5*time.Millisecond {
				t.Errorf("sends a ping again after %v, want %v", got, tt.want)
			}
		})
	}
	r := newRig(t, "a")
	r.rtt = time.Millisecond
	r.pass(10*time.Second, all)
	r.d.Unwatch("a")
	r.d.Watch("new")
	r.d.Up(r.now, "new", &r.out)
	if got := again(r, "new"); got > 55*time.Millisecond {
		t.Errorf("sends a new member a ping again after %v, though others are near", got)
	}
}

// A failing probe asks six helpers in two batches, since the first three may be affected
// by the same fault.
func TestHelpersAreAskedTwice(t *testing.T) {
	r := newRig(t, strings.Fields("a b c d e f g h i j k l m n")...)
	r.rtt = time.Millisecond
	r.pass(20*time.Second, all)
	r.out.Sends = nil
	for len(r.out.Accusations) == 0 {
		r.pass(10*time.Millisecond, silentOnly("a"))
	}
	if n := count[*liveness.PingReq](r, ""); n != 6 {
		t.Errorf("sent %d indirect probe requests", n)
	}
	for i := range 5 { // the first helper differs each time
		few := newRig(t, "a", "b", "c")
		few.rtt = time.Millisecond
		few.pass(time.Duration(20+i)*time.Second, all)
		for few.out.Sends = nil; len(few.out.Accusations) == 0; {
			few.pass(10*time.Millisecond, silentOnly("a"))
		}
		if b, n := count[*liveness.PingReq](few, "b"), count[*liveness.PingReq](few, ""); b != 2 || n != 4 {
			t.Errorf("with two helpers, sent %d indirect probe requests, %d of them to b", n, b)
		}
	}
	r.out.Sends = nil
	r.pass(900*time.Millisecond, silentOnly("a"))
	if n := count[*liveness.Ping](r, "a"); n < 3 {
		t.Errorf("pings a node that it has accused %d times in a Period", n)
	}
}

// An unresponsive node does not keep a member from probing the others in the next probe
// interval.
func TestUnresponsiveNodeDoesNotStallSchedule(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.rtt = time.Millisecond
	idle := 0
	for range 30 {
		r.out.Sends = nil
		r.pass(time.Second, silentOnly("a"))
		if count[*liveness.Ping](r, "b")+count[*liveness.Ping](r, "c") > 0 {
			idle = 0
		} else if idle++; idle == 2 {
			t.Fatalf("probes neither b nor c for two Periods before %v", r.now.Sub(epoch))
		}
		r.d.Learn(r.now, &liveness.Rec{Node: "a", Epoch: 1, Inc: uint32(len(r.out.Accusations))}, &r.out)
	}
}

// One Tick must handle all probes that expire together. Otherwise a single late Tick would
// count as late once for each probe, and degrade local health too much.
func TestOneTickExpiresAllDueProbes(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f")
	for id := range strings.FieldsSeq("a b c") {
		r.d.Broke(r.now, id, false, &r.out)
	}
	for len(r.out.Accusations) == 0 {
		r.now = r.d.Deadline()
		r.d.Tick(r.now, &r.out)
	}
	if n := len(r.out.Accusations); n != 3 || !r.d.Deadline().After(r.now) {
		t.Errorf("accused %d of 3 silent nodes, and the next deadline is in %v", n, r.d.Deadline().Sub(r.now))
	}
}

// An Ack reports whether its sender can reach the receiver directly. A single failed ping
// does not clear the flag.
func TestReach(t *testing.T) {
	r := newRig(t, "a", "b")
	reach := func() bool {
		r.d.Receive(r.now, "a", &liveness.Ping{Seq: 1}, &r.out)
		return r.out.Sends[len(r.out.Sends)-1].Msg.(*liveness.Ack).Reach
	}
	for _, want := range []bool{true, false, false} {
		r.out.Sends = nil
		for count[*liveness.PingReq](r, "b") == 0 {
			r.pass(10*time.Millisecond, silentOnly("a"))
		}
		for _, s := range r.out.Sends {
			if m, ok := s.Msg.(*liveness.PingReq); ok {
				r.d.Receive(r.now, "b", &liveness.Ack{Seq: m.Seq, Reach: true}, &r.out)
			}
		}
		if got := reach(); got != want {
			t.Errorf("the Ack has Reach %t, want %t", got, want)
		}
	}
	r.pass(5*time.Second, all)
	if !reach() {
		t.Error("does not notice that it reaches a again")
	}
}

// A node whose messages arrive gets one more interval to answer, and no more than one.
func TestProbeIsExtendedOnce(t *testing.T) {
	usual := newRig(t, "a", "b", "c").patience("a")
	r := newRig(t, "a", "b", "c")
	began := r.now
	r.d.Broke(r.now, "a", false, &r.out)
	for len(r.out.Accusations) == 0 {
		r.d.Heard("a")
		r.pass(10*time.Millisecond, silentOnly("a"))
	}
	if got, want := r.now.Sub(began), usual+time.Second; got != want {
		t.Errorf("a node that sends but does not answer is suspected after %v, want %v", got, want)
	}
}

func TestLateMemberOpensNoLinksForIndirectProbes(t *testing.T) {
	r := newRig(t, "a")
	r.d.Receive(r.now, "a", &liveness.PingReq{Seq: 1, Target: "far"}, &r.out)
	if len(r.out.Dials) != 1 {
		t.Fatalf("a healthy member dials %v, want the target", r.out.Dials)
	}
	r.now, r.out = r.now.Add(4*time.Second), liveness.Output{}
	r.d.Receive(r.now, "a", &liveness.PingReq{Seq: 2, Target: "far"}, &r.out)
	if nacks := count[*liveness.Nack](r, "a"); len(r.out.Dials) != 0 || nacks != 1 {
		t.Errorf("a late member dials %v and sends %d NACKs, want only a NACK", r.out.Dials, nacks)
	}
}

// An overloaded member's probes mostly succeed. In a sparse mesh that must not restore its pace.
func TestOverloadKeepsHealthMultiplierRaised(t *testing.T) {
	for members, want := range map[int]int{5: 0, 100: 3} {
		r := newRig(t, "a", "b", "c", "d")
		r.d.Resize(members)
		for range 20 {
			r.now = r.d.Deadline().Add(100 * time.Millisecond)
			r.pass(0, all)
		}
		if got := r.d.Health(); got != want {
			t.Errorf("%d members: got a multiplier of %d under overload, want %d", members, got, want)
		}
		if r.pass(10*time.Second, all); r.d.Health() != 0 {
			t.Errorf("%d members: got a multiplier of %d after the overload, want 0", members, r.d.Health())
		}
	}
}

func TestOverloadedMemberHoldsBackSuspicions(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	r.d.Resize(100)
	late := func(d time.Duration, answers func(string) bool) {
		for end := r.now.Add(d); r.now.Before(end); {
			r.now = r.d.Deadline().Add(100 * time.Millisecond)
			r.pass(0, answers)
		}
	}
	late(20*time.Second, all)
	if late(20*time.Second, silentOnly("a")); len(r.out.Accusations) > 0 {
		t.Errorf("got %v within 20 s, want no suspicion yet", r.out.Accusations)
	}
	if late(time.Minute, silentOnly("a")); len(r.out.Accusations) == 0 {
		t.Error("a silent node is never suspected")
	}
}

func TestManyRefutationsHoldBackSuspicions(t *testing.T) {
	for _, tt := range []struct {
		members, refuted int
		held             bool
	}{{100, 8, false}, {100, 30, true}, {5, 30, false}} {
		r := newRig(t, "a", "b", "c", "d")
		r.d.Resize(tt.members)
		for i := range tt.refuted {
			id := string(rune('A' + i))
			r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1, Status: liveness.Suspect}, &r.out)
			r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1, Inc: 1}, &r.out)
		}
		if r.pass(10*time.Second, silentOnly("a")); (len(r.out.Accusations) == 0) != tt.held {
			t.Errorf("%+v: got %v after 10 s", tt, r.out.Accusations)
		}
		if r.pass(12*time.Second, silentOnly("a")); len(r.out.Accusations) == 0 {
			t.Errorf("%+v: a silent node is not suspected after 22 s", tt)
		}
	}
}

// The floods that report many crashes delay probes before any suspicion can be refuted.
func TestManyCrashesHoldBackSuspicionsBriefly(t *testing.T) {
	for crashes, held := range map[int]bool{2: false, 10: true} {
		r := newRig(t, "a")
		r.d.Resize(100)
		for i := range crashes {
			id := string(rune('A' + i))
			r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1}, &r.out)
			for _, by := range []string{"x", "y", "z"} {
				r.d.Learn(r.now, &liveness.Rec{Node: by + id, Epoch: 1}, &r.out)
				r.accuse(id, by+id, true)
			}
		}
		if r.pass(4*time.Second, nobody); (len(r.out.Accusations) == 0) != held {
			t.Errorf("%d crashes: got %v after 4 s", crashes, r.out.Accusations)
		}
		if r.pass(10*time.Second, nobody); len(r.out.Accusations) == 0 {
			t.Errorf("%d crashes: a silent node is not suspected after 14 s", crashes)
		}
	}
}
