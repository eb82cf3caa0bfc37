package scenario_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestTemporaryChildIsDeadOnlyIfAPoolNeedsIt(t *testing.T) {
	nested := genserver.Supervise(genserver.Group{Children: []genserver.Child{{Name: "fragile", Init: fragile}}})
	for name, child := range map[string]genserver.Child{
		"child":      {Name: "fragile", Init: fragile, Restart: genserver.Temporary},
		"grandchild": {Name: "nested", Init: nested, Restart: genserver.Temporary},
	} {
		t.Run(name, func(t *testing.T) {
			pooled(t, 1, noDisk, func(w *world, _ *audience) {
				k := w.Node("n1").Kernel()
				top, err := genserver.Start(k, "top", genserver.Supervise(genserver.Group{Children: []genserver.Child{child}}))
				w.ok("start", err)
				defer top.Kill()

				for range 6 { // more than the nested supervisor tolerates
					_ = genserver.Cast(w.Context(), k, "fragile", "panic", 0)
				}
				elapse(time.Second)
				w.wantHealth("n1", membership.PoolHealth{})

				_ = w.Node("web").Pool(worker).Cast(w.Context(), membership.KeyCall{Server: "fragile", Event: "panic"})
				elapse(time.Second)
				w.wantHealth("n1", membership.PoolHealth{DeadServers: []string{"fragile"}, Broken: []string{worker}})
			})
		})
	}
}

func TestStateAllocatesNothingForHealthyServers(t *testing.T) {
	pooled(t, 1, noDisk, func(w *world, _ *audience) {
		const servers, runs = 2000, 50
		n1 := w.Node("n1")
		for i := range servers {
			server, err := genserver.Start(n1.Kernel(), fmt.Sprint("idle", i), fragile)
			w.ok("start", err)
			defer server.Kill()
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range runs {
			n1.State()
		}
		runtime.ReadMemStats(&after)

		// A list of the names alone would take 16 bytes for each.
		if got := (after.TotalAlloc - before.TotalAlloc) / runs; got > 4*servers {
			w.Errorf("State allocates %d bytes on a node with %d servers", got, servers)
		}
	})
}

func TestDrainAndResumeCoverPoolsThatAreRegisteredLater(t *testing.T) {
	for _, out := range []bool{false, true} {
		bubble(t, clustertest.Config{Node: noDisk}, 2, func(w *world) {
			n1 := w.Node("n1")
			servesOnceRegistered := func(pool string) bool {
				w.ok("register", n1.Pool(pool).Register(w.Context()))
				w.WaitAgree()
				defer n1.Pool(pool).Drain(w.Context())
				return w.Node("n2").Pool(pool).Ring().Has("n1")
			}

			if out {
				w.leave("n1")
			}
			w.ok("drain", operatorOf(n1).Drain(w.Context()))
			w.meet("n1", "n2")
			if servesOnceRegistered("first") {
				w.Errorf("n1 has entered a pool after a drain; it was out: %t", out)
			}
			w.ok("resume", operatorOf(n1).Resume(w.Context()))
			if !servesOnceRegistered("second") {
				w.Error("n1 has not entered a pool after the drain was undone")
			}
		})
	}
}
