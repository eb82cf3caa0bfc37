package membership

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// Every benchmark must have a unique name and at least one goal.
func TestWorksAreListed(t *testing.T) {
	for _, quick := range []bool{false, true} {
		seen := make(map[string]bool)
		for _, w := range Group().Works(report.Env{Quick: quick}) {
			if w.Name == "" || len(w.Goals) == 0 || seen[w.Name] {
				t.Errorf("work %q has no name of its own or no goal", w.Name)
			}
			seen[w.Name] = true
		}
	}
}

// A failure of memberlist's cluster skips the row. If ours converges too slowly, it misses its goals. If ours crashes, that is an
// error.
func TestClusterFailures(t *testing.T) {
	b := &bench{env: report.Env{Logf: func(string, ...any) {}}}
	fall := func(why error, systems ...member.System) ([]report.Row, error) {
		return b.work("w", func() ([]report.Row, error) {
			var errs []error
			for _, s := range systems {
				errs = append(errs, &apartError{s, why})
			}
			return nil, errors.Join(errs...)
		}).Run()
	}
	both, gone := member.Systems(), errors.New("gone")
	for _, s := range both {
		want := map[bool]report.Status{true: report.Missed, false: report.Skipped}[s.Ours]
		if rows, err := fall(fmt.Errorf("%w in time", errLate), s); err != nil || len(rows) != 1 || rows[0].Status != want {
			t.Errorf("%s is late: rows %+v, error %v, want one that is %q", s.Name, rows, err, want)
		}
	}
	if rows, err := fall(gone, both[rival]); err != nil || len(rows) != 1 || rows[0].Status != report.Skipped {
		t.Errorf("memberlist is gone: rows %+v, error %v, want one that is %q", rows, err, report.Skipped)
	}
	if rows, err := fall(gone, both[ours]); err == nil {
		t.Errorf("ours is gone: rows %+v and no error", rows)
	}
	if rows, err := fall(gone, both...); err == nil {
		t.Errorf("both are gone: rows %+v and no error", rows)
	}
	if _, err := b.work("w", func() ([]report.Row, error) { return nil, errors.New("other") }).Run(); err == nil {
		t.Error("another error was swallowed")
	}
}

func TestRowsCompareBoth(t *testing.T) {
	s := new(samples)
	for _, ms := range []time.Duration{10, 30, 20} {
		s.took(ours, "x", ms*time.Millisecond)
	}
	for _, ms := range []time.Duration{1000, 900, 3000} {
		s.took(rival, "x", ms*time.Millisecond)
	}
	r := s.row("w", "ms", "x")
	if r.Ours != 20 || r.Rival != "memberlist" || r.RivalValue != 1000 || len(r.Peers) != 2 {
		t.Errorf("row is %+v, want 20 ms of ours and a second of memberlist", r)
	}
	if r := s.below(r, 29, "x"); r.Status != report.Missed || r.Ours != 30 || r.RivalValue != 3000 {
		t.Errorf("row is %+v, want that the slowest of 30 ms misses 29, beside the slowest of memberlist", r)
	}
	if r := s.below(s.row("w", "ms", "y"), 29, "y"); r.Status != report.Skipped {
		t.Errorf("status is %q without a sample, want %q", r.Status, report.Skipped)
	}
}

// The ratio of false positives is inconclusive if neither system had any.
func TestFalsePositiveGoal(t *testing.T) {
	for _, tt := range []struct {
		ours, rival float64
		want        report.Status
	}{
		{1, 10, report.Met}, {2, 10, report.Missed}, {0, 10, report.Met}, {1, 0, report.Missed}, {0, 0, report.Skipped},
	} {
		s := new(samples)
		for i, n := range []float64{ours: tt.ours, rival: tt.rival} {
			s.add(i, "all", n)
			s.add(i, "healthy", 0)
		}
		if rows := s.blamed("w", 0.1); rows[0].Status != tt.want {
			t.Errorf("%v of ours and %v of memberlist: %q, want %q", tt.ours, tt.rival, rows[0].Status, tt.want)
		}
	}
}

func TestZeroDurationMeansTimeout(t *testing.T) {
	if since(5, 0) != 0 || since(5, 5) != 1 || since(5, 9) != 4 {
		t.Error("0 must mean never, and never anything else")
	}
	if orLimit(0, time.Second) != time.Second || orLimit(3, time.Second) != 3 {
		t.Error("orLimit must replace only 0 with the limit")
	}
}

// A saturated machine must be reported with the results that it affects, and must excuse none.
func TestSaturationIsNoted(t *testing.T) {
	for wait, want := range map[time.Duration]string{
		waitMax:         "",
		3 * time.Second: "the machine was saturated: nodes waited 3.0 s for a processor",
	} {
		rows := []report.Row{{Status: report.Missed}}
		noteSaturation(rows, nodehost.Load{Wait: wait})
		if rows[0].Note != want || rows[0].Status != report.Missed {
			t.Errorf("after a wait of %v: got the note %q and the status %q, want %q and a missed goal", wait, rows[0].Note, rows[0].Status, want)
		}
	}
}

func TestQuickRunHasNoRatioForPacketLoss(t *testing.T) {
	s := new(samples)
	s.add(ours, "sent", 300)
	s.add(rival, "sent", 100)
	for _, quick := range []bool{false, true} {
		b := &bench{env: report.Env{Quick: quick}}
		if r := b.payload(s, "payload", 2); (r.Ratio == 3) == quick || (r.Status == report.Skipped) != quick {
			t.Errorf("quick %v: got the ratio %v and the status %q", quick, r.Ratio, r.Status)
		}
	}
}

func TestJoinHasAGoalOnlyInLargeClusters(t *testing.T) {
	for n, want := range map[int]bool{8: false, 512: true} {
		goals := new(bench).growth(n, growthGoals{join: 0.3}).Goals
		if got := slices.Contains(goals, "CPU per member for one join: ours <= 0.3 ms"); got != want {
			t.Errorf("%d nodes: got the goals %q; want one for a join: %v", n, goals, want)
		}
	}
}
