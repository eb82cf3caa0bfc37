package scenario_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// The times in which a client follows a cluster that replaces its own.
const (
	followsGracefulIn = 3 * time.Second  // from the readiness of the new members
	crashWaitMin      = 9 * time.Second  // from the stop; ten ticks, of which the first may come at once
	crashWaitMax      = 12 * time.Second // silence takes another tick to notice, and the seeds get one
	searchPauseMax    = 16 * time.Second // and the attempts that follow it
)

// TestSchedules has this check too, but only once in some of its schedules.
func TestSchedulesOfReplacements(t *testing.T) {
	runSchedules(t, "replacements", testenv.Size[uint64](1, 20, 300), func(s *schedule, w *world) {
		if !s.deploy(w) {
			return
		}
		if web := s.latest["web"]; !converges(web.Cluster, settlesIn) { // a name may lag
			web.errorf("it has not found the cluster")
		}
		for range 4 {
			s.checkReplacement()
		}
		s.settle()
	})
}

// replaceCluster replaces all members under the running client, whichever faults are in effect.
func (s *schedule) replaceCluster() {
	s.stopCluster(pick(s.dice, "close", "leave", "kill"))
	s.startCluster()
}

// stopCluster ends all members at once.
func (s *schedule) stopCluster(how string) {
	s.note("the whole cluster stops: %s", how)
	members := slices.DeleteFunc(s.running(), func(o *observer) bool { return o.config.Client })
	var names []string
	for _, o := range members {
		names = append(names, o.ID())
	}

	switch how {
	case "kill":
		s.Kill(names...)
	case "power failure":
		s.Partition(names...)
		s.Kill(names...)
	default:
		var stopping sync.WaitGroup
		for _, o := range members {
			stopping.Go(func() {
				if how == "leave" {
					_, _ = o.Leave(s.Context()) // no member may be left to acknowledge it
				}
				if err := o.Close(); err != nil {
					o.errorf("close: %v", err)
				}
			})
		}
		stopping.Wait()
	}
}

// startCluster pauses, ends any partition, and fills all slots with processes that have no state.
func (s *schedule) startCluster() {
	pause := pick(s.dice, time.Second, time.Second, 5*time.Second, 20*time.Second)
	s.note("%v", pause)
	elapse(pause)
	s.Heal()

	// No removal outlasts the disks, so none excuses a new process.
	s.locked(func() {
		clear(s.expelled)
		clear(s.barred)
	})
	how := pick(s.dice, "same address", "new address", "new address", "new ID")
	for slot := range s.size {
		s.Wipe(s.at(slot).ID())
		s.replace(s.at(slot), how)
	}
}

// checkReplacement replaces a healthy cluster, and checks that the client follows neither too early nor too late.
func (s *schedule) checkReplacement() {
	if len(s.routing()) < 2 || s.t.Failed() {
		return
	}
	web, how := s.latest["web"], pick(s.dice, "close", "leave", "kill", "power failure")
	elapse(time.Second + time.Duration(s.dice.Int64N(int64(time.Second)))) // any phase of the client's ticks
	founded := web.Founded()
	s.stopCluster(how)
	stopped := time.Now()
	s.startCluster()
	listed := time.Since(stopped)
	if s.seeding == laggingName {
		listed += nameLag
	}

	graceful := how == "close" || how == "leave"
	var ready time.Duration // 0 until the members have one ring
	refused := false
	for ; ready == 0 || !s.listsAllSlots(web); elapse(100 * time.Millisecond) {
		since := time.Since(stopped)
		if ready == 0 && s.isWhole() {
			ready = max(since, listed)
		}
		refused = refused || web.CheckRouting() != nil

		switch {
		case !graceful && since < crashWaitMin && !web.Founded().Equal(founded):
			web.errorf("it has given up its ring %v after a crash", since)
		case ready == 0 && since > 10*settlesIn:
			s.t.Errorf("the new members have not formed one ring")
		case ready > 0 && since > followsBy(graceful, ready):
			web.errorf("the new members were ready %v after the stop, and after %v it has not followed", ready, since)
		case ready > 0 && ready < crashWaitMin && refused:
			web.errorf("it refuses to route, although the new members were ready %v after the stop", ready)
		}
		if s.t.Failed() {
			return
		}
	}
	if since := time.Since(stopped); !graceful && since < crashWaitMin {
		web.errorf("it has given up its ring %v after a crash", since)
	}

	elapse(time.Second) // the pool's registrations spread
	s.checkViews()
	s.checkServes(web)
	s.checkPool(web)
}

// followsBy returns when a client must have the ring of the new members. Both times count from the stop.
func followsBy(graceful bool, ready time.Duration) time.Duration {
	switch {
	case ready >= crashWaitMin:
		return ready + searchPauseMax
	case graceful:
		return ready + followsGracefulIn
	}
	return crashWaitMax
}

// isWhole reports whether the processes of all slots are in one ring.
func (s *schedule) isWhole() bool {
	for slot := range s.size {
		if !s.listsAllSlots(s.at(slot)) {
			return false
		}
	}
	return true
}

// listsAllSlots reports whether o routes by a ring in which the latest process of every slot is alive.
func (s *schedule) listsAllSlots(o *observer) bool {
	for slot := range s.size {
		want := s.at(slot)
		if m, _ := o.Member(want.ID()); m.Status != membership.StatusAlive || m.Meta["run"] != want.config.Meta["run"] {
			return false
		}
	}
	return o.CheckRouting() == nil
}
