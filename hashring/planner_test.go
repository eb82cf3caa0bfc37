package hashring_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// controlTable returns a controller for a balanced table.
func controlTable(t *testing.T, nodes []hashring.Node, partitions, replicas int) *controller {
	table := testenv.Must(hashring.NewPartitionTable(nodes, partitions, replicas))
	return &controller{t: t, planner: hashring.Planner{Nodes: nodes}, tables: []hashring.Assignment{table.Assignment()}}
}

// heldBy returns a table with one partition for each list of holders.
func heldBy(replicas int, holders ...[]string) hashring.Assignment {
	a := hashring.Assignment{Replicas: replicas}
	for _, ids := range holders {
		a.Partitions = append(a.Partitions, hashring.PartitionState{Holders: ids})
	}
	return a
}

func TestPlannerMakesTheFewestCopies(t *testing.T) {
	nodes := inZones(12, 3)
	tests := []struct {
		name              string
		change            func(*controller)
		copies, crossings int
	}{
		{"no change", func(*controller) {}, 0, 0},
		{"twice the nodes", func(c *controller) { c.planner.Nodes = nodes }, 360, 0},
		{"a drain in every zone", func(c *controller) { c.planner.Draining = []string{"n0", "n1", "n2"} }, 360, 0},
		{"a failure", func(c *controller) { c.planner.Dead = []string{"n0"} }, 120, 120},
		{"a fourth replica", func(c *controller) { c.tables[0].Replicas = 4 }, 240, 0},
		{"twice the partitions", func(c *controller) { c.tables[0] = testenv.Must(c.tables[0].Split()) }, 0, 0},
		{"one replica fewer", func(c *controller) { c.tables[0].Replicas = 2 }, 0, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := controlTable(t, nodes[:6], 240, 3)
			c.planner.MaxCopiesPerNode = 40
			tt.change(c)
			c.converge(nil)
			if copies := c.count(hashring.ActionCopy); copies != tt.copies || c.crossings() != tt.crossings {
				t.Errorf("got %d copies and %d crossings, want %d and %d", copies, c.crossings(), tt.copies, tt.crossings)
			}
		})
	}
}

// Reassign is an independent solver of the same problem, for tables beyond exhaustive search.
func TestPlannerCopiesAsMuchAsReassign(t *testing.T) {
	forSeeds(t, testenv.Size(20, 300, 3000), func(t *testing.T, rng *rand.Rand) {
		from, to := drawPlanner(rng, 4+rng.IntN(20)).Nodes, drawPlanner(rng, 24+rng.IntN(6)).Nodes
		table := testenv.Must(hashring.NewPartitionTable(from, 1+rng.IntN(300), 1+rng.IntN(4)))
		_, moves, err := table.Reassign(to)
		if err != nil {
			t.Fatal(err)
		}
		step := testenv.Must(hashring.Planner{Nodes: to}.Next(table.Assignment()))
		if got := (&controller{actions: step.Actions}).count(hashring.ActionCopy); got != len(moves) {
			t.Errorf("got %d copies, want %d", got, len(moves))
		}
	})
}

func TestPlannerSpreadsARepairOverAllPeers(t *testing.T) {
	nodes := numbered(21)
	c := controlTable(t, nodes[:10], 700, 3)
	c.planner.Nodes = nodes
	c.converge(nil)
	c.planner.Dead = []string{"n20"}
	c.step()
	sent, received, promoted := make(map[string]int), make(map[string]int), make(map[string]int)
	for _, a := range c.last.Actions {
		if a.Kind == hashring.ActionCopy {
			sent[a.From]++
			received[a.Node]++
		} else if a.From == "n20" {
			promoted[a.Node]++
		}
	}
	// The node held 100 replicas, which is 5 for each peer, and owned a third of them.
	if len(received) != 20 || len(sent) < 18 || slices.Max(slices.Collect(maps.Values(sent))) > 10 || len(promoted) < 12 {
		t.Errorf("the peers send %v, receive %v and take over %v", sent, received, promoted)
	}
}

func TestPlannerRepairsBeforeItBalances(t *testing.T) {
	table := heldBy(3, slices.Repeat([][]string{{"n0", "n1", "n2"}}, 20)...)
	table.Partitions[7].Holders = []string{"n0", "n1"}
	table.Partitions[13].Holders = []string{"n0"}
	step := testenv.Must(hashring.Planner{Nodes: numbered(6), MaxCopies: 3}.Next(table))
	var got []int
	for _, a := range step.Actions {
		if a.Kind == hashring.ActionCopy {
			got = append(got, a.Partition)
		}
	}
	if len(got) != 3 || got[0] != 13 || got[1]+got[2] != 7+13 {
		t.Errorf("copied the partitions %v, want 13 first, and then 7 and 13", got)
	}
}

func TestPlannerWaitsForASlowCopy(t *testing.T) {
	c := controlTable(t, numbered(4), 40, 2)
	c.planner = hashring.Planner{Nodes: numbered(5), MaxCopies: 2}
	c.step()
	slow := c.last.Actions[len(c.last.Actions)-1]
	for range 40 {
		for _, a := range c.actions {
			if a.Kind == hashring.ActionCopy && a != slow {
				c.tables[0].Complete(a.Partition, a.Node, a.CopyID)
			}
		}
		c.step()
	}
	if copies, drops := c.count(hashring.ActionCopy), c.count(hashring.ActionDrop); c.last.Done || copies != 16 || drops != 15 {
		t.Errorf("got %d copies and %d drops, want all 16 moves finished except the slow one", copies, drops)
	}
}

func TestPlannerCancelsTheCopiesOfAnAbandonedDrain(t *testing.T) {
	for _, sized := range []bool{false, true} {
		c := controlTable(t, numbered(5), 50, 2)
		if sized {
			setSkewedSizes(c.tables[0])
			c.converge(nil)
		}
		c.planner.Draining = []string{"n0"}
		c.step()
		c.planner.Draining, c.actions = nil, nil
		c.step()
		if !c.last.Done || c.count(hashring.ActionCancel) == 0 || c.count(hashring.ActionDrop) > 0 {
			t.Errorf("sized %v: got %+v, want every copy canceled", sized, c.last.Actions)
		}
	}
}

func TestPlannerKeepsADrainingNodeThatItCannotReplace(t *testing.T) {
	c := controlTable(t, numbered(3), 6, 3)
	c.planner.Draining = []string{"n0"}
	c.converge(nil)
	if len(c.last.Drained) > 0 || c.count(hashring.ActionDrop) > 0 || c.count(hashring.ActionPromote) != 2 {
		t.Fatalf("got %+v, want n0 to give up only its ownership", c.actions)
	}
	c.planner.Nodes = numbered(4)
	c.converge(nil)
	if !slices.Equal(c.last.Drained, []string{"n0"}) {
		t.Errorf("Drained is %v after a node has joined, want n0", c.last.Drained)
	}
}

func TestPlannerLeavesAnUnavailablePartitionToTheCaller(t *testing.T) {
	for name, tt := range map[string]struct {
		recover func(*controller)
		creates int
	}{
		"the node returns": {func(c *controller) { c.planner.Dead = nil }, 0},
		"a backup is restored": {func(c *controller) {
			c.tables[0].Partitions[0].Copies = []hashring.PartitionCopy{{To: "n1"}}
		}, 0},
		"the data is given up": {func(c *controller) { c.tables[0].Partitions[0] = hashring.PartitionState{} }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			c := &controller{t: t, planner: hashring.Planner{Nodes: numbered(3), Dead: []string{"n0"}}}
			c.tables = []hashring.Assignment{heldBy(2, []string{"n0"})}
			c.converge(nil)
			if len(c.actions) > 0 || !slices.Equal(c.last.Unavailable[0], []int{0}) {
				t.Fatalf("got %+v, want only an unavailable partition", c.last)
			}
			tt.recover(c)
			c.converge(nil)
			if len(c.last.Unavailable) > 0 || c.count(hashring.ActionCreate) != tt.creates {
				t.Errorf("got %+v after %+v", c.last, c.actions)
			}
		})
	}
}

func TestPlannerBalancesSmallTablesTogether(t *testing.T) {
	c := &controller{t: t, planner: hashring.Planner{Nodes: numbered(12)}}
	for seed := range uint64(100) {
		c.tables = append(c.tables, testenv.Must(hashring.NewSeededPartitionTable(numbered(9), 3, 1+int(seed%3), seed)).Assignment())
	}
	c.converge(nil)
	// Each of three new nodes needs a twelfth of 597 replicas.
	if copies := c.count(hashring.ActionCopy); copies < 3*49 || copies > 3*50 {
		t.Errorf("got %d copies, want 49 or 50 for each new node", copies)
	}
}

// The bound alone would allow a new node to stay empty while one partition is very large.
func TestPlannerFillsANewNodeDespiteAGiantPartition(t *testing.T) {
	c := controlTable(t, numbered(4), 301, 1)
	for p := range c.tables[0].Partitions {
		c.tables[0].Partitions[p].Size = 10
	}
	c.tables[0].Partitions[0].Size = 2000
	c.converge(nil)
	c.planner.Nodes, c.actions = numbered(5), nil
	c.converge(nil)
	// Four nodes share 300 small partitions, to within twice the mean size.
	if copies := c.count(hashring.ActionCopy); copies < 72 || copies > 78 {
		t.Errorf("got %d copies, want about 75", copies)
	}
}

func TestPlannerMovesLittleDataIfSizesDiffer(t *testing.T) {
	for _, zones := range []int{1, 3, 4} {
		nodes := inZones(24, zones)
		c := &controller{t: t, planner: hashring.Planner{Nodes: nodes[:12]}}
		c.tables = []hashring.Assignment{{Replicas: 3, Partitions: make([]hashring.PartitionState, 500)}}
		setSkewedSizes(c.tables[0])
		c.converge(nil)
		c.planner.Nodes = nodes
		c.converge(nil)
		// The new nodes must receive half of the data.
		least := 1.5 * 500 * float64(c.defaultSize())
		if ratio := float64(c.copiedSize()) / least; ratio > 1.05 {
			t.Errorf("%d zones: copied %.2f times the minimum", zones, ratio)
		}
	}
}

// Dropping the right replicas balances these tables. If the large partitions lose theirs
// at random, the small ones cannot make up for it without copies.
func TestPlannerLowersTheReplicationFactorOfUnevenSizesWithoutCopies(t *testing.T) {
	for _, zones := range []int{1, 3} {
		for seed := range uint64(5) {
			c := &controller{t: t, planner: hashring.Planner{Nodes: inZones(12, zones)}}
			c.tables = []hashring.Assignment{{Replicas: 3, Partitions: make([]hashring.PartitionState, 300)}}
			c.tables[0].Seed = seed
			for p := range c.tables[0].Partitions {
				c.tables[0].Partitions[p].Size = int64(1e6 / (p + 4)) // Zipf's law
			}
			c.converge(nil)
			c.tables[0].Replicas = 2
			c.converge(nil)
			if copies := c.count(hashring.ActionCopy); copies > 0 {
				t.Errorf("%d zones, seed %d: got %d copies, want none", zones, seed, copies)
			}
		}
	}
}

func TestPlannerRejectsInvalidInput(t *testing.T) {
	nodes, valid := numbered(2), heldBy(1, []string{"n0"})
	with := func(state hashring.PartitionState) hashring.Assignment {
		return hashring.Assignment{Replicas: 1, Partitions: []hashring.PartitionState{state}}
	}
	tests := []struct {
		name    string
		planner hashring.Planner
		table   hashring.Assignment
		want    error
	}{
		{"repeated node", hashring.Planner{Nodes: hashring.NodesOf("a", "a")}, valid, hashring.ErrDuplicate},
		{"unknown draining node", hashring.Planner{Nodes: nodes, Draining: []string{"x"}}, valid, hashring.ErrUnknown},
		{"unknown dead node", hashring.Planner{Nodes: nodes, Dead: []string{"x"}}, valid, hashring.ErrUnknown},
		{"unknown absent node", hashring.Planner{Nodes: nodes, Away: []string{"x"}}, valid, hashring.ErrUnknown},
		{"capacity of an unknown node", hashring.Planner{Capacity: map[string]int64{"x": 1}}, valid, hashring.ErrUnknown},
		{"negative capacity", hashring.Planner{Nodes: nodes, Capacity: map[string]int64{"n0": -1}}, valid, hashring.ErrOptions},
		{"tolerance in percent", hashring.Planner{Tolerance: 5}, valid, hashring.ErrOptions},
		{"tolerance that is not a number", hashring.Planner{Tolerance: math.NaN()}, valid, hashring.ErrOptions},
		{"negative limit", hashring.Planner{MaxCopies: -1}, valid, hashring.ErrOptions},
		{"negative limit per node", hashring.Planner{MaxCopiesPerNode: -1}, valid, hashring.ErrOptions},
		{"no partitions", hashring.Planner{}, hashring.Assignment{}, hashring.ErrOptions},
		{"negative replicas", hashring.Planner{}, heldBy(-1, nil), hashring.ErrOptions},
		{"too many replicas", hashring.Planner{}, heldBy(hashring.MaxReplicas+1, nil), hashring.ErrOptions},
		{"negative copy ID", hashring.Planner{}, hashring.Assignment{Replicas: 1, LastCopyID: -1, Partitions: valid.Partitions}, hashring.ErrOptions},
		{"empty holder", hashring.Planner{}, heldBy(1, []string{""}), hashring.ErrID},
		{"repeated holder", hashring.Planner{}, heldBy(1, []string{"a", "b", "a"}), hashring.ErrDuplicate},
		{"copy to a holder", hashring.Planner{}, with(hashring.PartitionState{Holders: []string{"a"}, Copies: []hashring.PartitionCopy{{To: "a"}}}), hashring.ErrDuplicate},
		{"negative size", hashring.Planner{}, with(hashring.PartitionState{Size: -1}), hashring.ErrOptions},
		{"huge size", hashring.Planner{Nodes: nodes}, with(hashring.PartitionState{Size: math.MaxInt64}), hashring.ErrOptions},
	}
	for _, tt := range tests {
		if _, err := tt.planner.Next(valid, tt.table); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
		}
	}
	if step, err := (hashring.Planner{Nodes: nodes}).Next(); err != nil || !step.Done {
		t.Errorf("without tables, got %+v, %v; want a plan that is done", step, err)
	}
}

func TestAssignmentRoutesAsItsTableDoes(t *testing.T) {
	for _, seed := range []uint64{0, 7} {
		table := testenv.Must(hashring.NewSeededPartitionTable(numbered(5), 271, 2, seed))
		a := table.Assignment()
		split := testenv.Must(a.Split())
		for i := range 2000 {
			key := fmt.Sprint(i)
			want, _ := table.Owner(key)
			got, _ := split.Owner(key)
			if p := table.Partition(key); a.Partition(key) != p || split.Partition(key)/2 != p || got != want {
				t.Fatalf("key %s is in partition %d on %s, but in %d on %s after a split", key, p, want, split.Partition(key), got)
			}
		}
		if back := testenv.Must(a.Table(table.Nodes())); back.Fingerprint() != table.Fingerprint() {
			t.Errorf("got the table %v back, want %v", back, table)
		}
	}
}

func TestAssignmentRejectsInvalidUse(t *testing.T) {
	a := heldBy(2, []string{"n0", "n1"})
	if _, err := a.Table(numbered(3)[1:]); !errors.Is(err, hashring.ErrUnknown) {
		t.Errorf("Table without a holder: got %v", err)
	}
	if _, err := heldBy(2, []string{"n0"}).Table(numbered(2)); !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("Table with too few holders: got %v", err)
	}
	large := hashring.Assignment{Replicas: 1, Partitions: make([]hashring.PartitionState, hashring.MaxPartitions/2+1)}
	if _, err := large.Split(); !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("Split beyond the limit: got %v", err)
	}
	if a.Complete(0, "n2", 0) || a.Complete(1, "n0", 0) || a.Complete(-1, "n0", 0) || len(a.Partitions[0].Holders) != 2 {
		t.Errorf("Complete accepted a copy that is not in flight: %+v", a)
	}
	for _, empty := range []hashring.Assignment{{}, heldBy(1, nil)} {
		if id, ok := empty.Owner("key"); ok {
			t.Errorf("%+v has the owner %q", empty, id)
		}
	}
}

// Controllers store this form, so it must not change.
func TestAssignmentJSON(t *testing.T) {
	const stored = `{"replicas":2,"seed":"18446744073709551615","last_copy_id":7,"plan_id":"9","partitions":[` +
		`{"holders":["a","b"],"copies":[{"from":"b","to":"c","id":7}],"target":["a","c"],"size":5},{},` +
		`{"failures":[{"from":"a","to":"b","id":6}],"empty":true}]}`
	want := hashring.Assignment{Replicas: 2, Seed: math.MaxUint64, LastCopyID: 7, PlanID: 9, Partitions: []hashring.PartitionState{
		{Holders: []string{"a", "b"}, Copies: []hashring.PartitionCopy{{From: "b", To: "c", ID: 7}}, Target: []string{"a", "c"}, Size: 5}, {},
		{Failures: []hashring.PartitionCopy{{From: "a", To: "b", ID: 6}}, Empty: true},
	}}
	var got hashring.Assignment
	if err := json.Unmarshal([]byte(stored), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v, %v; want %+v", got, err, want)
	}
	if encoded := string(testenv.Must(json.Marshal(want))); encoded != stored {
		t.Errorf("encoded %s, want %s", encoded, stored)
	}
}
