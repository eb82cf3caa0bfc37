package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestStatusAndEventsShowPools(t *testing.T) {
	node := formRing(t, "a", "b")[0]
	for _, name := range []string{"web", "mail"} {
		if err := node.Pool(name).Register(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]string{"status": `POOLS\na .* mail, web\nb .* -\n`, "events": `joined pool mail`} {
		if got := wantSays(t, cli.ExitOK, append(to(node), command)); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s does not print %q:\n%s", command, want, got)
		}
	}
}

// servePool registers the nodes in a pool, whose server has the same name. That replies with the ID of its
// node, and panics on the key "bad".
func servePool(t *testing.T, pool string, nodes ...*membership.Cluster) {
	t.Helper()
	for _, n := range nodes {
		s, err := genserver.Start(n.Kernel(), pool, func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "work", func(_ context.Context, _ genserver.From, key string) (string, error) {
				if key == "bad" {
					panic("bad key")
				}
				return n.ID(), nil
			})
			return nil
		})
		if err = errors.Join(err, n.Pool(pool).Register(t.Context())); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Kill)
	}
	<-time.After(time.Second) // for gossip
}

func callPool(from *membership.Cluster, pool, key string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return membership.CallPool[string](ctx, from.Pool(pool), membership.KeyCall{Key: key, Server: pool, Event: "work", Value: key})
}

func TestOwnersStatusAndPlanFollowThePools(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		servePool(t, "images", nodes[:2]...)
		servePool(t, "mail", nodes[2])
		args := append(to(nodes[0]), "owners", "-o", "json")
		for i := range 50 {
			args = append(args, fmt.Sprint(i))
		}
		var places []struct {
			Key   string
			Pools map[string]string
		}
		if err := json.Unmarshal([]byte(wantSays(t, cli.ExitOK, args)), &places); err != nil || len(places) != 50 {
			t.Fatalf("got %d keys, %v", len(places), err)
		}
		for _, p := range places {
			if served, err := callPool(nodes[2], "images", p.Key); p.Pools["images"] != served || p.Pools["mail"] != "c" {
				t.Errorf("%s (%v) serves the key %s, whose owners are %v", served, err, p.Key, p.Pools)
			}
		}

		share := cli.Percent(nodes[0].Pool("images").Ring().Ownership()[0].Fraction)
		script(t, nodes[0], cli.ExitOK, "owners 0\nstatus", "images: "+places[0].Pools["images"]+", mail: c", "POOL MEMBER OWNS images a "+share, "mail c 100.0%")
		script(t, nodes[1], cli.ExitOK, "plan remove a c", "images "+share+" 1", "mail 100.0% none")
	})
}

func TestDrainTakesANodeOutOfItsPools(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		servePool(t, "images", nodes[:2]...)
		script(t, nodes[2], cli.ExitOK, "check --restart b\ndrain a\nwait --restart a", "a is drained, and stays out of the pool images", "a can restart now")
		for i := range 20 {
			if served, err := callPool(nodes[2], "images", fmt.Sprint(i)); served != "b" {
				t.Errorf("the key %d reaches %q, %v", i, served, err)
			}
		}
		script(t, nodes[2], cli.ExitOK, "status\ncheck", "drained: a", "a alive,drained", "a is drained: to undo that")

		const last = "b is the only member of pool images"
		script(t, nodes[2], cli.ExitDegraded, "check --restart b", last)
		script(t, nodes[2], cli.ExitTimeout, "wait --restart b --timeout 2s", last)
		script(t, nodes[2], cli.ExitFailed, "drain b", `last member of pool "images"`, "--allow-last-host")
		script(t, nodes[2], cli.ExitDegraded, "drain b --allow-last-host\ncheck", "pool images has no live member: start another worker, or run clusterluck drain --undo a, and the same for the others")
		script(t, nodes[2], cli.ExitOK, "drain a --undo\nwait --agree\ncheck", "a serves the pool images again")
	})
}

func TestCheckFailsWhileRequestsToAnEmptyPoolDo(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		servePool(t, "mail", nodes[0])
		if err := nodes[0].Pool("mail").Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		script(t, nodes[0], cli.ExitOK, "check")

		_, _ = callPool(nodes[1], "mail", "key")
		const problem = "pool mail has no live member, and requests from b fail"
		script(t, nodes[0], cli.ExitDegraded, "check", "some pools are empty", problem)
		script(t, nodes[0], cli.ExitOK, "status", problem)
		script(t, nodes[0], cli.ExitOK, "entity kinds", "no member hosts entities")
		<-time.After(time.Minute)
		script(t, nodes[0], cli.ExitOK, "check")
	})
}

func TestCheckNamesADeadServerAndAllowsItsRestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		servePool(t, "mail", nodes[:2]...)
		dead, _ := nodes[2].Pool("mail").Ring().Owner("bad")
		other := map[string]string{"a": "b", "b": "a"}[dead]
		_, _ = callPool(nodes[2], "mail", "bad")

		script(t, nodes[2], cli.ExitDegraded, "check", "server mail on "+dead+" has crashed")
		script(t, nodes[2], cli.ExitDegraded, "check -o ndjson", `"degraded":true`, `"dead_servers":["mail"]`)
		script(t, nodes[2], cli.ExitOK, "servers "+dead, "are not running: mail")
		script(t, nodes[2], cli.ExitOK, "check --restart "+dead, dead+" can restart now")
		script(t, nodes[2], cli.ExitDegraded, "check --restart "+other, "that is known to work")
		script(t, nodes[2], cli.ExitFailed, "drain "+other, `last member of pool "mail"`)
		script(t, nodes[2], cli.ExitOK, "drain "+dead+"\ncheck", "server mail on "+dead+" has crashed and was not restarted")
		script(t, nodes[2], cli.ExitOK, "drain --undo "+dead, "fail until you restart it: mail")
	})
}

func TestRestartIsJudgedForEachPool(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		servePool(t, "mail", nodes[:2]...)
		dead, _ := nodes[2].Pool("mail").Ring().Owner("bad")
		servePool(t, "images", nodes[map[string]int{"a": 0, "b": 1}[dead]])
		_, _ = callPool(nodes[2], "mail", "bad")

		script(t, nodes[2], cli.ExitDegraded, "check --restart "+dead, dead+" is the only member of pool images")
	})
}

// serveSlowPool registers the nodes in the pool "thumbnails", whose server handles 20 requests per second.
func serveSlowPool(t *testing.T, nodes ...*membership.Cluster) {
	t.Helper()
	for _, n := range nodes {
		s, err := genserver.Start(n.Kernel(), "thumbnails", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "work", func(context.Context, genserver.From, string) (string, error) {
				<-time.After(50 * time.Millisecond)
				return n.ID(), nil
			})
			return nil
		})
		if err = errors.Join(err, n.Pool("thumbnails").Register(t.Context())); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Kill)
	}
	<-time.After(time.Second) // for gossip
}

// overloadOwner sends 100 calls per second for one key to that pool, for four seconds. It returns the key's owner.
func overloadOwner(from *membership.Cluster) string {
	var calls sync.WaitGroup
	defer calls.Wait()
	for range 400 {
		calls.Go(func() { _, _ = callPool(from, "thumbnails", "hot") })
		<-time.After(10 * time.Millisecond)
	}
	owner, _ := from.Pool("thumbnails").Ring().Owner("hot")
	return owner
}

func TestCheckNamesAnOverloadedServer(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		serveSlowPool(t, nodes[:2]...)
		owner := overloadOwner(nodes[2])
		problem := "server thumbnails on " + owner + " is overloaded, and its calls are refused"
		script(t, nodes[2], cli.ExitOK, "check\ncheck --restart "+owner, "overloaded: "+owner, problem, owner+" can restart now")
		script(t, nodes[2], cli.ExitOK, "status", "overloaded: "+owner)

		<-time.After(20 * time.Second)
		if got := wantSays(t, cli.ExitOK, append(to(nodes[2]), "check")); strings.Contains(got, "overloaded") {
			t.Errorf("after the overload, check prints:\n%s", got)
		}
	})
}

func TestCheckAdvisesADrainForABacklogOfCasts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b", "c")
		serveSlowPool(t, nodes[:2]...)
		for range 900 {
			if err := genserver.Cast(t.Context(), nodes[2].Kernel(), "thumbnails@a", "work", "key"); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(3 * time.Second)

		script(t, nodes[2], cli.ExitOK, "check\ncheck --restart b", "server thumbnails on a is overloaded, and has more casts than a stop could finish")
		script(t, nodes[2], cli.ExitDegraded, "check --restart a", "a stop of a would lose casts of server thumbnails: run clusterluck drain a")
		script(t, nodes[2], cli.ExitOK, "drain a\ncheck --restart a", "a can restart now")
		if stats, _ := genserver.StatsOf(nodes[0].Kernel(), "thumbnails"); stats.Waiting > 0 {
			t.Errorf("%d casts remain after the drain", stats.Waiting)
		}
	})
}
