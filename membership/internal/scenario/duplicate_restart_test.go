package scenario_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A seed has just restarted, and its dial of n2 is slow. A second process with the ID and the advertised
// address of n2 gets through first. The seed n1 wins the tie between two dials, and n3 loses it.
func TestRestartedSeedRefusesADuplicateWhileItDialsTheOriginal(t *testing.T) {
	for _, seed := range []string{"n1", "n3"} {
		for _, advertise := range []string{"n2:7022", ":7022"} {
			var config membership.Config
			noteConfig := func(c *membership.Config) { config = *c }
			bubble(t, clustertest.Config{Node: noteConfig}, 3, func(w *world) {
				elapse(20 * time.Second) // the records are saved
				w.Kill(seed)
				slow := transporttest.Faults{DelayMin: 40 * time.Millisecond}
				w.Network().Set(seed, "n2", slow)
				w.Network().Set("n2", seed, slow)
				elapse(10 * time.Second)
				w.Restart(seed)
				go w.Node(seed).Kernel().Ping(w.Context(), "n2")
				elapse(5 * time.Millisecond)

				config.ID, config.Addr, config.Advertise, config.Dir = "n2", "twin:7022", advertise, ""
				config.Network, config.Join = w.Network().Host("twin"), []string{seed + ":7022"}
				twin, err := membership.Start(context.Background(), config)
				w.ok("start the duplicate", err)
				defer twin.Close()

				for range 200 {
					elapse(5 * time.Millisecond)
					if p, _ := twin.Kernel().Peer(seed); p.Connected {
						w.Errorf("%s has admitted the duplicate at %q", seed, advertise)
						break
					}
				}
				if err := twin.CheckRouting(); !errors.Is(err, membership.ErrDuplicateID) || !twin.Alone() {
					w.Errorf("the duplicate is standalone: %t; CheckRouting() = %v, want ErrDuplicateID", twin.Alone(), err)
				}
			})
		}
	}
}

// Each node takes the other for a possible duplicate. A rejected dial is repeated at once if it has outlasted the
// spacing of attempts, which must not hide the rejection from the ping that waits for it.
func TestNodesThatRestartTogetherConnectWithoutATimeout(t *testing.T) {
	for _, delay := range []time.Duration{time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 30 * time.Millisecond} {
		bubble(t, clustertest.Config{}, 2, func(w *world) {
			elapse(20 * time.Second) // the records are saved
			w.Kill("n1", "n2")
			w.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: delay})
			w.Restart("n1")
			n2 := w.Restart("n2")

			began := time.Now()
			_, err := genserver.Call[string](w.Context(), n2.Kernel(), "id@n1", "id", struct{}{})
			if took := time.Since(began); err != nil || took >= 500*time.Millisecond {
				w.Errorf("with a delay of %v, the call took %v, and ended with %v", delay, took, err)
			}
		}, serveID)
	}
}
