package main

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// This file is the operator and the faults of the ledger test. The operator works on n1, which never fails.

// step makes one change, with a fault that begins before it or during it, and waits until it has settled.
func (l *ledger) step(number int) {
	operator := l.Node("n1")
	ids := slices.DeleteFunc(membersOf(operator.Ring()), func(id string) bool { return id == "n1" })
	l.rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	subject := ids[0]
	for _, id := range ids {
		if l.backups[id] == nil {
			l.backups[id] = l.backUp(id, keysDir)
		}
	}
	l.WaitAgree()
	l.pause(3 * time.Second)

	members, restores := membersOf(operator.Ring()), l.countOf("restores")
	var endFault func()
	if l.rng.IntN(2) == 0 {
		endFault = l.fault(ids[1], subject)
		l.pause(3 * time.Second)
	}
	finish := l.change(number, subject, len(ids)+1)
	l.reconnect()
	if endFault == nil {
		l.pause(500 * time.Millisecond)
		endFault = l.fault(ids[1], ids[2])
	}
	l.pause(8 * time.Second)
	if l.countOf("restores") == restores {
		l.checkCopies(slices.Concat(members, membersOf(operator.Ring())), quorum)
	}
	endFault()
	finish()
	l.reconnect()

	l.settle("n1")
	l.checkFilled()
	for _, node := range l.Nodes() {
		if !operator.Ring().Has(node.ID()) {
			l.kill(node.ID())
		}
	}
	l.reconnect()
}

// change begins a change of a ring of the given size. It returns the function that completes it after the fault.
func (l *ledger) change(number int, subject string, size int) (finish func()) {
	kinds := []string{"weight", "zone", "restore", "restore"}
	if size < 7 {
		kinds = append(kinds, "insertion", "meeting")
	}
	if size > 4 {
		kinds = append(kinds, "leave", "removal", "removal of a dead node")
	}
	kind := kinds[l.rng.IntN(len(kinds))]
	l.did = append(l.did, fmt.Sprintf("%s (%s)", kind, subject))
	l.count("changes")

	ctx, operator, newcomer := l.Context(), l.Node("n1"), fmt.Sprint("n", 10+number)
	switch kind {
	case "weight":
		m, _ := operator.Member(subject)
		l.ok(operator.Update(ctx, membership.Node{ID: subject, Weight: 11 - m.Weight}))
	case "zone":
		l.ok(operator.Update(ctx, membership.Node{ID: subject, Zone: fmt.Sprint(l.rng.IntN(4))}))
	case "restore":
		l.count("restores")
		l.kill(subject)
		l.backups[subject]()
		delete(l.backups, subject)
		l.Restart(subject)
	case "insertion":
		node := l.Add(newcomer)
		l.ok(operator.Insert(ctx, membership.Node{ID: newcomer, Addr: node.Addr(), Zone: node.Members()[0].Zone}))
	case "meeting":
		l.ok(l.Add(newcomer).Meet(ctx, operator.Addr()))
	case "leave":
		var leaving sync.WaitGroup
		node := l.Node(subject)
		leaving.Go(func() { _, _ = node.Leave(ctx) })
		return func() {
			leaving.Wait()
			l.ok(operator.Remove(ctx, subject)) // it may have left behind a partition
		}
	case "removal":
		l.ok(operator.Remove(ctx, subject))
	case "removal of a dead node":
		l.kill(subject)
		l.ok(operator.Remove(ctx, subject))
	}
	return func() {}
}

// fault begins a fault of the given members, and returns the function that ends it.
func (l *ledger) fault(a, b string) (end func()) {
	kind := []string{"kill", "pause", "partition", "no fault"}[l.rng.IntN(4)]
	l.did = append(l.did, fmt.Sprintf("%s (%s, %s)", kind, a, b))
	switch kind {
	case "kill":
		l.kill(a)
		end = func() { l.Restart(a) }
	case "pause":
		l.Network().Freeze(a)
		end = func() { l.Network().Thaw(a) }
	case "partition":
		l.Partition(a, b) // the two are a quorum of some keys
		end = l.Heal
	default:
		return func() {}
	}
	l.count("faults")
	return end
}

// checkFilled checks that a settled ring is stored on each of its members. The next change relies on that.
func (l *ledger) checkFilled() {
	ring := l.Node("n1").Ring()
	for _, id := range membersOf(ring) {
		if filled := l.stores[id].filled(); filled == nil || !filled.Equal(ring) {
			l.Errorf("violation: the ring has settled before %s has filled", id)
		}
	}
}

// pause lets a random time up to limit pass.
func (l *ledger) pause(limit time.Duration) { elapse(time.Duration(l.rng.Int64N(int64(limit)))) }

// reconnect gives the clients the running nodes, and each link a new latency.
func (l *ledger) reconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = l.Nodes()
	for _, a := range l.entries {
		for _, b := range l.entries {
			delay := time.Duration(1+l.rng.IntN(20)) * time.Millisecond
			l.Network().Change(a.ID(), b.ID(), func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = delay/2, delay })
		}
	}
}
