package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// Both sides of a partition change the ring. From a client that reaches both, check must
// report which member lacks which change, and since when.
func TestCheckReportsDifferences(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		nodes := make(map[string]*membership.Cluster)
		for _, id := range []string{"a", "b", "c", "d"} {
			c, err := membership.Start(t.Context(), membership.Config{ID: id, Addr: id + ":7022", Cookie: cookie, Network: network.Host(id)})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if nodes[id] = c; id != "a" {
				if err := c.Meet(t.Context(), "a:7022"); err != nil {
					t.Fatal(err)
				}
			}
		}
		ask := func(code int, args ...string) string {
			var out strings.Builder
			e := simulatedEnv(t, network, args...)
			e.Stdout, e.Stderr = &out, &out
			if got := execute(context.Background(), e); got != code {
				t.Errorf("%v exits %d, want %d", args, got, code)
			}
			return out.String()
		}
		time.Sleep(time.Second)
		ask(cli.ExitOK, "check")
		for _, id := range []string{"a", "b", "c"} {
			network.Cut(id, "d")
		}
		time.Sleep(time.Minute)
		if err := nodes["a"].Update(t.Context(), membership.Node{ID: "b", Weight: 9}); err != nil {
			t.Fatal(err)
		}
		if err := nodes["d"].Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		out := ask(cli.ExitDegraded, "check")
		for _, text := range []string{
			"4 of 4 members responded; different ring: d; some members cannot reach each other",
			"d differs: it has not received this change: a set the weight of b to 9, 30s ago",
			"d differs: it has a change that a and others lack: d removed c, 30s ago",
			"CLUSTERLUCK_ADVERTISE to a subnet",
		} {
			if !strings.Contains(out, text) {
				t.Errorf("the output of check lacks %q:\n%s", text, out)
			}
		}
		if out := ask(cli.ExitOK, "status"); !strings.Contains(out, "3 of 4 members are up, and they agree; down: d") {
			t.Errorf("status printed\n%s", out)
		}
	})
}
