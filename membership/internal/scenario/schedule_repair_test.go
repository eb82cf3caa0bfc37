package scenario_test

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// TestSchedules has these steps too, but after faults that often leave no cluster to repair.
func TestSchedulesOfRepairs(t *testing.T) {
	runSchedules(t, "repairs", testenv.Size[uint64](2, 40, 300), func(s *schedule, w *world) {
		if s.deploy(w) {
			s.strandSeed()
			s.settle()
		}
	})
}

// strandSeed puts the first seed out of the cluster. It returns without its disk, and forms a ring with
// newcomers. An operator then follows the manual, at any moment from the end of their isolation.
func (s *schedule) strandSeed() {
	seed := s.at(0)
	others := slices.DeleteFunc(s.routing(), func(o *observer) bool { return o == seed || !o.Ring().Has(seed.ID()) })
	if !seed.runs() || len(others) < 3 {
		return
	}
	s.dice.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	member, replaced := others[0], others[1:2+s.dice.IntN(2)]

	s.note("strand %s", seed.ID())
	s.Kill(seed.ID())
	elapse(10 * time.Second)
	if s.dice.IntN(2) == 0 {
		s.note("removal")
		_ = member.Remove(s.Context(), seed.ID())
	} else {
		s.note("eviction")
		_ = member.Evict(s.Context(), seed.ID())
	}
	for _, o := range replaced {
		s.stop(o, "leave")
	}
	elapse(5 * time.Second)

	seed = s.replace(seed, "empty disk")
	side := []string{seed.ID()}
	s.Partition(side...)
	for _, o := range replaced {
		side = append(side, s.replace(o, "new ID").ID())
		s.Partition(side...)
	}
	elapse(15 * time.Second)
	s.Heal()

	s.repair(seed, member)
}

// repair waits until a node is out, and then makes it meet a member. The node may restart afterward.
func (s *schedule) repair(o, member *observer) {
	for deadline := time.Now().Add(settlesIn); !o.Out() && time.Now().Before(deadline); {
		elapse(100 * time.Millisecond)
	}
	pause := pick(s.dice, 0, 3*time.Second, 30*time.Second, settlesIn)
	s.note("%v", pause)
	elapse(pause)
	if !o.Out() || !slices.Contains(s.routing(), member) {
		return
	}
	s.note("repair by %s", member.ID())
	s.meet(o, member)

	elapse(pick(s.dice, 0, 10*time.Second))
	if how := pick(s.dice, "", "close", "kill"); how != "" {
		s.stop(o, how)
		s.replace(o, pick(s.dice, "same address", "empty disk"))
	}
}

// meet runs an operator's meeting. Once that has succeeded, no earlier removal excuses the node for being out.
func (s *schedule) meet(o, member *observer) {
	if o.Meet(s.Context(), member.Addr()) == nil {
		s.locked(func() { delete(s.barred, o.ID()) })
	}
}
