package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const counters = 200

// hostCounters starts a kind of counter on the nodes, and sets every counter to 1.
func hostCounters(t *testing.T, nodes ...*membership.Cluster) (hosts []*entity.Host) {
	t.Helper()
	for _, n := range nodes {
		h, err := entity.Start(t.Context(), n, entity.Kind[int]{Name: "counter", Init: func(_ context.Context, e *entity.Entity[int]) error {
			entity.Update(e, "add", func(_ context.Context, sum *int, n int) (int, error) { *sum += n; return *sum, nil })
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		hosts = append(hosts, h)
	}
	addToCounters(t, hosts[0], 1, 1)
	return hosts
}

func addToCounters(t *testing.T, h *entity.Host, n, want int) {
	t.Helper()
	for i := range counters {
		if got, err := entity.Call[int](t.Context(), h.Client(), fmt.Sprint(i), "add", n); err != nil || got != want {
			t.Fatalf("counter %d is %d, %v, want %d", i, got, err, want)
		}
	}
}

// script runs commands in one session, so that they share a saved plan.
func script(t *testing.T, n *membership.Cluster, code int, lines string, says ...string) {
	t.Helper()
	stdout, stderr, got := command(t, lines, to(n)...)
	text := strings.Join(strings.Fields(stdout+stderr), " ")
	for _, want := range says {
		if !strings.Contains(text, want) {
			t.Errorf("%q does not print %q:\n%s%s", lines, want, stdout, stderr)
		}
	}
	if got != code {
		t.Errorf("%q exits %d, want %d:\n%s%s", lines, got, code, stdout, stderr)
	}
}

func TestRemovingAHostLosesNoState(t *testing.T) {
	for _, tt := range []struct {
		at    int
		lines string
		left  int
	}{{1, "leave", 2}, {0, "remove b", 2}, {0, "mremove b c", 1}, {0, "plan remove b c\ncommit --yes", 1}} {
		t.Run(tt.lines, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				nodes := formRing(t, "a", "b", "c")
				hosts := hostCounters(t, nodes...)
				script(t, nodes[tt.at], cli.ExitOK, tt.lines)
				converge(t, nodes[:1], tt.left)
				addToCounters(t, hosts[0], 1, 2)
			})
		})
	}
}

func TestNodeThatLeftHostsAgainWhenItRejoins(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		hosts := hostCounters(t, nodes...)
		script(t, nodes[1], cli.ExitOK, "leave\nmeet "+nodes[0].Addr()+"\nwait --nodes 2 --agree")
		script(t, nodes[0], cli.ExitOK, "drain a")
		addToCounters(t, hosts[0], 1, 2)
	})
}

func TestLastHostIsRemovedOnlyWithDiscard(t *testing.T) {
	const refusal = `holds 200 of kind "counter", and no other host can take them`
	for _, tt := range []struct {
		at    int
		lines string
	}{{1, "leave -o table -f --yes"}, {0, "remove b -o table"}, {0, "plan remove b\ncommit --yes"}} {
		t.Run(tt.lines, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				nodes := formRing(t, "a", "b")
				host := hostCounters(t, nodes[1])[0]
				script(t, nodes[tt.at], cli.ExitFailed, tt.lines, refusal, "--discard")
				script(t, nodes[0], cli.ExitFailed, "drain b", refusal)
				addToCounters(t, host, 1, 2)

				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				events := nodes[1].Events(ctx)
				script(t, nodes[tt.at], cli.ExitOK, tt.lines+" --discard")
				for e := range events {
					if e.Kind == membership.Discarded {
						break
					}
				}
				script(t, nodes[1], cli.ExitOK, "events", "discarded b lost 200 of its states of the entity kind counter")
			})
		})
	}
}

func TestEnvironmentDoesNotDiscard(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		hostCounters(t, nodes[1])
		testenv.NewHome(t).Use(t)
		var out bytes.Buffer
		e := &app.Env{
			Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Now: time.Now, Network: loopback, Args: append(to(nodes[1]), "leave", "-o", "ndjson"),
			Getenv: func(name string) string { return map[string]string{"CLUSTERLUCK_DISCARD": "true"}[name] },
		}
		if code := execute(t.Context(), e); code != cli.ExitFailed || !strings.Contains(out.String(), `"ok":false`) {
			t.Errorf("leave exits %d: %s", code, &out)
		}
	})
}

func TestDrainAndUndo(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		hosts := hostCounters(t, nodes[:2]...)
		script(t, nodes[0], cli.ExitOK, "drain b\ndrain b\nentities b", "b is drained", "counter 0 0 0", "counter: draining or drained")
		addToCounters(t, hosts[0], 1, 2)
		script(t, nodes[2], cli.ExitOK, "plan remove a", "a counter 200 refused without --discard: no other host")
		script(t, nodes[2], cli.ExitOK, "plan update a 6 -o ndjson", `"entities":[{"node":"a","kind":"counter","states":200}]`)
		script(t, nodes[0], cli.ExitOK, "drain b --undo\ndrain c", "b hosts entities again", "c hosts no entities", "c joins no pool until")
		script(t, nodes[0], cli.ExitNotFound, "drain d", "no member")
		addToCounters(t, hosts[1], 1, 3)
		script(t, nodes[0], cli.ExitOK, "plan remove b", "drained first")
		kill(t, nodes[1], nodes[0])
		script(t, nodes[0], cli.ExitOK, "plan remove b\ncommit --yes", "b counter ? lost, unless in a store", "done: remove b")
	})
}

func TestSlowDrainIsReported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		testenv.RegisterHost(nodes[1], testenv.FakeHost[membership.EntityStats]{
			Stats:  func() membership.EntityStats { return membership.EntityStats{Kind: "cart", Store: true} },
			Drain:  func(ctx context.Context) error { <-ctx.Done(); return fmt.Errorf("9 states left: %w", ctx.Err()) },
			Resume: func(context.Context) error { return nil },
		})
		script(t, nodes[1], cli.ExitFailed, "leave --timeout 3s", "did not finish draining", "the ring is unchanged")
		script(t, nodes[0], cli.ExitTimeout, "drain b --timeout 3s --allow-last-host", "9 states left", "may still be draining")
	})
}

func TestLastHostIsDrainedOnlyWithTheFlag(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		if _, err := entity.Start(t.Context(), nodes[1], entity.Kind[int]{Name: "cart", Init: func(context.Context, *entity.Entity[int]) error { return nil }}); err != nil {
			t.Fatal(err)
		}
		a, b := nodes[0], nodes[1]
		// Node a learns by gossip which kinds b hosts, so its view can lag behind b's reply.
		awaitKinds := func(n int) {
			t.Helper()
			testenv.Await(t, time.Minute, "the kinds of b", func() bool {
				m, _ := a.Member("b")
				return len(m.EntityKinds()) == n
			})
		}
		awaitKinds(1)
		script(t, a, cli.ExitFailed, "drain b", `node "b" is the last host of kind "cart"`, "nothing was drained", "--allow-last-host")
		script(t, a, cli.ExitOK, "check\nentity kinds")

		script(t, a, cli.ExitOK, "drain b --allow-last-host", "b is drained")
		awaitKinds(0)
		for _, n := range nodes {
			script(t, n, cli.ExitOK, "status", "; drained: b; kinds without a host: cart", "a alive 3", "b alive,drained 3")
			script(t, n, cli.ExitOK, "members", "a alive 3", "b alive,drained 3")
			script(t, n, cli.ExitOK, "status -o ndjson", `"state":"alive"`, `"drain":"drained","drain_kinds":["cart"]`)
			script(t, n, cli.ExitOK, "members -o ndjson", `"status":"alive"`, `"drain":"drained","drain_kinds":["cart"]`)
		}
		script(t, b, cli.ExitDegraded, "check", "kinds without a host: cart", "kind cart has no host", "--undo")
		script(t, b, cli.ExitDegraded, "check -o ndjson", `"kinds_without_host":["cart"]`)
		script(t, b, cli.ExitDegraded, "entity kinds", "kind cart has no host")
		script(t, a, cli.ExitOK, "drain b --undo")
		awaitKinds(1)
		script(t, a, cli.ExitOK, "check\nentity kinds")
		script(t, a, cli.ExitOK, "members", "b alive 3")
	})
}

func TestStatusShowsAnUnfinishedDrain(t *testing.T) {
	nodes := formRing(t, "a", "b")
	testenv.RegisterStats(nodes[1], func() membership.EntityStats { return membership.EntityStats{Kind: "cart", Draining: true, Dormant: 9} })
	script(t, nodes[0], cli.ExitOK, "status", "; draining: b", "b alive,draining 3")
}
