package liveness_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/merkle"
)

// A member publishes a new record of itself for each change or refutation, and none after
// it has left.
func TestSelf(t *testing.T) {
	r := newRig(t, "a")
	first := *r.d.Self()
	r.d.Change(r.now, "x:1", "z", []byte("m"), &r.out)
	r.d.Change(r.now, "x:1", "z", []byte("m"), &r.out) // no change
	if self := r.d.Self(); self.Inc != 1 || self.Addr != "x:1" || self.Zone != "z" || string(self.Meta) != "m" || len(r.out.Recs) != 1 {
		t.Errorf("after one change the record is %+v, and was gossiped %d times", self, len(r.out.Recs))
	}
	r.d.Learn(r.now, &first, &r.out)
	if r.d.Self().Inc != 1 {
		t.Error("the member refuted its own earlier record")
	}
	r.accuse("me", "a", false)
	if self := r.d.Self(); self.Inc != 2 || len(r.out.Recs) != 2 {
		t.Errorf("accused it is %+v", self)
	}
	r.d.Leave(r.now, &r.out)
	r.accuse("me", "a", false)
	r.d.Change(r.now, "y", "", nil, &r.out)
	r.d.Leave(r.now, &r.out)
	if self := r.d.Self(); self.Inc != 2 || self.Status != liveness.Left || len(r.out.Recs) != 3 {
		t.Errorf("after Leave the record is %+v, and %d records were gossiped", self, len(r.out.Recs))
	}
	r.want("me", liveness.Left)
	sent := len(r.out.Sends)
	r.pass(time.Minute, all)
	r.d.Tick(r.now, &r.out)
	if len(r.out.Sends) != sent {
		t.Errorf("the member probes after Leave: %v", r.out.Sends[sent:])
	}
	r.d.Receive(r.now, "a", &liveness.Ping{Seq: 9}, &r.out)
	if last := r.out.Sends[len(r.out.Sends)-1]; last.To != "a" || last.Msg.(*liveness.Ack).Seq != 9 {
		t.Errorf("answers %+v", last)
	}
	successor := first
	successor.Epoch++
	if !r.d.Learn(r.now, &successor, &r.out) || len(r.out.Recs) != 3 {
		t.Error("does not make way for its successor")
	}
	r.want("me", liveness.Alive)
}

// Suspicions in a restored table must time out too, since no other member may hold them.
func TestRestore(t *testing.T) {
	var recs merkle.Map[*liveness.Rec]
	recs.Set(&liveness.Rec{Node: "a", Epoch: 1, Status: liveness.Suspect})
	recs.Set(&liveness.Rec{Node: "b", Epoch: 1, Status: liveness.Down})
	recs.Set(&liveness.Rec{Node: "me", Epoch: 1 << 50})
	r := newRig(t)
	r.d.Restore(&recs)
	r.d.Resize(3)
	if self := r.d.Self(); self.Epoch != 1<<50+1 {
		t.Errorf("got epoch %d, want one above the restored record's", self.Epoch)
	}
	r.want("a", liveness.Suspect)
	r.pass(10*time.Second, all)
	r.want("a", liveness.Down)
	r.want("b", liveness.Down)
	if rec, _ := recs.Get("a"); rec.Status != liveness.Suspect {
		t.Error("changes the records that it was given")
	}
}

// The table is bounded, so that one member cannot exhaust the memory of the others. The bound
// exceeds a ring's ID limit, because members that rejected different records would never
// converge.
func TestRecordsAreBounded(t *testing.T) {
	r := newRig(t)
	for i := range 1<<16 + 1<<12 + 10 {
		r.d.Learn(r.now, &liveness.Rec{Node: fmt.Sprint(i), Epoch: 1}, &r.out)
	}
	if n := r.d.Records().Len(); n != 1<<16+1<<12 {
		t.Errorf("%d records", n)
	}
	if !r.d.Learn(r.now, &liveness.Rec{Node: "5", Epoch: 2}, &r.out) {
		t.Error("a full table rejected an update of a known node")
	}
}

// The same seed gives the same run, regardless of map iteration order.
func TestRunsAreDeterministic(t *testing.T) {
	run := func() uint64 {
		w := newWorld(3)
		w.converged(32)
		w.loss = 0.4
		w.in(3*time.Second, func() { w.crash(w.procs[5]) })
		w.pass(20 * time.Second)
		return w.trace
	}
	if a, b := run(), run(); a != b || a == 0 {
		t.Errorf("runs of one seed give %x and %x", a, b)
	}
}

// A process that has given up its ID may keep running for a while. If each of its stale
// records triggered a reply, the exchange would never end.
func TestStaleRecordIsCorrectedOncePerInterval(t *testing.T) {
	r := newRig(t, "a")
	current := &liveness.Rec{Node: "a", UID: liveness.UID{1}, Epoch: 5}
	r.d.Learn(r.now, current, &r.out)
	for range 20 {
		r.pass(100*time.Millisecond, all)
		r.d.Learn(r.now, &liveness.Rec{Node: "a", UID: liveness.UID{2}, Epoch: 4}, &r.out)
	}
	told := 0
	for _, s := range r.out.Sends {
		if ping, ok := s.Msg.(*liveness.Ping); ok && len(ping.Recs) == 1 && ping.Recs[0] == current {
			told++
		}
	}
	if told != 2 {
		t.Errorf("a was sent the newer record of its ID %d times in 2 probe intervals, want 2", told)
	}
}

func TestYieldedDuplicateIsSilent(t *testing.T) {
	r := newRig(t, "a")
	for range 2 {
		dup := *r.d.Self()
		dup.UID, dup.Epoch, dup.Born = liveness.UID{1}, dup.Epoch+1, 1
		r.d.Learn(r.now, &dup, &r.out)
	}
	if len(r.out.Clashes) != 1 || !r.out.Clashes[0].Yield {
		t.Fatalf("clashes %+v, want one in which this process yields", r.out.Clashes)
	}
	rec, _ := r.d.Records().Get("me")
	r.d.Receive(r.now, "a", &liveness.Ping{Seq: 1, Recs: []*liveness.Rec{rec}}, &r.out)
	if ack := r.out.Sends[len(r.out.Sends)-1].Msg.(*liveness.Ack); len(ack.Recs) != 0 {
		t.Errorf("the yielded process still sends its record %+v", ack.Recs[0])
	}
	if next := r.d.Deadline(); next.Before(r.now.Add(time.Minute)) {
		t.Errorf("it has plans for %v", next)
	}
}

// Output.Changes reports changes of status, metadata or epoch, but not every refutation.
func TestChanges(t *testing.T) {
	r := newRig(t)
	for _, rec := range []liveness.Rec{
		{Node: "a", Epoch: 1},
		{Node: "a", Epoch: 1, Inc: 1}, // a refutation of a suspicion that this member never had
		{Node: "a", Epoch: 1, Inc: 2, Meta: []byte("m")},
		{Node: "a", Epoch: 1, Inc: 2, Meta: []byte("m"), Status: liveness.Suspect},
		{Node: "a", Epoch: 1, Inc: 3, Meta: []byte("m")},
		{Node: "a", Epoch: 2, Meta: []byte("m")},
		{Node: "a", Epoch: 2, Meta: []byte("m"), Status: liveness.Left},
	} {
		r.d.Learn(r.now, &rec, &r.out)
	}
	got := ""
	for _, c := range r.out.Changes {
		got += fmt.Sprintf("%d.%d %s, ", c.New.Epoch, c.New.Inc, c.New.Status)
	}
	if want := "1.0 alive, 1.2 alive, 1.2 suspect, 1.3 alive, 2.0 alive, 2.0 left, "; got != want {
		t.Errorf("changes %s\nwant    %s", got, want)
	}
}

// An earlier process with this ID may have had several epochs, and is still dead. Only a
// process that responds with a higher epoch is a live duplicate.
func TestPreviousProcessesAreNotDuplicates(t *testing.T) {
	self := func(r *rig, uid byte, born uint64, ahead uint64) *liveness.Rec {
		rec := *r.d.Self()
		rec.Epoch += ahead
		rec.Born = born
		if uid != 0 {
			rec.UID = liveness.UID{uid}
		}
		return &rec
	}
	tests := []struct {
		name  string
		heard func(r *rig)
		clash bool
	}{
		{"two epochs of one", func(r *rig) {
			r.d.Learn(r.now, self(r, 1, 1, 3), &r.out)
			r.d.Learn(r.now, self(r, 1, 1, 2), &r.out)
		}, false},
		{"two former selves", func(r *rig) {
			r.d.Learn(r.now, self(r, 1, 1, 1), &r.out)
			r.d.Learn(r.now, self(r, 2, 1, 1), &r.out)
		}, false},
		{"one that answers", func(r *rig) {
			r.d.Learn(r.now, self(r, 1, 1, 7), &r.out)
			r.d.Learn(r.now, self(r, 1, 1, 1), &r.out)
		}, true},
		{"a copy of the disk, and so of the UID", func(r *rig) {
			r.d.Learn(r.now, self(r, 0, 1, 7), &r.out)
			r.d.Learn(r.now, self(r, 0, 1, 1), &r.out)
		}, true},
		{"an epoch that nothing is above", func(r *rig) {
			r.d.Learn(r.now, self(r, 1, 1, 1<<62-r.d.Self().Epoch), &r.out)
			if len(r.out.Recs) != 0 {
				r.t.Errorf("goes to %+v", r.d.Self())
			}
		}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			tt.heard(r)
			if clash := len(r.out.Clashes) > 0; clash != tt.clash {
				t.Errorf("clashes: %+v", r.out.Clashes)
			}
		})
	}
}

// Of two duplicates that started in the same millisecond, exactly one must give up the ID.
func TestDuplicatesWithEqualStartTime(t *testing.T) {
	for _, uid := range []liveness.UID{{0: 0, 15: 1}, {0: 255, 1: 255}} {
		r := newRig(t)
		for range 2 {
			dup := *r.d.Self()
			dup.UID, dup.Epoch = uid, dup.Epoch+1
			r.d.Learn(r.now, &dup, &r.out)
		}
		if c := r.out.Clashes; len(c) != 1 || c[0].Yield != (uid[0] == 0) {
			t.Errorf("beside the process %v: %+v", uid, c)
		}
	}
}

// A member refutes Suspect and Down with a new incarnation. Refuting Left takes a new
// epoch.
func TestRefutationOfEachStatus(t *testing.T) {
	for status, want := range map[liveness.Status]liveness.Rec{
		liveness.Suspect: {Inc: 1}, liveness.Down: {Inc: 1}, liveness.Left: {Epoch: 1},
	} {
		r := newRig(t, "a")
		before := *r.d.Self()
		said := before
		said.Status = status
		r.d.Learn(r.now, &said, &r.out)
		if self := r.d.Self(); self.Epoch != before.Epoch+want.Epoch || self.Inc != want.Inc || self.Status != liveness.Alive {
			t.Errorf("after being reported as %s, the record went from %+v to %+v", status, before, self)
		}
	}
}

// Members that start together must not probe at the same time, or near the boundary of a
// round.
func TestProbesAreStaggered(t *testing.T) {
	least, most := time.Second, time.Duration(0)
	for seed := range uint64(200) {
		d := liveness.New(epoch, liveness.Config{}, liveness.Rec{Node: "me"}, rand.New(rand.NewPCG(seed, 1)))
		first := d.Deadline().Sub(epoch)
		least, most = min(least, first), max(most, first)
	}
	if least < 125*time.Millisecond || least > 175*time.Millisecond || most < 825*time.Millisecond || most > 875*time.Millisecond {
		t.Errorf("the first turns come after %v to %v, want 125 to 875 ms", least, most)
	}
}

func TestOutputIsEmpty(t *testing.T) {
	for lists := range 1 << 6 { // each bit makes one slice nonempty
		o := liveness.Output{
			Sends: make([]liveness.Send, lists&1), Recs: make([]*liveness.Rec, lists>>1&1),
			Accusations: make([]liveness.Accusation, lists>>2&1), Dials: make([]string, lists>>3&1),
			Changes: make([]liveness.Change, lists>>4&1), Clashes: make([]liveness.Clash, lists>>5),
		}
		if o.IsEmpty() != (lists == 0) {
			t.Errorf("%+v is empty: %t", o, o.IsEmpty())
		}
	}
}

// When the incarnation number is exhausted, the member starts a new epoch.
func TestIncarnationOverflow(t *testing.T) {
	r := newRig(t, "a")
	before := *r.d.Self()
	rec := before
	rec.Inc, rec.Status = 1<<32-1, liveness.Suspect
	r.d.Learn(r.now, &rec, &r.out)
	if self := r.d.Self(); !self.Newer(&rec) || self.Epoch != before.Epoch+1 || self.Inc != 0 {
		t.Errorf("after the last incarnation comes %+v", self)
	}
}
