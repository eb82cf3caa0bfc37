package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
)

// After failed copies, the controller waits for retryDelay and tries again. A real controller
// waits for some seconds, and has no limit on the retries.
const (
	retryDelay = 100 * time.Millisecond
	maxRetries = 5
)

// A replica names one node's data of one partition.
type replica struct {
	node      string
	partition int
}

// A controller moves the data of one table.
type controller struct {
	planner hashring.Planner
	table   hashring.Assignment

	// These fields stand in for the controller's database and for the disks of the nodes.
	saved   []byte
	disks   map[replica]map[string]int        // the version of each key
	version int                               // of the latest writes
	fails   func(hashring.PartitionCopy) bool // selects the copies that fail
}

// reshard loads the keys, applies a change, and prints each step. It writes the saved
// table to stateFile, unless that is "".
func reshard(out io.Writer, keys []string, ch change, stateFile string) error {
	c, err := newController(ch.nodes, keys)
	if err != nil {
		return err
	}
	c.fails = func(inFlight hashring.PartitionCopy) bool { return slices.Contains(ch.unreadable, inFlight.From) }
	return c.apply(out, keys, ch, stateFile)
}

// apply is the controller's loop. It runs the plan for a change to its end.
func (c *controller) apply(out io.Writer, keys []string, ch change, stateFile string) error {
	c.planner.Nodes = append(c.planner.Nodes, inZones(ch.join)...)
	c.planner.Draining = ch.leave
	c.planner.Away = ch.restart
	retries := 0
	for n := 1; ; n++ {
		step, err := c.advance()
		if err != nil {
			return err
		}
		if stateFile != "" {
			if err := os.WriteFile(stateFile, c.saved, 0o666); err != nil {
				return err
			}
		}
		if lost := step.Unavailable[0]; len(lost) > 0 {
			return fmt.Errorf("no live node holds the partitions %v", lost)
		}
		if err := c.readAll(keys); err != nil {
			return err
		}
		printStep(out, n, step)
		if n == 1 && len(ch.restart) > 0 {
			c.write(keys) // the nodes that are away miss these writes
			c.catchUp()
			fmt.Fprintln(out, "restarted and caught up:", ch.restart)
		}
		if n == 1 && len(ch.fail) > 0 {
			fmt.Fprintln(out, "failed:", ch.fail)
			c.fail(ch.fail)
		}
		if n == 1 && len(ch.restart)+len(ch.fail) > 0 {
			continue // a change of the nodes calls for a step
		}
		if !step.Done {
			c.finishCopies(out)
			continue
		}
		if !c.clearFailures(step.Stuck) {
			fmt.Fprintf(out, "drained: %v; all %d keys were on their owners after every step\n", step.Drained, len(keys))
			return nil
		}
		if retries == maxRetries {
			return fmt.Errorf("copies still fail after %d retries", maxRetries)
		}
		retries++
		fmt.Fprintln(out, "retrying the failed copies in", retryDelay)
		time.Sleep(retryDelay)
	}
}

// clearFailures gives the stuck partitions new attempts, and reports whether any had failed
// copies. The planner gives up after a few attempts, which a short outage can use up.
func (c *controller) clearFailures(stuck []hashring.Obstacle) (cleared bool) {
	for _, obstacle := range stuck {
		if state := &c.table.Partitions[obstacle.Partition]; len(state.Failures) > 0 {
			state.Failures = nil
			cleared = true
		}
	}
	return cleared
}

// newController creates a table of 8 partitions with 2 replicas, and stores the keys in it.
func newController(ids, keys []string) (*controller, error) {
	c := &controller{
		planner: hashring.Planner{Nodes: inZones(ids), MaxCopiesPerNode: 2},
		table:   hashring.Assignment{Replicas: 2, Partitions: make([]hashring.PartitionState, 8)},
		disks:   make(map[replica]map[string]int),
	}
	// The first step of a new table creates its partitions.
	if _, err := c.advance(); err != nil {
		return nil, err
	}
	c.write(keys)
	return c, nil
}

func inZones(ids []string) []hashring.Node {
	nodes := hashring.NodesOf(ids...)
	for i, id := range ids {
		nodes[i].Zone, _, _ = strings.Cut(id, "-")
	}
	return nodes
}

// advance plans one step, saves the new state, and only then executes the actions. After a
// crash, the saved state therefore never lists a replica that has been deleted.
func (c *controller) advance() (hashring.Step, error) {
	step, err := c.planner.Next(c.table)
	if err != nil {
		return step, err
	}
	c.table = step.Assignments[0]
	c.saved, err = json.Marshal(c.table)
	if err != nil {
		return step, err
	}
	for _, a := range step.Actions {
		switch r := (replica{a.Node, a.Partition}); a.Kind {
		case hashring.ActionCreate, hashring.ActionCopy:
			c.disks[r] = make(map[string]int)
		case hashring.ActionCancel, hashring.ActionDrop:
			delete(c.disks, r)
		case hashring.ActionPromote:
			// Readers follow the table, which already lists the new owner first.
		}
	}
	return step, nil
}

// finishCopies ends every copy in flight. A real controller calls Complete or Fail whenever a
// node reports the end of a copy, with the ID from that report.
func (c *controller) finishCopies(out io.Writer) {
	for p, state := range c.table.Partitions {
		for _, inFlight := range state.Copies {
			if c.fails(inFlight) {
				fmt.Fprintf(out, "copy failed: partition %d: %s -> %s\n", p, inFlight.From, inFlight.To)
				delete(c.disks, replica{inFlight.To, p})
				c.table.Fail(p, inFlight.To, inFlight.ID)
				continue
			}
			maps.Copy(c.disks[replica{inFlight.To, p}], c.disks[replica{inFlight.From, p}])
			c.table.Complete(p, inFlight.To, inFlight.ID)
		}
	}
}

// write stores a new version of every key on the holders that are not away.
func (c *controller) write(keys []string) {
	c.version++
	for _, key := range keys {
		p := c.table.Partition(key)
		for _, node := range c.table.Partitions[p].Holders {
			if !slices.Contains(c.planner.Away, node) {
				c.disks[replica{node, p}][key] = c.version
			}
		}
	}
}

// catchUp gives the nodes that are away the writes that they have missed. Only then may they
// own partitions again.
func (c *controller) catchUp() {
	for p, state := range c.table.Partitions {
		for _, node := range state.Holders {
			if slices.Contains(c.planner.Away, node) {
				maps.Copy(c.disks[replica{node, p}], c.disks[replica{state.Holders[0], p}])
			}
		}
	}
	c.planner.Away = nil
}

// fail destroys the data of some nodes, and marks them as dead.
func (c *controller) fail(ids []string) {
	maps.DeleteFunc(c.disks, func(r replica, _ map[string]int) bool { return slices.Contains(ids, r.node) })
	c.planner.Dead = ids
}

// readAll reads every key as a client does: from its owner in the saved table.
func (c *controller) readAll(keys []string) error {
	var table hashring.Assignment
	if err := json.Unmarshal(c.saved, &table); err != nil {
		return err
	}
	for _, key := range keys {
		owner, _ := table.Owner(key)
		if c.disks[replica{owner, table.Partition(key)}][key] != c.version {
			return fmt.Errorf("key %q is missing or stale on its owner %q", key, owner)
		}
	}
	return nil
}

func printStep(out io.Writer, n int, step hashring.Step) {
	fmt.Fprintln(out, "step", n)
	for _, a := range step.Actions {
		nodes := a.Node
		if a.From != "" {
			nodes = a.From + " -> " + a.Node
		}
		fmt.Fprintf(out, "  %-7s partition %d: %s\n", a.Kind, a.Partition, nodes)
	}
	for _, o := range step.Stuck {
		fmt.Fprintf(out, "  stuck   partition %d: %s (%s)\n", o.Partition, o.Node, o.Kind)
	}
}
