package hashring_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// A node finishes a copy, but a step cancels and restarts it before the report arrives. The
// node has then discarded the data, and must not replace a holder.
func TestCompleteIgnoresTheReportOfACanceledCopy(t *testing.T) {
	for name, interrupt := range map[string]func(*controller, hashring.Action){
		"the source fails": func(c *controller, first hashring.Action) { c.planner.Dead = []string{first.From} },
		"the destination fails and returns": func(c *controller, first hashring.Action) {
			c.planner.Dead = []string{first.Node}
			c.step()
			c.planner.Dead = nil
		},
		"the caller removes the copy": func(c *controller, _ hashring.Action) { c.tables[0].Partitions[0].Copies = nil },
	} {
		t.Run(name, func(t *testing.T) {
			c := &controller{t: t, planner: hashring.Planner{Nodes: numbered(3), Draining: []string{"n0"}}}
			c.tables = []hashring.Assignment{heldBy(2, []string{"n1", "n0"})}
			c.step()
			first := c.last.Actions[0]
			interrupt(c, first)
			c.step()
			second := c.last.Actions[len(c.last.Actions)-1]
			if second.Kind != hashring.ActionCopy || second.Node != first.Node {
				t.Fatalf("got %+v, want another copy to %s", second, first.Node)
			}
			if c.tables[0].Complete(0, first.Node, first.CopyID) {
				t.Fatalf("the report of %+v completed %+v", first, second)
			}
			if !c.tables[0].Complete(0, second.Node, second.CopyID) {
				t.Errorf("the report of %+v was ignored", second)
			}
		})
	}
}

// After a split, the number in an earlier report belongs to other keys.
func TestCompleteIgnoresAPartitionNumberFromBeforeASplit(t *testing.T) {
	table := heldBy(2, []string{"n0"}, []string{"n0"})
	step := testenv.Must(hashring.Planner{Nodes: numbered(2)}.Next(table))
	at := slices.IndexFunc(step.Actions, func(a hashring.Action) bool { return a.Kind == hashring.ActionCopy && a.Partition == 1 })
	a := step.Actions[at]
	split := testenv.Must(step.Assignments[0].Split())
	if split.Complete(1, a.Node, a.CopyID) {
		t.Errorf("the report of %+v completed a half of partition 0", a)
	}
	if !split.Complete(2, a.Node, a.CopyID) || !split.Complete(3, a.Node, a.CopyID) {
		t.Errorf("the report of %+v did not complete its halves", a)
	}
}

func TestPlannerDoesNotCreateAPartitionWhoseRestoreFailed(t *testing.T) {
	for name, fail := range map[string]func(*controller){
		"the destination fails":       func(c *controller) { c.planner.Dead = []string{"n1"} },
		"the copy fails":              func(c *controller) { c.tables[0].Fail(0, "n1", 0) },
		"the caller removes the copy": func(c *controller) { c.tables[0].Partitions[0].Copies = nil },
	} {
		t.Run(name, func(t *testing.T) {
			c := &controller{t: t, planner: hashring.Planner{Nodes: numbered(3)}, tables: []hashring.Assignment{heldBy(2, nil)}}
			c.tables[0].Partitions[0].Copies = []hashring.PartitionCopy{{To: "n1"}}
			c.step()
			fail(c)
			c.step()
			c.step()
			if c.count(hashring.ActionCreate) > 0 || len(c.last.Unavailable[0]) != 1 {
				t.Fatalf("got %+v, want the partition to stay unavailable", c.actions)
			}
			c.tables[0].Partitions[0].Copies = []hashring.PartitionCopy{{To: "n2"}}
			c.converge(nil)
			if c.count(hashring.ActionCreate) > 0 || len(c.last.Unavailable) > 0 {
				t.Errorf("got %+v after %+v, want the second restore to succeed", c.last, c.actions)
			}
		})
	}
}

// Any default would drop replicas of an imported table that has more.
func TestPlannerRequiresTheReplicationFactor(t *testing.T) {
	step, err := hashring.Planner{Nodes: numbered(3)}.Next(heldBy(0, []string{"n0", "n1", "n2"}))
	if !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("got %+v, %v; want ErrOptions", step.Actions, err)
	}
}

// This is the loop of the guide. Node n3 replaces n2, but does not listen at first.
func TestDocumentedControllerRepairsAfterAnOutage(t *testing.T) {
	nodes := numbered(5)
	for name, planner := range map[string]hashring.Planner{
		"the destination fails": {Nodes: nodes[:4], Dead: []string{"n2"}},
		"few copies at a time":  {Nodes: nodes[:4], Dead: []string{"n2"}, MaxCopies: 2},
		"the substitute fails":  {Nodes: nodes, Dead: []string{"n2"}, Away: []string{"n4"}},
	} {
		t.Run(name, func(t *testing.T) {
			table := testenv.Must(hashring.NewPartitionTable(nodes[:3], 24, 3)).Assignment()
			outage := 25 * time.Second
			sleep := func(d time.Duration) { outage -= d }
			step, err := control(planner, table, sleep, func(a hashring.Action) error {
				if a.Node == "n3" && a.Kind == hashring.ActionCopy && outage > 0 {
					return errors.New("connection refused")
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			for p, state := range step.Assignments[0].Partitions {
				if len(state.Holders) != 3 {
					t.Errorf("partition %d ends on %v, want 3 replicas", p, state.Holders)
				}
			}
		})
	}
}
