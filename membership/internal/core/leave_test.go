package core_test

import (
	"fmt"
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
