package core_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

// A node that is two collections behind must drop its tables to enter the members' epoch, which a
// leaving node does not do. The members must acknowledge its leave nevertheless.
func TestLeaveOfAnOutdatedNodeIsAcknowledged(t *testing.T) {
	for _, evicted := range []bool{false, true} {
		for behind := range uint64(4) {
			t.Run(fmt.Sprintf("evicted=%v,behind=%d", evicted, behind), func(t *testing.T) {
				var config core.Config
				if evicted {
					config.RemoveDownAfter = 2 * time.Second
				}
				w := collecting(t, config, "a", "b", "c")
				backup := w.nodes["c"].disk
				if evicted {
					w.kill("c")
					w.run(30 * time.Second)
				}
				for range behind {
					w.churn("a")
				}

				if !evicted {
					w.kill("c")
				}
				w.start("c", *backup)
				began := w.now
				done := w.command("c", func(m *member, out *effect.Output) message.Ticket { return m.Leave(w.now, out) })
				if took := w.now.Sub(began); done.Err != nil || done.Acks == 0 || took > 2*w.period() {
					t.Errorf("the leave ended after %v with %d acknowledgments and the error %v", took, done.Acks, done.Err)
				}

				// The members must not depend on a later report of the exit.
				w.kill("c")
				w.run(time.Second)
				w.agree("a:1 b:1", "a", "b")
			})
		}
	}
}

// The members ignore an exit that is two collections behind, unless it supersedes their entry. They answer
// each report with a Welcome, which must not cause the next report.
func TestOutdatedLeaveThatMissesAnUpdateFailsQuietly(t *testing.T) {
	w := collecting(t, core.Config{}, "a", "b", "c")
	backup := w.nodes["c"].disk
	w.must(w.update("a", "c", 7))
	w.churn("a")
	w.churn("a")

	reports := 0
	w.loses = func(from string, m message.Message) bool {
		if rumor, ok := m.(*message.Rumor); ok && rumor.Out && rumor.Ack != 0 {
			reports++
		}
		return false
	}
	w.restart("c", backup)
	done := w.command("c", func(m *member, out *effect.Output) message.Ticket { return m.Leave(w.now, out) })
	if !errors.Is(done.Err, effect.ErrNoAnswer) {
		t.Errorf("got %v, want %v", done.Err, effect.ErrNoAnswer)
	}
	w.agree("a:1 b:1 c:7", "a", "b")

	// A leave is announced to the two members at once, and then twice per period for five periods.
	if most := 2 * 11; reports == 0 || reports > most {
		t.Errorf("got %d reports of the exit, want 1 to %d", reports, most)
	}
}

// A linked node of another ring would answer each announcement with a Hello.
func TestLeaveIsAnnouncedOnlyToMembers(t *testing.T) {
	w := newWorld(t, core.Config{}, "a", "b")
	w.must(w.meet("a", "b"))
	w.run(2 * time.Second)

	var sent []string
	w.do("a", func(m *member, out *effect.Output) {
		m.LinkUp(w.now, "stranger", out)
		m.Receive(w.now, "stranger", &message.Hello{Ring: message.Identity{Name: "other", RingIDs: []uint64{1}}}, out)
		before := len(out.Sends)
		m.Leave(w.now, out)
		for _, s := range out.Sends[before:] {
			if _, ok := s.Msg.(*message.Rumor); ok && !slices.Contains(sent, s.To) {
				sent = append(sent, s.To)
			}
		}
	})
	if !slices.Equal(sent, []string{"b"}) {
		t.Errorf("the leave was announced to %v, want only b", sent)
	}
}
