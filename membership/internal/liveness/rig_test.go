package liveness_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

// A rig runs one detector, and simulates its peers.
type rig struct {
	t   *testing.T
	d   *liveness.Detector
	now time.Time
	out liveness.Output
	rtt time.Duration // the delay of the peers' replies

	unreached bool     // peers report that they cannot reach this member
	helpless  bool     // peers ignore indirect probe requests
	due       []answer // pending replies, in order of arrival
}

type answer struct {
	at   time.Time
	from string
	msg  liveness.Message
}

// newRig returns a rig for the member "me", which watches the others and is linked to
// them.
func newRig(t *testing.T, others ...string) *rig { return newRigOf(t, liveness.Config{}, others...) }

func newRigOf(t *testing.T, c liveness.Config, others ...string) *rig {
	r := &rig{t: t, now: epoch}
	r.d = liveness.New(r.now, c, liveness.Rec{Node: "me"}, rand.New(rand.NewPCG(1, 1)))
	for _, id := range others {
		r.d.Learn(r.now, &liveness.Rec{Node: id, Epoch: 1}, &r.out)
		r.d.Watch(id)
		r.d.Up(r.now, id, &r.out)
	}
	r.d.Resize(len(others) + 1)
	r.out = liveness.Output{}
	return r
}

// pass advances time by d. Each peer for which answers returns true acks pings, and nacks
// indirect probes. pass fails the test after a simulated hour, or if the detector
// busy-loops.
func (r *rig) pass(d time.Duration, answers func(id string) bool) {
	r.t.Helper()
	end := r.now.Add(d)
	if r.now.Sub(epoch) > time.Hour {
		r.t.Fatal("the awaited condition did not occur within a simulated hour")
	}
	for steps := 0; ; steps++ {
		if steps == 10_000 {
			r.t.Fatalf("the member does not rest: it wants to be called after %v", r.d.Deadline().Sub(epoch))
		}
		next := r.d.Deadline()
		if len(r.due) > 0 && r.due[0].at.Before(next) {
			next = r.due[0].at
		}
		if next.After(end) {
			r.now = end
			return
		}
		if next.After(r.now) {
			r.now = next
		}
		sent := len(r.out.Sends)
		if len(r.due) > 0 && !r.due[0].at.After(r.now) {
			r.d.Receive(r.now, r.due[0].from, r.due[0].msg, &r.out)
			r.due = r.due[1:]
		} else {
			r.d.Tick(r.now, &r.out)
		}
		for _, s := range r.out.Sends[sent:] {
			if !answers(s.To) {
				continue
			}
			switch m := s.Msg.(type) {
			case *liveness.Ping:
				r.due = append(r.due, answer{r.now.Add(r.rtt), s.To, &liveness.Ack{Seq: m.Seq, Reach: !r.unreached}})
			case *liveness.PingReq:
				if r.helpless {
					continue
				}
				r.due = append(r.due, answer{r.now.Add(r.rtt), s.To, &liveness.Nack{Seq: m.Seq}})
			}
		}
	}
}

// patience breaks the link to a node, lets the node stay silent, and returns the time
// until the member accuses it.
func (r *rig) patience(node string) time.Duration {
	r.t.Helper()
	began := r.now
	r.d.Broke(r.now, node, false, &r.out)
	for !slices.ContainsFunc(r.out.Accusations, func(a liveness.Accusation) bool { return a.Target == node }) {
		r.pass(10*time.Millisecond, silentOnly(node))
	}
	return r.now.Sub(began)
}

// want checks the status that the member has for a node.
func (r *rig) want(node string, want liveness.Status) {
	r.t.Helper()
	if rec, _ := r.d.Records().Get(node); rec == nil || rec.Status != want {
		r.t.Errorf("%s is held to be %+v, want it %s", node, rec, want)
	}
}

func (r *rig) accuse(target, from string, hard bool) bool {
	rec, _ := r.d.Records().Get(target)
	return r.d.Accused(r.now, liveness.Accusation{
		Target: target, UID: rec.UID, Epoch: rec.Epoch, Inc: rec.Inc, From: from, Hard: hard,
	}, &r.out)
}

func all(string) bool { return true }

func silentOnly(id string) func(string) bool { return func(to string) bool { return to != id } }

// count returns the number of messages of type M sent to a node, or to all nodes if to is
// empty.
func count[M liveness.Message](r *rig, to string) (n int) {
	for _, s := range r.out.Sends {
		if _, ok := s.Msg.(M); ok && (to == "" || s.To == to) {
			n++
		}
	}
	return n
}
