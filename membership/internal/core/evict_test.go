package core_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

func (w *world) evict(by string, ids ...string) error {
	w.t.Helper()
	return w.command(by, func(m *member, out *effect.Output) message.Ticket { return m.Evict(w.now, ids, out) }).Err
}

func TestEvictTakesOnlyMembersThatDoNotRespond(t *testing.T) {
	w := collecting(t, core.Config{}, "a", "b", "c", "d", "e")
	w.must(w.insert("a", "unheard", 1))
	for _, id := range []string{"c", "d", "e"} {
		w.kill(id)
	}
	w.run(20 * time.Second)
	w.must(w.evict("a", "a", "b", "c", "d", "c", "unheard", "unknown", placement.Config))
	w.run(2 * time.Second)
	w.agree("a:1 b:1 e:1", "a", "b")

	w.must(w.evict("b", "e"))
	w.run(4 * retention)
	for _, id := range []string{"c", "d", "e", "unheard", "unknown"} {
		if w.knows("a", id) {
			t.Errorf("%s is not forgotten", id)
		}
	}
}

// The caller's arbiter has chosen the minority, so the majority must not put it out.
func TestEvictionByAMinorityStands(t *testing.T) {
	w := collecting(t, core.Config{}, "a", "b", "c")
	w.partition([]string{"a"})
	w.run(time.Minute)
	w.must(w.evict("a", "b", "c"))
	w.partition()
	w.run(5 * time.Second)
	w.agree("a:1", "a")

	w.must(w.meet("b", "a"))
	w.must(w.meet("c", "a"))
	w.run(time.Minute)
	w.agree("a:1 b:1 c:1", "a", "b", "c")
	if w.count("a", effect.Ousted, "a") > 0 {
		t.Error("the side that evicted has given up its ring")
	}
}
