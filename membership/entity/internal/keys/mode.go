package keys

import (
	"log/slog"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// A mode holds the rules of the barrier in which memory mode and store mode differ. Its methods are
// called with Table.mu held.
//
// Hosts of both modes coexist during a rollout that adds a store. Those in store mode write the
// states that arrive, and treat a key that the store lacks as memory mode treats a missing state.
// No key may return to memory mode, where it would start empty.
type mode interface {
	// follow applies a change of placement.
	follow(old, p *route.Placement)

	// activatesBeforeBarrier reports whether an activation can find out by itself that its key exists.
	activatesBeforeBarrier() bool

	// statesInMemory reports whether any host may keep states in memory.
	statesInMemory() bool

	// mayHoldStates reports whether a member that is down with the given instance may do so.
	mayHoldStates(protocol.Instance) bool

	// maySettle reports whether the host may pass the barrier, and settle records that it has.
	maySettle() bool
	settle(onlyStores bool)

	// report adds the keys that the host holds to a status.
	report(s *protocol.Status, req protocol.StatusRequest, held heldKeys)
}

func newMode(c Config) mode {
	if c.Instance.Stored() {
		return new(storeMode)
	}
	return &memoryMode{self: c.Self, log: c.Log}
}

type memoryMode struct {
	self string
	log  *slog.Logger

	// exposed is set once the host may have gained a key that is in the store. It must then never
	// settle again.
	exposed bool
}

func (m *memoryMode) follow(old, p *route.Placement) {
	if m.exposed || !exposesStoredKeys(old, p) {
		return
	}
	m.exposed = true
	if p.Ring.Has(m.self) { // a log handler is user code, which must not run under the lock
		go m.log.Warn("this host has no Store, so calls to the keys that it gains wait for a host with one")
	}
}

func (m *memoryMode) activatesBeforeBarrier() bool         { return false }
func (m *memoryMode) statesInMemory() bool                 { return true }
func (m *memoryMode) mayHoldStates(protocol.Instance) bool { return true }
func (m *memoryMode) maySettle() bool                      { return !m.exposed }
func (m *memoryMode) settle(bool)                          {}

func (m *memoryMode) report(s *protocol.Status, req protocol.StatusRequest, held heldKeys) {
	if req.List {
		s.Owners = held.owners()
		return
	}
	s.Holds = held.ofCaller() > 0
	s.Busy = held.busy()
}

type storeMode struct {
	// onlyStores is set once a settlement has found only hosts in store mode.
	onlyStores bool

	// exposed is set once a host in memory mode may have gained a key that is in the store.
	exposed bool
}

func (m *storeMode) follow(old, p *route.Placement) {
	if memoryHostGrew(old, p) {
		m.onlyStores = false
	}
	if exposesStoredKeys(old, p) {
		m.exposed = true
	}
}

func (m *storeMode) activatesBeforeBarrier() bool           { return true }
func (m *storeMode) statesInMemory() bool                   { return !m.onlyStores }
func (m *storeMode) mayHoldStates(i protocol.Instance) bool { return !m.onlyStores && !i.Stored() }
func (m *storeMode) maySettle() bool                        { return true }
func (m *storeMode) settle(onlyStores bool)                 { m.onlyStores = onlyStores }

// report speaks for the store, whose states matter only to a host that cannot read them.
func (m *storeMode) report(s *protocol.Status, req protocol.StatusRequest, _ heldKeys) {
	if req.List {
		s.Exposed = m.exposed
		return
	}
	s.Holds = m.exposed && !req.Store
}

// exposesStoredKeys reports whether a change of placement may move a key from a host in store mode
// to one in memory mode.
func exposesStoredKeys(old, p *route.Placement) bool {
	anyStore, storeShrank := false, false
	for was := range old.Ring.Nodes() {
		if !old.Hosts[was.ID].Instance.Stored() {
			continue
		}
		anyStore = true
		if now, _ := p.Ring.Get(was.ID); now.Weight < was.Weight {
			storeShrank = true
		}
	}
	return anyStore && (storeShrank || memoryHostGrew(old, p) || old.Ring.Options() != p.Ring.Options())
}

// memoryHostGrew reports whether a host that may be in memory mode has started or gained weight.
func memoryHostGrew(old, p *route.Placement) bool {
	for now := range p.Ring.Nodes() {
		was, _ := old.Ring.Get(now.ID)
		grew := was.Meta != now.Meta || was.Weight < now.Weight
		if grew && !p.Hosts[now.ID].Instance.Stored() {
			return true
		}
	}
	return false
}
