package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

func TestRecordStartsAtMostOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := route.NewRouter(clustertest.New(t, 1).Node("n1"), "kind")
		inv := &protocol.Invocation{Task: 1}
		for _, tt := range []struct {
			name  string
			after func(*Scheduler) // the first Begin
			want  bool
		}{
			{"while it runs", func(*Scheduler) {}, false},
			{"after its end", func(s *Scheduler) { s.End(inv, false) }, false},
			{"after a run without user code", func(s *Scheduler) { s.End(inv, true) }, true},
			{"after a drop during such a run", func(s *Scheduler) {
				s.drops = drops{"id": {at: time.Now()}}
				s.End(inv, true)
			}, false},
		} {
			l := &lane{key: "k"}
			l.count[sent] = 1
			r := &task{ID: "id", Key: l.key, serial: inv.Task, added: time.Now(), lane: l, stage: sent}
			s := &Scheduler{router: router, tasks: map[uint64]*task{r.serial: r}}
			if !s.Begin(inv) {
				t.Fatalf("%s: the first Begin is refused", tt.name)
			}
			tt.after(s)
			if got := s.Begin(inv); got != tt.want {
				t.Errorf("%s: the second Begin = %t, want %t", tt.name, got, tt.want)
			}
		}
	})
}
