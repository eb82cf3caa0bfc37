package sqlbase

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// Over a slow link, a prepared statement takes one round trip, and its first use on a connection takes
// two. If the former lowered the limit, the latter would cost each new connection in turn.
func TestPatienceRemembersTheSlowestStatement(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var p patience
		p.observe(5 * time.Second)
		for range 20 {
			time.Sleep(3 * time.Second)
			p.observe(2600 * time.Millisecond)
			if got, want := p.limit(), 10*time.Second; got != want {
				t.Fatalf("within a minute of the slowest statement: got limit %v, want %v", got, want)
			}
		}
	})
}

func TestPatienceOutlastsTheSlowestStatement(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const usual = 3 * time.Second
		var p patience
		p.observe(20 * time.Second)
		for range 100 {
			time.Sleep(usual)
			if got := p.limit(); got < 2*usual {
				t.Fatalf("got limit %v while statements take %v", got, usual)
			}
			p.observe(usual)
		}
		if got := p.limit(); got != 2*usual {
			t.Errorf("got limit %v long after the slowest statement, want %v", got, 2*usual)
		}
	})
}

func TestPatienceFollowsSlowStatements(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const s = time.Second
		var p patience
		for i, step := range []struct{ pause, took, want time.Duration }{
			{0, s, minSilence},
			{0, 10 * s, 20 * s},
			{0, 2 * s, 20 * s},
			{0, 6 * s, 20 * s},
			{slowMemory, 9 * s, 20 * s},
			{0, 2 * s, 20 * s},
			{30 * s, 0, 18 * s}, // the slowest statement has expired
			{2 * slowMemory, 0, minSilence},
			{0, time.Hour, maxSilence},
		} {
			time.Sleep(step.pause)
			p.observe(step.took)
			if got := p.limit(); got != step.want {
				t.Errorf("step %d: got a limit of %v, want %v", i, got, step.want)
			}
		}
	})
}
