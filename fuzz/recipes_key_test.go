package fuzz_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// This file simulates the replicas and the clients of one key. A value is the number of its
// write, and the model knows each write's causal past without using a clock.

type (
	register = vectorclock.Siblings[int]
	writeSet = map[int]bool
)

var registerCodec = vectorclock.SiblingsCodec[int]{
	AppendValue: func(dst []byte, v int) ([]byte, error) { return strconv.AppendInt(dst, int64(v), 10), nil },
	Value:       func(data []byte) (int, error) { return strconv.Atoi(string(data)) },
}

// A keyWrite is the model of one write.
type keyWrite struct {
	history writeSet // this write, those that its author had seen, and their histories
	items   writeSet // the content: a client's write has its own number, and a tombstone nothing
	// acknowledged is set once the write is durable: at once, or on a second replica if replicas
	// can lose their state.
	acknowledged bool
}

func (w keyWrite) tombstone() bool { return len(w.items) == 0 }

// A keyRecord is what a replica stores for the key.
type keyRecord struct {
	actor  string // empty until the replica writes
	values register
}

type keyReplica struct {
	keyRecord
	backup keyRecord
	merged writeSet // the histories of all values that it has held since its last restore
}

type keyClient struct {
	context vectorclock.Clock
	seen    writeSet // the histories of the values that it has read or written
}

type keyHistory struct {
	siblingsRecipe
	rng      *rand.Rand
	net      network[[]byte]
	replicas []keyReplica
	clients  [3]keyClient
	writes   []keyWrite
	names    int      // the number of actor names so far
	stable   register // a state that every replica has merged
	deleted  writeSet // the histories of the tombstones that a replica has dropped
}

func newKeyHistory(recipe siblingsRecipe, rng *rand.Rand) *keyHistory {
	h := &keyHistory{siblingsRecipe: recipe, rng: rng, deleted: writeSet{}}
	h.net.rng = rng
	h.replicas = make([]keyReplica, 2+rng.IntN(3))
	for i := range h.replicas {
		h.replicas[i].merged = writeSet{}
	}
	return h
}

func (h *keyHistory) run() string {
	for range 10 + h.rng.IntN(80) {
		h.step()
	}
	if !h.settle() {
		return fmt.Sprintf("%s: the replicas still change after %d writes", diverged, len(h.writes))
	}
	return h.check()
}

func (h *keyHistory) step() {
	at, other := h.rng.IntN(len(h.replicas)), h.rng.IntN(len(h.replicas))
	client := &h.clients[h.rng.IntN(len(h.clients))]
	switch h.rng.IntN(12) {
	case 0:
		h.read(client, at)
	case 1:
		h.write(client, at)
	case 2, 3:
		h.read(client, at)
		h.write(client, h.nearOrAny(at, other))
	case 4:
		h.net.send(other, h.encode(at))
	case 5:
		h.net.deliver(h.receive)
	case 6:
		h.receive(other, h.encode(at))
	case 7:
		h.exchange()
		h.markStable()
	case 8, 9:
		h.reclaim(at)
	case 10:
		h.backUpOrRestore(at)
	case 11:
		if h.forgets {
			h.replicas[at].actor = "" // a restart, which retires the name
		}
	}
}

// nearOrAny returns the replica that a client has just used or, sometimes, the other one.
func (h *keyHistory) nearOrAny(near, other int) int {
	if h.rng.IntN(4) == 0 {
		return other
	}
	return near
}

func (h *keyHistory) read(c *keyClient, at int) {
	c.context = h.replicas[at].values.Context()
	c.seen = h.historyAt(at)
}

func (h *keyHistory) write(c *keyClient, at int) {
	items := writeSet{len(h.writes): true}
	if h.deletes && h.rng.IntN(2) == 0 {
		items = nil
	}
	value := h.newWrite(c.seen, items)
	r, actor := &h.replicas[at], h.actor(at)

	var next vectorclock.Clock
	switch {
	case h.mistake == replyWithContext:
		testenv.Must(r.values.Put(&c.context, actor, value))
		next = r.values.Context()
	case h.acks:
		next = testenv.Must(r.values.PutAck(&c.context, actor, value))
	default:
		testenv.Must(r.values.Put(&c.context, actor, value))
	}
	h.changed(at)

	// Half of the writes get no reply if replicas can fail, because replication has timed out.
	replicated := h.restores && h.rng.IntN(2) == 0
	if replicated {
		h.replicate(at)
	}
	if h.acks && (replicated || !h.restores) {
		c.context, c.seen = next, h.writes[value].history
	}
}

// newWrite adds a write to the model, and returns its value.
func (h *keyHistory) newWrite(seen, items writeSet) int {
	value := len(h.writes)
	history := writeSet{value: true}
	maps.Copy(history, seen)
	h.writes = append(h.writes, keyWrite{history: history, items: items, acknowledged: !h.restores})
	return value
}

// replicate copies the state of a replica to the next one, which acknowledges all of its values.
func (h *keyHistory) replicate(at int) {
	for _, v := range h.valuesAt(at) {
		h.writes[v].acknowledged = true
	}
	h.receive((at+1)%len(h.replicas), h.encode(at))
}

// actor returns the name for a replica's next write: the one that it stores with the key, or a new one.
func (h *keyHistory) actor(at int) string {
	r := &h.replicas[at]
	needsName := r.actor == ""
	if h.mistake == newNameOnlyWithoutState {
		needsName = needsName || r.values.Len() == 0
	}
	if needsName {
		h.names++
		r.actor = fmt.Sprintf("r%d/%d", at, h.names)
	}
	return r.actor
}

func (h *keyHistory) encode(at int) []byte {
	return testenv.Must(registerCodec.Append(nil, &h.replicas[at].values))
}

func (h *keyHistory) receive(at int, message []byte) {
	r := &h.replicas[at]
	sent := testenv.Must(registerCodec.Decode(message))
	r.values.Sync(&sent)

	if r.values.Len() > 1 && h.resolves(at) {
		union := func(values []int) int {
			items := writeSet{}
			for _, v := range values {
				maps.Copy(items, h.writes[v].items)
			}
			return h.newWrite(h.historyAt(at), items)
		}
		if err := r.values.Reconcile(h.actor(at), union); err != nil {
			panic(err)
		}
	}
	h.changed(at)
}

// resolves reports whether a replica that has a conflict calls Reconcile.
func (h *keyHistory) resolves(at int) bool {
	switch h.reconcile {
	case oneReplica:
		return at == 0
	case allUnlessEqual:
		values := h.valuesAt(at)
		return slices.ContainsFunc(values, func(v int) bool { return !maps.Equal(h.writes[v].items, h.writes[values[0]].items) })
	}
	return h.reconcile == allReplicas
}

// changed follows each Put and Sync.
func (h *keyHistory) changed(at int) {
	r := &h.replicas[at]
	maps.Copy(r.merged, h.historyAt(at))
	if !h.forgets {
		return
	}

	stable := h.stable
	if h.mistake == forgetUnstableState {
		stable = r.values.Clone()
	}
	if h.mistake != forgetWithoutMerging {
		r.values.Sync(&stable)
	}
	r.values.Forget(&stable, func(actor string) bool {
		active := slices.ContainsFunc(h.replicas, func(r keyReplica) bool { return r.actor == actor })
		return !active || h.mistake == forgetActiveActors
	})
}

// exchange makes all replicas send their states to each other at the same time.
func (h *keyHistory) exchange() {
	states := h.states()
	for to := range h.replicas {
		for _, from := range h.rng.Perm(len(states)) {
			h.receive(to, states[from])
		}
	}
}

func (h *keyHistory) states() (states [][]byte) {
	for at := range h.replicas {
		states = append(states, h.encode(at))
	}
	return states
}

// markStable records the replicas' state as stable if they are all the same. An older message
// could revive values after Forget, so it waits until none is in flight.
func (h *keyHistory) markStable() {
	if !h.forgets {
		return
	}
	h.drain()
	first := &h.replicas[0].values
	if !slices.ContainsFunc(h.replicas, func(r keyReplica) bool { return !r.values.Same(first) }) {
		h.stable = first.Clone()
	}
}

func (h *keyHistory) drain() {
	for len(h.net.inFlight) > 0 {
		h.net.deliver(h.receive)
	}
}

// reclaim drops the key from a replica, if the documentation allows that.
func (h *keyHistory) reclaim(at int) {
	if !h.reclaims {
		return
	}
	if h.mistake != dropDespiteMessages {
		h.drain()
	}
	for _, v := range h.valuesAt(at) {
		lacking := slices.ContainsFunc(h.replicas, func(r keyReplica) bool { return !r.merged[v] })
		if !h.writes[v].tombstone() || lacking && h.mistake != dropBeforeAllHaveMerged {
			return
		}
	}

	r := &h.replicas[at]
	maps.Copy(h.deleted, h.historyAt(at))
	r.values = register{}
	h.stable = register{}
	if h.mistake != newNameOnlyWithoutState {
		r.actor = ""
	}
}

// backUpOrRestore takes a backup of a replica, or replaces its state with the last one.
func (h *keyHistory) backUpOrRestore(at int) {
	if !h.restores {
		return
	}
	r := &h.replicas[at]
	if h.rng.IntN(3) == 0 {
		r.backup = keyRecord{r.actor, r.values.Clone()}
		return
	}

	// No advice can save an acknowledged write from the loss of its last copy.
	elsewhere := maps.Clone(h.deleted)
	for other := range h.replicas {
		if other != at {
			maps.Copy(elsewhere, h.historyAt(other))
		}
	}
	for v := range h.historyAt(at) {
		if h.writes[v].acknowledged && !elsewhere[v] {
			return
		}
	}

	r.keyRecord = keyRecord{values: r.backup.values.Clone()}
	r.merged = h.historyAt(at)
	if h.mistake == restoreTheName {
		r.actor = r.backup.actor
	}
}

// settle delivers the remaining messages, and reports whether a few exchanges then end all changes.
func (h *keyHistory) settle() bool {
	h.drain()
	for range 10 {
		before := h.states()
		h.exchange()
		if slices.EqualFunc(before, h.states(), slices.Equal) {
			return true
		}
	}
	return false
}

// check compares the settled replicas with the model.
func (h *keyHistory) check() string {
	for at := range h.replicas {
		kept := h.historyAt(at)
		for v, w := range h.writes {
			if w.acknowledged && !kept[v] && !h.deleted[v] {
				return fmt.Sprintf("%s: replica %d holds %v, and none of those has seen write %d", lostWrite, at, h.valuesAt(at), v)
			}
		}
		if !slices.Equal(h.encode(at), h.encode(0)) {
			return fmt.Sprintf("%s: replica %d holds %v, and replica 0 holds %v", diverged, at, h.valuesAt(at), h.valuesAt(0))
		}
	}

	values := h.valuesAt(0)
	if h.reconcile == oneReplica && len(values) > 1 {
		return fmt.Sprintf("%s: the conflict of %v is not resolved", diverged, values)
	}

	// The documentation warns that a backup can revive what was reclaimed or forgotten.
	if h.restores && (h.reclaims || h.forgets) {
		return ""
	}
	for _, v := range values {
		for later, w := range h.writes {
			if later != v && w.acknowledged && w.history[v] && !h.writes[v].tombstone() {
				return fmt.Sprintf("%s: the replicas hold %d, which write %d has superseded", revivedValue, v, later)
			}
		}
	}
	return ""
}

func (h *keyHistory) valuesAt(at int) (values []int) {
	for _, v := range h.replicas[at].values.Values() {
		values = append(values, v)
	}
	return values
}

// historyAt returns the union of the histories of a replica's values.
func (h *keyHistory) historyAt(at int) writeSet {
	all := writeSet{}
	for _, v := range h.valuesAt(at) {
		maps.Copy(all, h.writes[v].history)
	}
	return all
}
