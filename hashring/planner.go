package hashring

import (
	"fmt"
	"slices"
)

// How a step is computed
//
//	Planner, Assignments
//	  | newSurvey    checks the input, and numbers the nodes     (planner_survey.go, planner_fleet.go)
//	  | loadPlan     reuses the stored targets if they still fit (planner_target.go)
//	  | makePlan     otherwise computes new ones                 (planner_scheme.go explains how)
//	  | step         cancels, promotes, drops and creates        (planner_step.go, planner_owner.go)
//	  v startCopies  starts the most urgent copies               (planner_copies.go)
//	Step
//
// For example, a partition with two replicas moves from node a to node c:
//
//	holders   copies   target   actions of the step
//	a b       -        b c      copy to c
//	a b       c        b c      none, until Complete makes c a holder
//	a b c     -        b c      promote b, drop a
//
// Terms, in addition to those of partition_assign.go:
//
//   - shard: a partition of any table. The variable p is its index among all shards.
//   - holder: a live node with a complete replica. The first is the owner.
//   - target: the nodes that should hold a shard in the end, owner first. The plan is all targets.
//   - live: not dead. An active node is live and not draining; a present one is live and not away.
//   - need: a replica of the target whose copy has yet to start.
//   - obstacle: the reason why a node cannot receive a shard now.
//   - substitute: a node that receives a replica in place of one with an obstacle.
//   - attainable row: the target, with substitutes or vacancies for the nodes with obstacles.

// A Planner moves partitions that hold data. Given where the data is, in one [Assignment]
// for each table, and the wanted nodes, [Planner.Next] returns the next safe step. A
// controller repeats these calls whenever a copy finishes or a node changes:
//
//  1. Record the finished copies with [Assignment.Complete], and the failed ones with
//     [Assignment.Fail].
//  2. Call Next.
//  3. Store and publish [Step.Assignments].
//  4. Execute [Step.Actions].
//  5. If [Step.Stuck] lists partitions that have [PartitionState.Failures] and no copy in
//     flight, wait some seconds, clear their Failures and repeat, even if the step is Done.
//     Otherwise a short outage can leave them without a replica permanently.
//
// The Planner has no state of its own, and any of its fields may change between steps. It
// is safe for concurrent use, but only one controller may advance an assignment.
//
// # Safety
//
// Every step keeps these guarantees:
//
//   - The owner of a partition has a complete replica, and is neither dead nor away, if
//     there is such a node.
//   - A replica is dropped only when all the partition's intended replicas or their
//     substitutes are complete, and no holder is away. No drop leaves fewer replicas than
//     the replication factor.
//   - A partition's spread over zones does not get worse, except as far as a lower
//     replication factor or the draining of a zone requires.
//   - No copy starts that would exceed MaxCopies or MaxCopiesPerNode.
//   - No replica is created or copied beyond a node's Capacity.
//
// # Convergence
//
// Once the inputs stop changing, repeated steps reach an assignment with these properties,
// unless a node is away or [Step.Stuck] lists an obstacle:
//
//   - Replicas follow the zone rule of a [PartitionTable].
//   - The load of each node, which is the total size of its replicas in all tables,
//     differs from its share by less than the size of the largest partition, or by at
//     most the Tolerance. Shares follow the weights as far as the zone rule and the
//     capacities allow.
//   - Each node owns its weighted share of the number of partitions, rounded up or down,
//     as far as the replicas allow.
//
// If all sizes are equal, no plan reaches such an assignment with fewer copies. Among the
// plans with that many, the planner picks one with the fewest replicas in zones that have no
// source. If sizes differ, it moves little data but not always the least. Once it has to
// move data for balance, it improves on the bound where single moves can, until the loads are
// within twice the mean size, or a tenth of the mean load if that is less. Limits on the
// copies in flight add no copies and no changes of owner.
//
// While copies are in flight, an owner changes only if it cannot serve, is draining or drops
// its replica, or if the change evens out a clear imbalance. The other changes follow in the
// last step, so sizes may be refreshed during a plan.
//
// A copy comes from the destination's zone if that zone has a holder, and otherwise from
// the least busy holder. Partitions with the fewest replicas are copied first. Ties are
// broken pseudorandomly, so that each node shares its partitions with many peers.
//
// # Obstacles
//
// A failed copy is repeated from another source, if there is one. The planner gives up on
// the destination when the copy has failed three times and from every source, and on the
// partition after 64 failures. It has no clock, so the controller must wait, and then clear
// [PartitionState.Failures] to try again.
//
// If a destination is full, away or given up, the replica stays where it is, and the rest of
// the plan continues. A replica that is lost, or is on a draining node, goes to a substitute
// that the zone rule allows; only a drain waits for a node that is away. The replica moves on
// to its destination once the obstacle is gone.
//
// A repair never leaves the zone rule. If a zone's last node is full, partitions stay a
// replica short, although other zones have space.
type Planner struct {
	// Nodes lists the nodes, with their wanted weights and zones. A node that an assignment
	// names but this list lacks is dead. To remove a live node, drain it first.
	Nodes []Node

	// Draining lists the IDs of live nodes that must give up their replicas. They serve as
	// owners and sources until they are replaced. The default is none.
	Draining []string

	// Dead lists the IDs of nodes whose data is unavailable. It takes precedence over
	// Draining. A dead node misses writes, so it is removed from the holders of every
	// partition that has a live one, without an action. The default is none.
	Dead []string

	// Away lists the IDs of nodes that are expected back with their data, as in a restart.
	// Such a node keeps its replicas and its share, but does not own, send, receive or drop
	// any. It misses writes, so keep it listed until it has caught up with the owners, also
	// across restarts of the controller. Dead takes precedence. The default is none.
	Away []string

	// Capacity limits the load of nodes, by ID, including the copies that they receive. Its
	// unit is that of [PartitionState.Size], or replicas if no size is set. The part of a
	// share that exceeds it goes to other nodes as far as they have space; see
	// [Step.Overfull]. The default for each node is no limit.
	Capacity map[string]int64

	// Tolerance is the fraction of its share, from 0 to 1, by which a load may drift before
	// data moves for balance. It keeps noise in the sizes from causing copies, and has no
	// effect if all sizes are equal. The default is 0.05, but less than the size of the
	// largest partition; set it if each node holds many partitions of similar size.
	Tolerance float64

	// MaxCopies limits the number of copies in flight, in all tables together. The default
	// is no limit.
	MaxCopies int

	// MaxCopiesPerNode limits the number of copies in flight that one node sends or
	// receives. The default is no limit.
	MaxCopiesPerNode int
}

// A Step is the result of [Planner.Next].
type Step struct {
	// Assignments holds the new state of each table, in the order of the arguments. It
	// reflects the actions, and shares no memory with the arguments.
	Assignments []Assignment `json:"assignments"`

	// Actions lists the differences from the previous state, in an order that is safe to
	// execute. It is empty if the plan is done or is waiting for copies.
	//
	// A controller that restarts does not need it: each node must run the copies that
	// Assignments lists, and may delete the partitions that it neither holds nor receives.
	Actions []Action `json:"actions"`

	// Unavailable lists the partitions whose holders are all dead or away, by the index of
	// their table. The planner keeps those holders, in case one returns; the first was the
	// last owner. To restore such a partition from a backup, add a copy without a source. To
	// give up its data, reset it to the zero [PartitionState].
	Unavailable map[int][]int `json:"unavailable,omitempty"`

	// Drained lists the draining nodes that hold nothing after this step, in order of ID.
	// A node cannot finish draining while there are fewer other nodes than replicas.
	Drained []string `json:"drained,omitempty"`

	// Stuck lists the replicas that cannot be placed or moved as planned, in order of table
	// and partition. The partition's holders show whether it lacks a replica as a result.
	Stuck []Obstacle `json:"stuck,omitempty"`

	// Overfull lists the nodes whose load exceeds their Capacity after this step, in order of
	// ID. If the plan is done, the planner has found no way to move the excess.
	Overfull []string `json:"overfull,omitempty"`

	// Done reports that no copy is in flight or can start, so that further steps have no
	// actions until an input changes. Check Unavailable, Stuck, Overfull and Drained as well:
	// a plan is also done if the planner has given up on failed copies.
	Done bool `json:"done"`
}

// An Obstacle is a node that keeps a partition from reaching its target.
type Obstacle struct {
	// Kind is the cause.
	Kind ObstacleKind `json:"kind"`

	// Table is the index of the assignment among the arguments of [Planner.Next].
	Table int `json:"table"`

	// Partition is the number of the partition.
	Partition int `json:"partition"`

	// Node is the ID of the node.
	Node string `json:"node"`
}

// An ObstacleKind is the cause of an [Obstacle].
type ObstacleKind string

// The kinds of obstacle.
const (
	ObstacleAway   ObstacleKind = "away"   // a copy or a drop waits for Node to return
	ObstacleFull   ObstacleKind = "full"   // the replica would exceed the capacity of Node
	ObstacleFailed ObstacleKind = "failed" // the copies to Node keep failing, at either end
)

// An Action is one operation on one replica.
type Action struct {
	// Kind is the operation.
	Kind ActionKind `json:"kind"`

	// Table is the index of the assignment among the arguments of [Planner.Next].
	Table int `json:"table"`

	// Partition is the number of the partition.
	Partition int `json:"partition"`

	// Node is the ID of the node that the action applies to.
	Node string `json:"node"`

	// From is the ID of the source of a copy, or of the previous owner in a promotion. It
	// is empty if there is none.
	From string `json:"from,omitempty"`

	// CopyID is the [PartitionCopy.ID] of the copy to start or cancel, and otherwise 0.
	CopyID int64 `json:"copy_id,omitempty"`
}

// An ActionKind is the operation of an [Action].
type ActionKind string

// The kinds of action.
const (
	ActionCreate  ActionKind = "create"  // create an empty replica of a new partition on Node
	ActionCopy    ActionKind = "copy"    // start to copy the partition from From to Node
	ActionCancel  ActionKind = "cancel"  // stop the copy to Node, and discard its data
	ActionPromote ActionKind = "promote" // make Node the owner
	ActionDrop    ActionKind = "drop"    // delete the replica on Node
)

// Next returns the next step for the given tables, and does not change them. It balances
// their total load, so that many small tables fill the nodes evenly. To make each of
// several large tables even on its own, call Next for each.
//
// The result depends only on the inputs, and not on the order of the lists in p. Unlike a
// placement, it may differ between versions of this package. The time is typically
// proportional to the number of replicas. A step is much cheaper if only copies have ended,
// or only Away and the limits on copies have changed, because it follows the stored plan.
//
// For invalid nodes, the errors are those of [NewPartitionTable]. In addition, the error
// wraps [ErrUnknown] if another field names an ID that is not in Nodes, [ErrID] or
// [ErrDuplicate] if a partition has an empty or repeated holder or destination, and
// [ErrOptions] if a number is out of range or the sizes of all replicas add up to more
// than 2^60.
func (p Planner) Next(tables ...Assignment) (Step, error) {
	s, err := newSurvey(p, tables)
	if err != nil {
		return Step{}, fmt.Errorf("hashring: plan: %w", err)
	}
	if s.loadPlan() {
		// The stored plan lacks the partitions that no node could take so far.
		if step := s.step(); !step.creates() {
			return step, nil
		}
		s, _ = newSurvey(p, tables) // a step uses up its survey; the input is known to be valid
	}
	s.makePlan()
	return s.step(), nil
}

func (s *Step) creates() bool {
	return slices.ContainsFunc(s.Actions, func(a Action) bool { return a.Kind == ActionCreate })
}
