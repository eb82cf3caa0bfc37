package core_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// sides are all eviction rules. The world never grants a lease.
var sides = map[string]core.SplitBrain{
	"majority": core.MajorityStays, "quorum": core.QuorumStays, "oldest": core.OldestStays, "any": core.AnyStays, "lease": core.LeaseStays,
}

// evicting returns a ring of the named members, oldest first, that evict after a minute.
func evicting(t *testing.T, side core.SplitBrain, names string) *world {
	w := newWorld(t, core.Config{RemoveDownAfter: time.Minute, SplitBrain: side, Quorum: 4, Durable: true})
	for name := range strings.FieldsSeq(names) {
		w.add(name, "a")
	}
	w.run(20 * time.Second)
	return w
}

// add starts a new node that joins through seed.
func (w *world) add(name, seed string) {
	w.t.Helper()
	w.run(time.Second)
	w.start(name, effect.State{Rec: liveness.Rec{Node: name}})
	if name == seed {
		return
	}
	if err := w.meet(name, seed); err != nil {
		w.t.Fatal(err)
	}
	w.run(3 * time.Second)
}

// stop shuts nodes down gracefully.
func (w *world) stop(names ...string) {
	for _, name := range names {
		w.do(name, func(m *member, out *effect.Output) { m.End(w.now, out) })
		w.run(10 * time.Millisecond)
		w.kill(name)
	}
}

func TestStoppedMembersAreEvicted(t *testing.T) {
	tests := []struct {
		name string
		do   func(w *world)
		want string
	}{
		{"scale to half", func(w *world) { w.stop("a", "b", "c") }, "d e f"},
		{"scale to one", func(w *world) { w.stop("a", "b", "c", "d", "e") }, "f"},
		{"the evictor crashes and restarts", func(w *world) {
			w.stop("a", "b", "c", "d", "e")
			w.run(time.Second)
			w.kill("f")
			w.start("f", *w.nodes["f"].disk)
		}, "f"},
		{"rollout with new IDs", func(w *world) {
			for old := range strings.FieldsSeq("a b c d e f") {
				w.add("new-"+old, "f")
				w.stop(old)
			}
		}, "new-a new-b new-c new-d new-e new-f"},
	}
	for rule, side := range sides {
		for _, tt := range tests {
			t.Run(rule+"/"+tt.name, func(t *testing.T) {
				w := evicting(t, side, "a b c d e f")
				tt.do(w)
				w.run(90 * time.Second)
				left := strings.Fields(tt.want)
				w.agree(strings.Join(left, ":1 ")+":1", left...)
			})
		}
	}
}

// Stopped members count toward neither side of a partition, whichever side saw them stop.
func TestStoppedMembersAreOnNoSide(t *testing.T) {
	const whole = "a:1 b:1 c:1 d:1 e:1 f:1"
	tests := []struct {
		rule                string
		before, during      string // members that stop
		left, right         string
		wantLeft, wantRight string
	}{
		{"majority", "a b c", "", "d e", "f", "d:1 e:1", whole},
		{"majority", "a b", "", "c d", "e f", whole, whole},
		{"majority", "", "a b", "a b c d", "e f", whole, whole},
		{"quorum", "a b", "", "c d", "e f", whole, whole},
		{"oldest", "a", "", "b", "c d e f", "b:1", whole},
		{"oldest", "", "a", "a c", "b d e f", whole, whole},
		{"lease", "a b", "", "c d e", "f", whole, whole},
	}
	for _, tt := range tests {
		t.Run(fmt.Sprintf("%s/%s against %s", tt.rule, tt.left, tt.right), func(t *testing.T) {
			w := evicting(t, sides[tt.rule], "a b c d e f")
			left, right := strings.Fields(tt.left), strings.Fields(tt.right)
			w.stop(strings.Fields(tt.before)...)
			w.partition(left, right)
			w.stop(strings.Fields(tt.during)...)
			w.run(3 * time.Minute)
			w.agree(tt.wantLeft, left[len(left)-1])
			w.agree(tt.wantRight, right...)
		})
	}
}

// A member that returned counts again, also for a node that crashes right afterward.
func TestReturnOfStoppedMemberIsSaved(t *testing.T) {
	w := evicting(t, core.MajorityStays, "a b")
	w.stop("b")
	w.run(5 * time.Second)
	w.start("b", *w.nodes["b"].disk)
	w.run(5 * time.Second)
	w.kill("a")
	w.partition([]string{"a"}, []string{"b"})
	w.start("a", *w.nodes["a"].disk)
	w.run(3 * time.Minute)
	w.agree("a:1 b:1", "a")
}

// A refused lease protects stopped members only while there may be another side.
func TestStoppedMembersAreEvictedAfterPartitionHeals(t *testing.T) {
	w := evicting(t, core.LeaseStays, "a b c")
	w.stop("c")
	w.partition([]string{"a"}, []string{"b"})
	w.run(2 * time.Minute)
	for _, name := range []string{"a", "b"} {
		w.do(name, func(m *member, out *effect.Output) { m.Leased(w.now, false, out) })
	}
	w.partition()
	w.run(time.Minute)
	w.agree("a:1 b:1", "a", "b")
}

// In a sparse mesh an isolated member finds the others down a few neighbors at a time.
func TestIsolatedMemberOfSparseMesh(t *testing.T) {
	w := newWorld(t, core.Config{})
	var others []string
	w.add("a", "a")
	for i := range 24 {
		others = append(others, fmt.Sprint("n", i))
		w.add(others[i], "a")
	}
	w.partition([]string{"a"}, others)
	for _, name := range others {
		w.nodes[name].life *= -1 // power failure
	}
	w.run(liveness.Config{}.IsolationBound(25, true))
	for r := range w.nodes["a"].Records().All() {
		if r.Node != "a" && r.Status != liveness.Down {
			t.Errorf("%s is %s, want down", r.Node, r.Status)
		}
	}
}

// The acknowledgment of a member that leaves at the same time is lost with that member.
func TestConcurrentLeavesReachTheRemainingMember(t *testing.T) {
	w := evicting(t, core.MajorityStays, "a b c")
	w.apart = func(x, y string) bool { return x != "a" && y != "a" }
	w.cut("b", "c", false)
	w.loses = func(from string, m message.Message) bool { // a exits before it forwards anything
		r, ok := m.(*message.Rumor)
		return ok && from == "a" && r.Ack == 0
	}
	w.after(time.Second, func() { w.partition() })
	w.do("a", func(m *member, out *effect.Output) { m.Leave(w.now, out) })
	if done := w.command("b", func(m *member, out *effect.Output) message.Ticket { return m.Leave(w.now, out) }); done.Err != nil {
		t.Fatal(done.Err)
	}
	w.kill("a")
	w.kill("b")
	w.run(10 * time.Second)
	w.agree("c:1", "c")
}
