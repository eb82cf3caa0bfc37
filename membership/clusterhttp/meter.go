package clusterhttp

import (
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

const (
	// failureWindow is the time for which failures are reported.
	failureWindow = time.Minute

	// quietTime is the time without a refusal or a store error after which that fault is over.
	quietTime = 15 * time.Second

	// historyLen is the number of survey intervals that a graph covers.
	historyLen = 60
)

// A counter is one of a host's statistics that only grow.
type counter int

const (
	calls counter = iota
	busy

	// The remaining counters count failures.
	refused
	storeErrors
	crashed
	killed
	badStates
	discarded
	merged
	numCounters
)

type counts [numCounters]uint64

func countsOf(s membership.EntityStats) counts {
	return counts{
		calls: s.Calls, busy: uint64(s.Busy), refused: s.Refused, storeErrors: s.StoreErrors, crashed: s.Crashed, killed: s.Killed,
		badStates: s.BadStates, discarded: s.Discarded, merged: s.Merged,
	}
}

// since returns the growth from old to c. If any counter has fallen, the host has restarted, and
// all have grown from zero.
func (c counts) since(old counts) (growth counts) {
	for i := range c {
		if c[i] < old[i] {
			return c
		}
		growth[i] = c[i] - old[i]
	}
	return growth
}

func (c *counts) add(other counts) {
	for i := range c {
		c[i] += other[i]
	}
}

func (c counts) hasFailures() bool { return slices.Max(c[refused:]) > 0 }

// failedWork returns the number of calls and store operations that failed.
func (c counts) failedWork() uint64 {
	return c[refused] + c[storeErrors] + c[crashed] + c[killed] + c[badStates]
}

// An activity is the recent growth of a host's counters.
type activity struct {
	lastMinute counts // within failureWindow
	ongoing    counts // within quietTime
}

// A sample is a point in the graph of a kind. It covers the hosts that replied twice in a row.
type sample struct {
	Time     time.Time `json:"time"`
	Calls    float64   `json:"calls_per_s"`
	Failures float64   `json:"failures_per_s"`
}

// A meter derives rates from the counters in successive surveys. It subtracts each host's counters
// before it adds them up, so a host that restarts, leaves or misses a survey distorts no total.
type meter struct {
	expires time.Time // when the last survey is too old to compare with
	members map[string]*memberCounts
	history map[string][]sample
}

// memberCounts holds the counters of a member's hosts, by kind.
type memberCounts struct {
	time, expires time.Time // of the last reply
	totals        map[string]counts
	increases     map[string][]increase // oldest first
}

type increase struct {
	time time.Time
	by   counts
}

// paused reports whether there is no earlier survey to compare with.
func (m *meter) paused(now time.Time) bool { return now.After(m.expires) }

// add records the replies to a survey. It returns the members' reports, and the history of each kind.
func (m *meter) add(now time.Time, interval time.Duration, replies map[string]membership.MemberEntities) (map[string]memberReport, map[string][]sample) {
	m.expires = now.Add(max(2*quietTime, 3*interval))
	members := make(map[string]*memberCounts)
	for id, old := range m.members {
		if !now.After(old.expires) { // a silent member may reply again
			members[id] = old
		}
	}
	reports := make(map[string]memberReport)
	samples := make(map[string]sample)
	for id, reply := range replies {
		report := memberReport{MemberEntities: reply}
		if reply.Error == "" {
			next := &memberCounts{time: now, expires: m.expires}
			report = next.follow(members[id], reply, samples)
			members[id] = next
		}
		reports[id] = report
	}
	m.members = members
	m.extendHistory(now, interval, samples)
	return reports, m.history
}

// follow fills in c from a reply and the member's earlier counters, which may be nil. It adds the
// member's rates to samples.
func (c *memberCounts) follow(old *memberCounts, reply membership.MemberEntities, samples map[string]sample) memberReport {
	report := memberReport{MemberEntities: reply, recent: make(map[string]activity)}
	c.totals = make(map[string]counts)
	c.increases = make(map[string][]increase)
	for _, stats := range reply.Kinds {
		kind, total := stats.Kind, countsOf(stats)
		c.totals[kind] = total
		if old == nil {
			report.unmeasured = report.unmeasured || total.hasFailures()
			continue
		}
		growth, seconds := total.since(old.totals[kind]), c.time.Sub(old.time).Seconds()
		s := samples[kind]
		s.Calls += float64(growth[calls]) / seconds
		s.Failures += float64(growth.failedWork()) / seconds
		samples[kind] = s

		increases := slices.DeleteFunc(old.increases[kind], func(i increase) bool { return c.time.Sub(i.time) >= failureWindow })
		c.increases[kind] = append(increases, increase{c.time, growth})
		report.recent[kind] = activityOf(c.time, c.increases[kind])
	}
	return report
}

func activityOf(now time.Time, increases []increase) (a activity) {
	for _, i := range increases {
		a.lastMinute.add(i.by)
		if now.Sub(i.time) < quietTime {
			a.ongoing.add(i.by)
		}
	}
	return a
}

// extendHistory replaces the history, which earlier surveys still refer to, with a longer copy.
func (m *meter) extendHistory(now time.Time, interval time.Duration, samples map[string]sample) {
	history := make(map[string][]sample)
	for kind, old := range m.history {
		first := slices.IndexFunc(old, func(s sample) bool { return now.Sub(s.Time) < historyLen*interval })
		if first >= 0 {
			history[kind] = slices.Clone(old[first:])
		}
	}
	round := func(rate float64) float64 { return math.Round(100*rate) / 100 }
	for kind, s := range samples {
		history[kind] = append(history[kind], sample{now.Truncate(time.Millisecond), round(s.Calls), round(s.Failures)})
	}
	m.history = history
}
