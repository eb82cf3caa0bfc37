package core_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

var larger, smaller = []string{"c", "d", "e"}, []string{"a", "b"}

// forked returns a ring whose two sides have evicted each other, and can reach each other again.
// Each side has then collected the given number of times. Without any, the ring does not forget.
func forked(t *testing.T, readmit bool, byLarger, bySmaller int) *world {
	c := core.Config{Durable: true, RemoveDownAfter: 2 * time.Second, SplitBrain: core.AnyStays, AutoReadmit: readmit}
	if byLarger+bySmaller > 0 {
		c.ForgetAfter = retention
	}
	w := newWorld(t, c, "a", "b", "c", "d", "e")
	for _, name := range w.names[1:] {
		w.must(w.meet(name, "a"))
	}
	w.run(2 * time.Second)
	w.partition(larger, smaller)
	w.apart = func(p, q string) bool {
		return len(p) == 1 && len(q) == 1 && slices.Contains(larger, p) != slices.Contains(larger, q)
	}
	w.run(time.Minute)
	for range byLarger - 1 {
		w.churn("c")
	}
	for range bySmaller - 1 {
		w.churn("a")
	}
	w.partition()
	return w
}

// eachFork runs a test on forks without collections, and with either side ahead by one or more.
func eachFork(t *testing.T, readmit bool, test func(*world)) {
	for _, c := range [...][2]int{{0, 0}, {1, 1}, {1, 2}, {2, 1}, {1, 4}, {4, 1}} {
		t.Run(fmt.Sprintf("collections=%d,%d", c[0], c[1]), func(t *testing.T) {
			w := forked(t, readmit, c[0], c[1])
			test(w)
			for _, name := range larger {
				if w.count(name, effect.Ousted, name)+w.count(name, effect.Reloaded, name) > 0 {
					t.Errorf("%s, on the larger side, dropped its tables", name)
				}
			}
		})
	}
}

// search has each node look for the other side, as seed searches do.
func (w *world) search() {
	for _, pair := range []string{"ac", "db", "ea", "bc", "ca"} {
		if err := w.rejoin(pair[:1], pair[1:]); err != nil && !errors.Is(err, effect.ErrRemoved) {
			w.t.Errorf("search %s: %v", pair, err)
		}
		w.run(3 * time.Second)
	}
}

func TestForkStaysSeparate(t *testing.T) {
	eachFork(t, false, func(w *world) {
		w.search()
		w.agree("a:1 b:1", smaller...)
		w.agree("c:1 d:1 e:1", larger...)
		if w.count("c", effect.Foreign, "a") == 0 {
			w.t.Error("c does not report the other side")
		}
	})
}

func TestSmallerSideOfAForkIsReadmitted(t *testing.T) {
	eachFork(t, true, func(w *world) {
		w.search()
		w.agree("a:1 b:1 c:1 d:1 e:1", "a", "b", "c", "d", "e")
	})
}

// Three members restart without their disks on the other side. Their former side resumes with live records of
// the old processes, which the new ones keep alive by answering probes. It must not count them.
func TestSideDoesNotCountReplacedMembers(t *testing.T) {
	c := core.Config{Durable: true, RemoveDownAfter: 2 * time.Second, SplitBrain: core.AnyStays, AutoReadmit: true, ForgetAfter: retention}
	w := newWorld(t, c, "a", "b", "c", "d", "x", "y", "z")
	for _, name := range w.names[1:] {
		w.must(w.meet(name, "a"))
	}
	w.run(2 * time.Second)
	resumed, replaced := []string{"a", "b", "d"}, []string{"x", "y", "z"}
	side := slices.Concat(resumed, replaced)
	w.partition(side, []string{"c"})
	w.apart = func(p, q string) bool { return (p == "c") != (q == "c") }
	w.run(time.Minute)
	w.churn("a")

	disks := make(map[string]*effect.State)
	for _, name := range side {
		disks[name] = w.nodes[name].disk
	}
	for _, name := range side {
		w.kill(name)
	}
	w.partition()
	for _, name := range replaced {
		w.fresh(name)
		w.must(w.meet(name, "c"))
	}
	w.run(5 * time.Second)
	for _, name := range resumed {
		w.start(name, *disks[name])
	}
	w.run(2 * time.Minute)
	w.agree("a:1 b:1 c:1 d:1 x:1 y:1 z:1", "a", "b", "c", "d", "x", "y", "z")
}

// A node misses the eviction of a dead member, and learns first that the author was removed. In a sparse mesh,
// its record still shows that member as alive. That is not a fork.
func TestLaggingNodeIsNotAFork(t *testing.T) {
	const lagging, dead, author = "n03", "n11", "n17"
	for seed := range uint64(4) {
		w := newWorld(t, core.Config{Durable: true})
		w.rng = rand.New(rand.NewPCG(seed, 7))
		for i := range 24 {
			w.fresh(fmt.Sprintf("n%02d", i))
		}
		for _, name := range w.names[1:] {
			w.must(w.meet(name, "n00"))
		}
		w.run(10 * time.Second)

		w.kill(dead)
		w.partition([]string{lagging})
		w.run(time.Second)
		w.must(w.evict(author, dead))
		w.run(time.Second)
		w.kill(author)
		w.must(w.remove(lagging, author))
		w.partition()
		w.run(90 * time.Second)

		if w.count(lagging, effect.Ousted, lagging) > 0 {
			t.Errorf("seed %d: the lagging node gave up its ring", seed)
		}
		if strings.Contains(w.ring(lagging), dead) {
			t.Errorf("seed %d: the lagging node has not merged the eviction", seed)
		}
	}
}

func TestMeetingMergesAFork(t *testing.T) {
	for _, pair := range []string{"ac", "ca"} {
		eachFork(t, false, func(w *world) {
			w.must(w.meet(pair[:1], pair[1:]))
			w.run(10 * time.Second)
			w.must(w.meet("b", "c")) // in case b has not followed automatically
			w.run(5 * time.Second)
			w.agree("a:1 b:1 c:1 d:1 e:1", "a", "b", "c", "d", "e")
		})
	}
}

func TestInsertionMergesAFork(t *testing.T) {
	eachFork(t, false, func(w *world) {
		w.must(errors.Join(w.insert("c", "a", 1), w.insert("c", "b", 1)))
		w.run(20 * time.Second)
		w.agree("a:1 b:1 c:1 d:1 e:1", "a", "b", "c", "d", "e")
	})
}

// A member of the larger side restarts without its disk, and reaches the smaller side first.
func TestLargerSideDoesNotFollowADefector(t *testing.T) {
	eachFork(t, false, func(w *world) {
		w.fresh("f")
		w.must(w.meet("f", "c"))
		w.run(2 * time.Second)
		w.kill("f")
		w.apart = func(p, q string) bool { return p == "f" && q > "b" || q == "f" && p > "b" }
		w.fresh("f")
		w.must(w.meet("f", "a"))
		w.kill("b") // so that the sides remain unequal
		w.run(time.Second)
		w.partition()
		w.run(time.Minute)
		if ring := w.ring("c"); ring != w.ring("d") || !w.knows("c", "e") {
			w.t.Errorf("c has the ring [%s], and d [%s]", ring, w.ring("d"))
		}
	})
}

// Two old backups form a majority of their outdated ring, and reach each other first.
func TestOldBackupsDoNotOutrankTheRing(t *testing.T) {
	w := collecting(t, core.Config{AutoReadmit: true}, "a", "b")
	backups := map[string]*effect.State{"a": w.nodes["a"].disk, "b": w.nodes["b"].disk}
	w.fresh("c")
	w.must(w.meet("c", "a"))
	w.leave("a")
	w.kill("a")
	w.churn("c")
	w.churn("c")
	w.kill("b")
	w.apart = func(p, q string) bool { return p+q == "bc" || p+q == "cb" }
	for _, name := range smaller {
		w.start(name, *backups[name])
	}
	w.run(10 * time.Second)
	_ = w.rejoin("a", "c") // fails, because a contests it
	w.partition()
	w.run(30 * time.Second)
	if w.count("c", effect.Ousted, "c") > 0 || w.ring("a") != w.ring("c") {
		t.Errorf("c was ousted %d times; it has the ring [%s], and a [%s]", w.count("c", effect.Ousted, "c"), w.ring("c"), w.ring("a"))
	}
}

// Node x has founded a ring, and both sides of a fork insert it. It merges with the larger side,
// and the smaller one, which has collected more often, invites it before its links have agreement.
func TestInvitationDoesNotUndoAMerge(t *testing.T) {
	w := forked(t, false, 1, 4)
	w.fresh("x")
	w.must(w.insert("x", "own", 2))
	w.must(w.insert("x", "a", 1))
	w.must(errors.Join(w.insert("a", "x", 1), w.insert("c", "x", 1)))
	w.run(3 * time.Second)
	w.must(w.meet("x", "c"))
	w.run(time.Second)
	if w.count("x", effect.Reloaded, "x") > 0 {
		t.Error("x dropped its tables")
	}
	if !w.knows("x", "own") || !w.knows("c", "own") {
		t.Errorf("an insertion made on x is lost: x has [%s], and c has [%s]", w.ring("x"), w.ring("c"))
	}
}

// Node b has moved to the larger side, which has inserted a too. The smaller side has collected more
// often, still lists b, and invites it before its new links have agreement.
func TestInvitationDoesNotUndoAChangeOfSides(t *testing.T) {
	w := forked(t, false, 1, 4)
	w.partition([]string{"a"}, []string{"b", "c", "d", "e"})
	w.must(w.insert("c", "a", 1))
	w.must(w.meet("b", "c"))
	w.partition([]string{"a", "b"})
	w.dial("a", w.nodes["a"].life, "b", false)
	w.run(100 * time.Millisecond)
	if w.count("b", effect.Reloaded, "b") > 0 || !w.knows("b", "e") {
		t.Errorf("b has returned to the smaller side, with the ring [%s]", w.ring("b"))
	}
}

// Node a has been evicted by c's side, and has readmitted itself. The message that tells c so also
// holds c's removal by the other side, which c must contest as it would without the readmission.
func TestReadmissionDoesNotVouchForItsMessage(t *testing.T) {
	w := forked(t, false, 0, 0)
	w.partition(larger, smaller)
	a, c := w.nodes["a"], w.nodes["c"]
	author := placement.NewAuthor(w.rng)
	eviction, _ := c.Entries().Get("a")
	listing, _ := c.Entries().Get("c")
	rumor := &message.Rumor{
		Ring: a.Identity(),
		Self: author.Write(w.now, eviction, "a", placement.Op{Kind: placement.Present, Reason: placement.Met, Weight: 1, By: "a"}),
		Entries: []*placement.Entry{
			author.Write(w.now, listing, "c", placement.Op{Kind: placement.Tomb, Reason: placement.Removed, By: "a"}),
		},
	}
	w.do("c", func(m *member, out *effect.Output) {
		m.LinkUp(w.now, "a", out)
		m.Receive(w.now, "a", rumor, out)
	})
	w.agree("c:1 d:1 e:1", larger...)
}

// Node x was evicted from one ring, and has joined another. When the two merge, the eviction that it
// remembers puts it out. That is no claim of a fork, so it applies whichever member reports the merge.
func TestRememberedEvictionAppliesAfterAMerge(t *testing.T) {
	w := newWorld(t, core.Config{Durable: true, RemoveDownAfter: 2 * time.Second}, "a", "b", "x", "y")
	w.must(errors.Join(w.meet("b", "a"), w.meet("x", "a")))
	w.run(2 * time.Second)
	w.partition([]string{"a", "b"})
	w.run(time.Minute)
	w.partition()
	w.run(time.Minute)
	w.must(w.meet("x", "y"))
	w.run(2 * time.Second)
	w.agree("x:1 y:1", "x", "y")

	w.must(w.meet("y", "a"))
	w.run(5 * time.Second)
	w.agree("a:1 b:1 y:1", "a", "b", "y")
	if got := w.count("x", effect.Ousted, "x"); got != 2 {
		t.Errorf("x was put out %d times, want 2", got)
	}
}

// A node that has just started claims no side but itself, so it would keep the larger side while the
// smaller one saw no reason to yield. It must count its side for a meeting that the other has requested.
func TestMeetingMergesAForkThroughARestartedNode(t *testing.T) {
	for _, pair := range []string{"ac", "ca"} {
		eachFork(t, false, func(w *world) {
			from, restarted := pair[:1], pair[1:]
			w.partition(larger, smaller)
			w.restart(restarted, w.nodes[restarted].disk)
			w.run(5 * time.Second)
			w.partition()

			w.must(w.meet(from, restarted))
			w.run(5 * time.Second)
			if !w.knows("a", "e") || !w.knows("e", "a") {
				w.t.Errorf("after %s met %s, a has the ring [%s], and e [%s]", from, restarted, w.ring("a"), w.ring("e"))
			}
		})
	}
}

// Node e was removed from the larger side, and inserted again. Meanwhile a duplicate has joined the smaller
// side, which has collected more often. After a restart, e discards its tables for an automatic Meet from
// that side, and with them the insertion. The meeting must not supersede the removal that e remembers.
func TestAutomaticMeetingIsJudgedAgainAfterAReload(t *testing.T) {
	w := forked(t, true, 1, 4)
	w.partition(larger, smaller)
	w.must(w.remove("c", "e"))
	w.run(2 * time.Second)
	w.must(w.insert("c", "e", 1))
	w.run(5 * time.Second)
	w.must(w.insert("c", "a", 1)) // so that e does not contest it
	w.run(2 * time.Second)
	disk := w.nodes["e"].disk

	w.kill("e")
	w.partition([]string{"c", "d"})
	w.fresh("e")
	w.must(w.meet("e", "a"))
	w.kill("e")

	// A Welcome would arrive before the Meet, and has its own rules.
	w.loses = func(_ string, m message.Message) bool {
		_, welcome := m.(*message.Welcome)
		return welcome
	}
	w.start("e", *disk)
	if err := w.rejoin("a", "e"); !errors.Is(err, effect.ErrRemoved) {
		t.Errorf("the meeting ended with %v, want %v", err, effect.ErrRemoved)
	}
	w.wantRule("CatchUp/readmitted")
	if !w.nodes["e"].Alone() {
		t.Errorf("e has entered the ring [%s]", w.ring("e"))
	}

	// The side that has inserted it brings it back.
	w.loses = nil
	w.partition()
	w.run(time.Minute)
	w.search()
	w.agree("a:1 b:1 c:1 d:1 e:1", "a", "b", "c", "d", "e")
}
