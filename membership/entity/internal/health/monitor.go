package health

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	// probeInterval is the time between probes while the store fails, or may do so. The status
	// changes once the probes have contradicted it for as long.
	probeInterval = time.Second

	// idleInterval is the time without an operation after which a read checks the store.
	idleInterval = 10 * time.Second

	// auditInterval is the least time between two checks of the store's clock and identity.
	auditInterval = time.Minute
)

// A Checker checks the store of one host.
type Checker interface {
	// Register adds the handlers for the requests of other hosts to the host's server.
	Register(s *genserver.Server)

	// Verify returns an error that wraps ErrConfig if another host provably uses a different store.
	Verify(ctx context.Context) error

	// Start measures the store's clock, and then watches the store until the host closes.
	Start(ctx context.Context)
}

// None is the [Checker] of a host in memory mode.
type None struct{}

// Register implements [Checker].
func (None) Register(*genserver.Server) {}

// Verify implements [Checker].
func (None) Verify(context.Context) error { return nil }

// Start implements [Checker].
func (None) Start(context.Context) {}

// Host lists the parts of a host that a [Monitor] uses.
type Host struct {
	Life   context.Context
	Log    *slog.Logger
	Router *route.Router

	// SetUnfit withdraws the host, or undoes that. After an error it is called again.
	SetUnfit func(ctx context.Context, unfit bool) error

	// Draining reports whether the host is draining or has drained.
	Draining func() bool
}

// StoreAccess lists the ways in which a [Monitor] reaches the store. Both backends are those of
// store.OwnKind.
type StoreAccess struct {
	Client   *store.Client
	Identity store.Backend // as for store.Identify
	Records  store.Backend // uses the same operations as Client
	Queue    store.Queue   // nil for a kind without handlers

	// Optional is set for a kind without handlers, and is then both Identity and Records.
	Optional *store.OptionalRecords
}

// A Status is the health of a store, as one host sees it. The zero value is healthy.
type Status struct {
	// Fault is the reason that the store cannot be used, as one line of valid UTF-8 of limited
	// length.
	Fault string

	// Withdrawn reports whether the host has given up its keys.
	Withdrawn bool
}

// A Monitor is the [Checker] of a host in store mode. It is safe for concurrent use.
type Monitor struct {
	host    Host
	store   StoreAccess
	witness *witness

	mu     sync.Mutex
	status Status

	// The remaining fields belong to run.
	arbiter      arbiter
	outage       error     // the last failure of a probe, while the store counts as failing
	outageBegan  time.Time // valid while outage is set
	contradicted time.Time // since when the probes disagree with outage, or zero
	split        split
	misplaced    error     // the last reported result of Fence.Misplaced
	suspected    time.Time // when an operation last failed, apart from those during probes
	hastened     time.Time // the time of the last audit that was moved forward
	nextAudit    time.Time
	failuresSeen uint64
	warnings     flow.Throttle
}

// NewMonitor returns the monitor of a host's store.
func NewMonitor(h Host, s StoreAccess) *Monitor {
	w := &witness{router: h.Router, store: s}
	probe := func(ctx context.Context) error { return store.ProbeWrite(ctx, s.Records) }
	return &Monitor{host: h, store: s, witness: w, arbiter: arbiter{host: h, witness: w, probe: probe}}
}

// Register implements [Checker].
func (m *Monitor) Register(s *genserver.Server) {
	genserver.Handle(s, protocol.ProbeEvent, m.witness.handleProbe)
	genserver.Handle(s, protocol.MarkEvent, m.witness.handleMark)
}

// Verify implements [Checker].
func (m *Monitor) Verify(ctx context.Context) error {
	// A silent store, even that of another host, must not use up the time of a host that starts.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/4)
		defer cancel()
	}
	return m.witness.verify(ctx)
}

// Start implements [Checker].
func (m *Monitor) Start(ctx context.Context) {
	m.scheduleAudit(m.measureClock(ctx))
	go m.run()
}

// Status returns the current status.
func (m *Monitor) Status() Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status
}

// run alternates between two checks until the host closes. checkAvailability asks whether the store
// takes writes, and runs only after a sign of trouble. An audit asks whether it is the right store, with
// the right time. It runs periodically, because operations on a copy of the database succeed.
func (m *Monitor) run() {
	for m.host.Life.Err() == nil {
		if !m.steady() || m.awaitSuspicion() {
			m.checkAvailability()
		}
		// On a silent store, an audit would delay the probes.
		available := m.outage == nil && m.contradicted.IsZero()
		if available && !time.Now().Before(m.nextAudit) {
			m.audit()
		}
		m.publish()
	}
}

// steady reports whether there is no reason to probe.
func (m *Monitor) steady() bool {
	return m.outage == nil && m.contradicted.IsZero() && m.arbiter.steady() && m.split.standing != outvoted
}

// awaitSuspicion waits for about idleInterval, and reports whether an operation on the store has failed. It returns
// early after a failure, or if an audit is due. An audit checks the store's clock and ID.
func (m *Monitor) awaitSuspicion() bool {
	outcomes := m.store.Client.Outcomes
	outcomes.TakeSuccesses() // forgets earlier successes, so that the check below sees only those of this wait
	var audit <-chan time.Time
	if wait := time.Until(m.nextAudit); wait < idleInterval {
		audit = time.After(wait)
	}
	select {
	case <-outcomes.Suspicions():
		// An operation has failed. The store may then have reconnected to another database, so audit it soon. Do not
		// hasten the audit if the previous failure was recent, because a recurring failure says nothing new.
		if time.Since(m.suspected) > auditInterval/2 {
			m.hastenAudit()
		}
		m.suspected = time.Now()
		return true
	case <-m.store.Client.Fence.Doubts():
		// The client suspects that it has reached another database.
		m.hastenAudit()
		return false
	case <-audit:
		return false
	case <-m.host.Life.Done():
		return false
	case <-time.After(jitter(idleInterval)):
	}

	// If no operation has succeeded during the wait, the host is idle, and would not notice an outage. So probe the store.
	if read, wrote := outcomes.TakeSuccesses(); read || wrote {
		return false
	}
	return m.probe(store.ProbeRead) != nil
}

// probe runs a probe on the records of store.OwnKind. If the store may serve no such kind, a failure
// counts only if a read of the host's kind fails too.
func (m *Monitor) probe(run func(context.Context, store.Backend) error) error {
	err := run(m.host.Life, m.store.Records)
	if err != nil && m.store.Optional != nil && !m.store.Optional.Accepted() {
		return m.store.Client.ProbeRead(m.host.Life)
	}
	return err
}

// checkAvailability finds out whether the store works, and acts on the result. It takes at least
// probeInterval.
//
// Under overload, a probe can time out behind the host's own commits, although those succeed. Withdrawing
// would only move that load to another host. So any write of the host that succeeds before or during the
// probe overrides its failure. For the same reason, a store that fails for a few keys does not count as
// failing.
func (m *Monitor) checkAvailability() {
	outcomes := m.store.Client.Outcomes

	// Forget the earlier successes: only a write from now on shows that the store still works.
	outcomes.TakeSuccesses()
	if !pause(m.host.Life, probeInterval) {
		return
	}

	began := time.Now()
	err := m.probeUnlessWritten()
	if m.host.Life.Err() != nil {
		return
	}
	if err != nil {
		outcomes.CountProbeFailure(err)
	}
	if _, wroteDuringProbe := outcomes.TakeSuccesses(); wroteDuringProbe {
		err = nil
	}
	outcomes.SetDown(err != nil)

	// A refusal is the error of operations that keep failing although the probes succeed, as on a nearly full disk. It
	// is reported, but moves no key, because the probes of other hosts would not show that they fare better.
	refusal := outcomes.Refusal()
	m.update(cmp.Or(err, refusal), began)
	m.publish() // now, because the arbiter below may wait long for other hosts

	// An audit checks that the host still uses the right database. While writes can succeed, a due audit must run,
	// because the writes could be going to a copy of the store. A refusal sets m.outage, but lets some writes succeed.
	totalOutage := m.outage != nil && refusal == nil
	takesWrites := err == nil && !totalOutage
	if takesWrites && !time.Now().Before(m.nextAudit) {
		m.audit() // before the arbiter can announce the host again
	}

	// The arbiter decides whether the host withdraws, which leaves its keys to other hosts. The host is outvoted if most
	// hosts use another store.
	m.arbiter.review(verdict{failed: err != nil, faulty: m.fault() != nil, outvoted: m.split.standing == outvoted})
}

// probeUnlessWritten probes the store with a write, unless a write of the host has succeeded since the successes were
// last taken. If the probe is slow, the arbiter asks the other hosts meanwhile whether they can write.
func (m *Monitor) probeUnlessWritten() error {
	if _, wrote := m.store.Client.Outcomes.TakeSuccesses(); wrote {
		return nil
	}
	return m.arbiter.during(func() error { return m.probe(store.ProbeWrite) })
}

// update applies the result of a probe that started at began, and logs the start and the end of an outage.
//
// One probe can fail on a connection that the server has just closed, and one can succeed while the server
// keeps crashing. So the status changes only after the probes have contradicted it for probeInterval.
func (m *Monitor) update(err error, began time.Time) {
	wasFailing := m.outage != nil
	probeFailed := err != nil

	// The probe confirms the present status.
	if probeFailed == wasFailing {
		m.outage = err
		m.contradicted = time.Time{}
		m.reportFailures() // logs failures outside an outage, at most once a minute
		return
	}
	if m.contradicted.IsZero() {
		m.contradicted = began
	}
	if time.Since(m.contradicted) < probeInterval {
		return
	}

	// The contradiction has lasted long enough, so the status changes.
	if wasFailing {
		m.host.Log.Info("entity store has recovered", "after", m.contradicted.Sub(m.outageBegan).Round(time.Second))
		m.failuresSeen, _ = m.store.Client.Outcomes.Failures() // the failures of the outage need no report of their own
		m.nextAudit = time.Now()                               // another server may have taken over
	} else {
		m.host.Log.Error("entity store is failing", "err", err)
		m.outageBegan = m.contradicted
	}
	m.outage = err
	m.contradicted = time.Time{}
}

// reportFailures logs the failures that are not part of an outage, at most once a minute.
func (m *Monitor) reportFailures() {
	count, last := m.store.Client.Outcomes.Failures()
	if m.outage != nil || count == m.failuresSeen || !m.warnings.Allow(time.Minute) {
		return
	}
	m.host.Log.Warn("some operations on the entity store failed", "count", count-m.failuresSeen, "err", last)
	m.failuresSeen = count
}

// audit checks the store's clock and ID, and that the other hosts share the store.
func (m *Monitor) audit() {
	fence := m.store.Client.Fence
	read := fence.Check(m.host.Life, store.ForProbes(m.store.Identity))
	if !read && (m.store.Optional == nil || m.store.Optional.Accepted()) {
		m.scheduleAudit(false) // on a silent store, each further step would delay the probes
		return
	}
	m.setSplit(m.witness.review(m.host.Life, m.split))
	m.publish() // the measurement can be slow
	measured := m.measureClock(m.host.Life)
	m.scheduleAudit(measured && fence.Err() == nil && m.split.standing == united)
}

// setSplit applies the result of a review, and logs a change.
func (m *Monitor) setSplit(s split) {
	previous := m.split
	m.split = s
	if s.fences() {
		m.store.Client.Fence.SetSplit(s.err())
	} else {
		m.store.Client.Fence.SetSplit(nil)
	}
	switch {
	case m.host.Life.Err() != nil:
	case previous.standing == united && s.standing != united:
		m.host.Log.Error("entity hosts do not share one store, so updates can be lost", "err", s.err())
	case previous.standing != united && s.standing == united:
		m.host.Log.Info("no entity host is known to use another store any longer")
	case previous.fences() != s.fences():
		m.host.Log.Warn("the majority of the entity hosts has changed", "err", s.err())
	}
}

// reportMisplaced logs when the store's ID begins or ceases to fence the host.
func (m *Monitor) reportMisplaced() {
	err := m.store.Client.Fence.Misplaced()
	switch {
	case err != nil && m.misplaced == nil:
		m.host.Log.Error("this host has stopped using its entity store", "err", err)
	case err == nil && m.misplaced != nil:
		m.host.Log.Info("this host uses its entity store again")
	}
	m.misplaced = err
}

// fault returns the reason that the store cannot be trusted, or nil.
func (m *Monitor) fault() error { return cmp.Or(m.outage, m.misplaced, m.split.err()) }

// hastenAudit moves the next audit forward, at most once per idleInterval.
//
// A host that cannot find another host's mark audits early, and so asks that host to find its own mark.
// Without the limit, two hosts on different stores would trigger each other's audits in a tight loop.
func (m *Monitor) hastenAudit() {
	wait := max(time.Until(m.hastened.Add(idleInterval)), 0)
	if at := time.Now().Add(wait); at.Before(m.nextAudit) {
		m.nextAudit, m.hastened = at, at
	}
}

// scheduleAudit sets the time of the next audit, which is sooner unless this one was satisfactory.
func (m *Monitor) scheduleAudit(satisfactory bool) {
	interval := idleInterval
	if satisfactory {
		interval = auditInterval
	}
	m.nextAudit = time.Now().Add(jitter(interval))
}

// measureClock logs when the store's clock begins or ceases to differ, and reports whether it could
// be measured.
func (m *Monitor) measureClock(ctx context.Context) bool {
	if m.store.Queue == nil { // only alarms depend on the clock
		return true
	}
	clock := &m.store.Client.Clock
	before := clock.Offset()
	err := clock.Measure(ctx, m.store.Records, m.store.Queue, m.host.Router.Kind())
	switch after := clock.Offset(); {
	case before == 0 && after != 0:
		m.host.Log.Warn("the clocks of the entity store and this host differ; synchronize them", "store_ahead_by", after)
	case before != 0 && after == 0:
		m.host.Log.Info("the clocks of the entity store and this host agree again")
	}
	return err == nil
}

func (m *Monitor) publish() {
	m.reportMisplaced()
	fault := protocol.OutcomeOf(m.fault()).Text
	s := Status{
		Fault:     strings.Join(strings.Fields(fault), " "), // a driver's error may have several lines
		Withdrawn: m.arbiter.withdrawn,
	}
	if m.host.Life.Err() == nil {
		sibling.Of(m.host.Router.Cluster()).ReportStoreFault(m.host.Router.Kind(), s.Fault)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status = s
}

// pause waits for d, and reports false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// jitter lengthens d by up to a quarter, so that hosts which start together do not stay in step.
func jitter(d time.Duration) time.Duration { return d + random.N(d/4) }
