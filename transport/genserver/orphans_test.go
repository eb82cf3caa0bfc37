package genserver_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// jobber returns a child that logs its jobs, which take 10 ms each. It crashes on a negative one.
func jobber(name string, done *log[int]) genserver.Child {
	return genserver.Child{Name: name, Init: func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "job", func(_ context.Context, _ genserver.From, n int) (bool, error) {
			if n < 0 {
				panic("as planned")
			}
			elapse(10 * time.Millisecond)
			done.add(n)
			return true, nil
		})
		return nil
	}}
}

func castJobs(p *place, server string, jobs ...int) {
	for _, n := range jobs {
		want(p.t, cast(p, server, "job", n), nil)
	}
	settle()
}

// restartedWith starts a supervisor that restarts child a second after x has crashed.
func restartedWith(p *place, child genserver.Child) *genserver.Server {
	return p.start("root", genserver.Supervise(genserver.Group{
		Strategy: genserver.RestForOne, Backoff: transport.Backoff{Min: time.Second, Max: time.Second},
		Children: []genserver.Child{jobber("x", nil), child},
	}))
}

func TestMessagesSurviveTheRestartOfASubtree(t *testing.T) {
	for _, stops := range []bool{false, true} {
		everywhere(t, func(p *place) {
			var done log[int]
			root := restartedWith(p, subtree("t", subtree("u", jobber("w", &done))))
			castJobs(p, "w", numbers(0, 20)...)
			castJobs(p, "x", -1)
			elapse(100 * time.Millisecond)
			castJobs(p, "w", numbers(20, 40)...)

			if stops { // in the backoff
				want(p.t, root.Stop(p.t.Context()), nil)
			} else {
				_, err := call[bool](p, "w", "job", 40)
				want(p.t, err, nil)
			}
			if got := done.list(); len(got) < 40 || !slices.Equal(got[:40], numbers(0, 40)) {
				p.t.Errorf("the jobs were %v, want 0 to 39", got)
			}
		})
	}
}

// The supervisors give up one after the other. If the root does too, nothing will restart the healthy child.
func TestMessagesSurviveAnEscalation(t *testing.T) {
	for _, intensity := range []int{-1, 1} {
		everywhere(t, func(p *place) {
			var done log[int]
			group := func(name string, intensity int, children ...genserver.Child) genserver.Child {
				return genserver.Child{Name: name, Init: genserver.Supervise(genserver.Group{Intensity: intensity, Children: children})}
			}
			root := p.start("root", group("root", intensity, group("t", -1, group("u", -1, jobber("w", &done), jobber("x", nil)))).Init)
			castJobs(p, "w", numbers(0, 20)...)
			castJobs(p, "x", -1)
			elapse(time.Second)

			if got := done.list(); !slices.Equal(got, numbers(0, 20)) || (root.Err() != nil) != (intensity < 0) {
				p.t.Errorf("with an intensity of %d, the jobs were %v, and the root has ended with %v", intensity, got, root.Err())
			}
		})
	}
}

func TestChildThatIsNoLongerListedEnds(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		var done log[int]
		var starts atomic.Int32
		restartedWith(p, genserver.Child{Name: "t", Init: func(ctx context.Context, s *genserver.Server) error {
			if starts.Add(1) == 1 {
				return subtree("t", jobber("moved", &done), subtree("u", jobber("dropped", &done))).Init(ctx, s)
			}
			return subtree("t", subtree("v", jobber("moved", &done))).Init(ctx, s)
		}})
		castJobs(p, "x", -1)
		elapse(100 * time.Millisecond)
		castJobs(p, "moved", 1)
		castJobs(p, "dropped", 2, 3)
		elapse(2 * time.Second)

		_, err := call[bool](p, "dropped", "job", 4)
		want(p.t, err, transport.ErrNoServer)
		j.want(p.t, 1, "were discarded", "server=dropped", "count=2")
		if got, dead := done.list(), p.nodes["c"].Stats().Dead; !slices.Equal(got, []int{1}) || len(dead) > 0 {
			p.t.Errorf("the jobs were %v, and the dead servers are %v; want 1 and none", got, dead)
		}
	})
}

func TestKilledTreeEndsItsOrphans(t *testing.T) {
	withJournal(t, func(p *place, j *journal) {
		root := restartedWith(p, subtree("t", subtree("u", jobber("w", nil))))
		castJobs(p, "x", -1)
		elapse(100 * time.Millisecond)
		castJobs(p, "w", 1)
		root.Kill()

		j.want(p.t, 1, "were discarded", "server=w", "count=1")
		if names := p.nodes["c"].Names(); len(names) > 0 {
			p.t.Errorf("the servers %v remain", names)
		}
	})
}
