package liveness_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
)

func TestRunIsBornAfterItsSavedRecord(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	original := liveness.Boot(epoch, liveness.Rec{Node: "me"}, rng)
	if clone := liveness.Boot(epoch.Add(-time.Hour), original, rng); clone.Born <= original.Born {
		t.Errorf("a clone with a slow clock is born at %d, and its original at %d", clone.Born, original.Born)
	}
}

func TestNewcomerIsBornAfterTheProcessThatItFinds(t *testing.T) {
	tests := []struct {
		name          string
		alone, linked time.Duration // how long this process has been so when the record arrives
		other         time.Duration // the birth time in that record, relative to its own
		later         bool
	}{
		{"its clock is slow", 0, time.Second, time.Hour, true},
		{"it was rejected at first", time.Minute, time.Second, time.Hour, true},
		{"it is established, and the other clock is fast", 0, time.Minute, time.Hour, false},
		{"both have just started, with correct clocks", 0, 2 * time.Second, time.Second, false},
		{"the other has deferred to it", 0, 0, time.Millisecond, false},
	}
	for _, tt := range tests {
		r := newRig(t)
		r.pass(tt.alone, all)
		r.d.Up(r.now, "a", &r.out)
		r.pass(tt.linked, all)
		other := liveness.Boot(epoch.Add(tt.other), liveness.Rec{Node: "me"}, rand.New(rand.NewPCG(2, 2)))
		r.d.Learn(r.now, &other, &r.out)
		if later := r.d.Self().Born > other.Born; later != tt.later {
			t.Errorf("%s: it counts as the later process: %t, want %t", tt.name, later, tt.later)
		}
	}
}

// Members would take the second run for the first, and drop its broadcasts as duplicates.
func TestRunsFromOneBackupHaveDifferentEpochs(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	backup := liveness.Boot(epoch, liveness.Rec{Node: "me"}, rng)
	slow := epoch.Add(-time.Hour)
	first := liveness.Boot(slow, backup, rng)
	second := liveness.Boot(slow.Add(11270*time.Millisecond), backup, rng)
	if first.Epoch == second.Epoch || min(first.Epoch, second.Epoch) <= backup.Epoch {
		t.Errorf("got epochs %d and %d, want different ones above %d", first.Epoch, second.Epoch, backup.Epoch)
	}
}

// A process that has left must not change its record, because that could supersede its leave.
func TestAdmissionRenewsOnlyARunningProcess(t *testing.T) {
	for _, left := range []bool{false, true} {
		r := newRig(t)
		if left {
			r.d.Leave(r.now, &r.out)
		}
		before := *r.d.Self()
		r.d.Admit(r.now, before.Born+1000, &r.out)
		if renewed := r.d.Self().Born != before.Born; renewed == left {
			t.Errorf("left %t: the birth time went from %d to %d", left, before.Born, r.d.Self().Born)
		}
	}
}
