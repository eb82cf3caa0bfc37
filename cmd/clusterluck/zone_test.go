package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
)

// zonedRing starts a simulated ring with the given replication factor, and a node for each ID:ZONE.
func zonedRing(t *testing.T, copies int, members string) (nodes []*membership.Cluster) {
	t.Helper()
	for member := range strings.FieldsSeq(members) {
		config := membership.Config{Addr: "127.0.0.1:0", Cookie: cookie, Profile: membership.Local, Network: loopback}
		config.ID, config.Zone, _ = strings.Cut(member, ":")
		config.Layout.Copies = copies
		if len(nodes) > 0 {
			config.Join = []string{nodes[0].Addr()}
		}
		c := testenv.Must(membership.Start(t.Context(), config))
		t.Cleanup(func() { _ = c.Close() })
		nodes = append(nodes, c)
	}
	converge(t, nodes, len(nodes))
	return nodes
}

func TestCommandsSetZones(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := zonedRing(t, 0, "a:east b:west")[0]
		for _, tt := range []struct{ lines, says, want string }{
			{"insert x 127.0.0.1:1 --zone one", "", "x one 3"},
			{"insert x 127.0.0.1:1 --zone two", "", "x one 3"},
			{"minsert y 127.0.0.1:2 z 127.0.0.1:3 --zone two -w 4", "", "z two 4"},
			{"update z --zone three", "", "z three 4"},
			{"update z 5", "", "z three 5"},
			{"update z 6 --zone four", "", "z four 6"},
			{"update z 127.0.0.1:3 --zone five", "", "z five 6"},
			{"update z 127.0.0.1 3 7 --zone six", "", "z six 7"},
			{"update z 127.0.0.1 3 --zone other", "", "z other 7"},
			{"plan update z --zone seven\ncommit --yes", "done: set the zone of z to seven;", "z seven 7"},
			{"plan update z 8 --zone eight\ncommit --yes", "done: set the weight of z to 8 and its zone to eight;", "z eight 8"},
			{"plan insert v 127.0.0.1:4 --zone nine\ncommit --yes", "done: insert v in zone nine;", "v nine 3"},
			{"plan insert w 127.0.0.1:5\ncommit --yes", "the plan has none for w. Add --zone.", "w  3"},
		} {
			script(t, a, cli.ExitOK, tt.lines, tt.says)
			m, _ := a.Member(tt.want[:1])
			if got := fmt.Sprint(m.ID, " ", m.Zone, " ", m.Weight); got != tt.want {
				t.Errorf("after %q the ring has %q, want %q", tt.lines, got, tt.want)
			}
		}

		script(t, a, cli.ExitUsage, "update z", "missing required argument")
		script(t, a, cli.ExitUsage, "insert q --zone one", "missing required argument")
		script(t, a, cli.ExitUsage, "update z heavy --zone one", "invalid weight")
		for _, change := range []string{"insert q 127.0.0.1:6", "minsert q 127.0.0.1:6", "update z", "plan insert q 127.0.0.1:6", "plan update z"} {
			wantSays(t, cli.ExitUsage, slices.Concat(to(a), strings.Fields(change), []string{"--zone", "a\xffb"}), "invalid zone")
		}
		script(t, a, cli.ExitNotFound, "plan update nobody --zone one", "no member")
	})
}

// The variable holds the zone of the local node, as in a container in which the operator runs the command.
func TestZoneOfTheEnvironmentMovesNoOtherNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := zonedRing(t, 0, "a:east b:west")[0]
		testenv.NewHome(t).Use(t)
		t.Setenv("CLUSTERLUCK_ZONE", "east")
		var out strings.Builder
		e := &app.Env{
			Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Now: time.Now, Args: append(to(a), "update", "b", "5"), Network: loopback,
			Getenv: func(name string) string { return map[string]string{"CLUSTERLUCK_ZONE": "east"}[name] },
		}
		code := execute(t.Context(), e)
		if m, _ := a.Member("b"); code != cli.ExitOK || m.Zone != "west" || m.Weight != 5 {
			t.Errorf("update exits %d, and leaves %+v, want the zone west and the weight 5:\n%s", code, m, &out)
		}
	})
}

func TestCheckWarnsOfMembersWithoutAZone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := zonedRing(t, 2, "a:east b c")[0]
		script(t, a, cli.ExitOK, "check", "without a zone: b, c", "plan update NODE --zone ZONE")
		script(t, a, cli.ExitOK, "check -o ndjson", `"without_zone":["b","c"]`)

		script(t, a, cli.ExitOK, "update b --zone west\nupdate c --zone west\nwait --agree")
		for _, n := range []*membership.Cluster{a, zonedRing(t, 2, "x y")[0]} {
			if stdout, _, _ := command(t, "check", to(n)...); strings.Contains(stdout, "zone") {
				t.Errorf("with zones on all members or on none, check prints\n%s", stdout)
			}
		}
	})
}

func TestPlanAndCommitShowReplicas(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := zonedRing(t, 3, "a:east b:north c:west d:east e:north f:west")[0]
		const warning = "Warning: 13.0% would keep none of their replicas."
		script(t, a, cli.ExitOK, "plan remove d e f", "48.8% of all keys would move", "With 3 replicas of each key, 89.4%", warning, "a 50.3% -", "d - 50.3%")
		script(t, a, cli.ExitOK, "status", "OWNS counts only the first owner")
		if _, stderr, _ := command(t, "plan remove d e f\ncommit", to(a)...); !strings.Contains(stderr, warning) {
			t.Errorf("commit does not warn before it asks:\n%s", stderr)
		}
		if stdout, _, _ := command(t, "plan remove d", to(a)...); strings.Contains(stdout, "Warning") {
			t.Errorf("the removal of one node causes a warning:\n%s", stdout)
		}

		for _, copies := range []int{0, 1, 17} {
			if stdout, _, _ := command(t, "plan remove y\nplan remove y -o json", to(zonedRing(t, copies, "x y")[0])...); strings.Contains(stdout, "replicas") {
				t.Errorf("with the replication factor %d, plan prints\n%s", copies, stdout)
			}
		}
	})
}

// The table on stderr is only a note, as when stderr is a log file on a full disk.
func TestCommitNeedsNoStderr(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := zonedRing(t, 2, "a b c")[0]
		testenv.NewHome(t).Use(t)
		closed, stderr := io.Pipe()
		closed.Close()
		for _, line := range []string{"plan remove c", "commit --yes"} {
			e := &app.Env{
				Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: stderr, Now: time.Now, Args: append(to(a), strings.Fields(line)...),
				Network: loopback, Getenv: func(string) string { return "" },
			}
			if code := execute(t.Context(), e); code != cli.ExitOK {
				t.Errorf("%s exits %d", line, code)
			}
		}
	})
}

// The figures of a plan must come true, key by key.
func TestPlannedReplicasMoveOnCommit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := zonedRing(t, 3, "a:east b:north c:west d:east")[0]
		for _, change := range []string{"insert x 127.0.0.1:1 --zone west", "update d --zone north", "update b 9", "remove c d"} {
			before := a.Ring()
			stdout, stderr, _ := command(t, "plan "+change+" -o ndjson\ncommit --yes", to(a)...)
			var p struct {
				Replicas struct{ Gains, Loses map[string]float64 }
			}
			line, _, _ := strings.Cut(stdout, "\n")
			if err := json.Unmarshal([]byte(line), &p); err != nil || !strings.Contains(stderr, "GAINS") {
				t.Fatalf("%s: %v:\n%s%s", change, err, stdout, stderr)
			}

			for id := range strings.FieldsSeq("a b c d x") {
				// The standard error of a share of 4,000 keys is at most 0.008.
				gains, loses := countMoves(before, a.Ring(), id, 4000), countMoves(a.Ring(), before, id, 4000)
				if max(math.Abs(gains-p.Replicas.Gains[id]), math.Abs(loses-p.Replicas.Loses[id])) > 0.03 {
					t.Errorf("%s: %s gains %v and loses %v, but the plan has %+v", change, id, gains, loses, p.Replicas)
				}
			}
		}
	})
}

// countMoves returns the share of n keys of which a node has one of three replicas only in the second ring.
func countMoves(from, to *hashring.Snapshot, id string, n int) (share float64) {
	for i := range n {
		key := fmt.Sprint("key", i)
		if slices.Contains(to.AppendZoneOwners(nil, key, 3), id) && !slices.Contains(from.AppendZoneOwners(nil, key, 3), id) {
			share += 1 / float64(n)
		}
	}
	return share
}
